package coordinator

import (
	"context"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/schedule"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/internal/release"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// readLimits returns the built-in jobs that a worker cannot train. Of a worker before version 0.8,
// only the numerics class tells.
func readLimits(r *rpcpb.Register) schedule.Limits {
	if l := r.Limits; l != nil {
		return schedule.Limits{Stated: true, BuiltIn: state.BoundText(l.BuiltIn), BFloat16: state.BoundText(l.Bfloat16)}
	}
	if strings.HasPrefix(r.NumericsClass, numerics.OnlyPrograms) {
		return schedule.Limits{BuiltIn: "this worker trains only programs on its GPU"}
	}
	return schedule.Limits{}
}

// allowsMove reports whether a resume lets a job move to another numerics class. It does if the job
// waits without a worker of its class. The end of a pause changes no bits, unless the job is from
// before version 0.8, whose GPU kernels an upgrade has replaced.
func (l *leadership) allowsMove(ctx context.Context, j *logpb.Job) bool {
	endsPause := j.State == logpb.JobState_JOB_STATE_PAUSED || j.Wish == logpb.JobAction_JOB_ACTION_PAUSE
	hasLostKernels := j.Demand.GetPrecision() == "" && !numerics.IsCPU(j.NumericsClass)
	if !l.c.fsm.View().IsMovable(j) || endsPause && !hasLostKernels {
		return false
	}
	lacks := make(chan bool, 1)
	if !l.postEvent(ctx, func() error {
		lacks <- schedule.LacksClass(l.c.cfg.Now(), l.scheduleView(), l.c.cfg.Policy, j)
		return nil
	}) {
		return false
	}
	select {
	case yes := <-lacks:
		return yes && l.c.requireLevel(ctx, release.ClassMoves) == nil
	case <-l.done:
	case <-ctx.Done():
	}
	return false
}
