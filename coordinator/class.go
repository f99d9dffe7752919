package coordinator

import (
	"context"

	"github.com/ringleader-dev/ringleader/coordinator/schedule"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// readLimits returns the jobs that a worker cannot train.
func readLimits(r *rpcpb.Register) schedule.Limits {
	return schedule.Limits{
		BuiltIn: state.BoundText(r.Limits.GetBuiltIn()), BFloat16: state.BoundText(r.Limits.GetBfloat16()),
		Unconfined: state.BoundText(r.Limits.GetUnconfined()),
	}
}

// allowsMove reports whether a resume lets a job move to another numerics class. It does if the job
// waits without a worker of its class. The end of a pause changes no bits, unless the log has the
// job from before version 0.8, whose GPU kernels an upgrade has replaced.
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
		return yes
	case <-l.done:
	case <-ctx.Done():
	}
	return false
}
