package worker

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// The best checkpoint depends on the job alone, so each step that keep_best ranks is stored and
// evaluated, however slow both are and whenever the gang changes. Only a failing store loses one.

// ranksStep tells whether keep_best ranks a step by how.evaluate. Validations have their own rules.
func (g *generation) ranksStep(step ringleader.Step) bool {
	how := &g.spec.How
	return how.Checkpoint.KeepBest > 0 && step > 0 && isMultiple(step, ringleader.Step(how.Evaluate.Every)) &&
		!g.spec.What.Stops() && !isMultiple(step, g.replica.source.Model().ValidateEvery)
}

// rankFirstStep stores and evaluates the step with which the generation begins, if the gang before
// may have ended too early for that.
func (g *generation) rankFirstStep(before *saver.Backlog) error {
	r, step := g.replica, g.replica.StateStep()
	if !g.ranksStep(step) || step >= g.lastStep() {
		return nil
	}
	if slices.Contains(g.assign.Holders, int32(g.rank)) {
		digest := g.compared
		if g.size == 1 {
			digest = r.FullDigest()
		}
		if !before.Has(step, digest) {
			await, err := r.BeginSnapshot(nil)
			if err != nil {
				return err
			}
			g.inheritance.storing.Store(int64(step))
			g.saver.SaveAlone(step, digest, await)
		}
	}
	_, isMissed := g.evaluations.unevaluated.Load(int64(step))
	mayBeMissed := len(g.assign.Holders) > 0 || g.assign.InheritUrl != "" && !g.canEvaluateStored()
	if isMissed || mayBeMissed && r.evaluated.Load() != int64(step) {
		return g.startEvaluation()
	}
	return nil
}

// awaitRoom waits until the saver can take a ranked step, or skips it.
func (g *generation) awaitRoom(ctx context.Context, step ringleader.Step) (hasRoom bool, err error) {
	defer g.announceWait(history.CauseCheckpoint, step)()
	err = g.holdGang(ctx, func() (isSkipped bool) {
		hasRoom, isSkipped = g.saver.FindRoom(step, g.replica.Size())
		return hasRoom || isSkipped
	})
	return hasRoom, err
}

// holdGang waits for a condition of this member. The others wait in their next step meanwhile.
func (g *generation) holdGang(ctx context.Context, isOver func() bool) error {
	living, end := engine.WhileGroupLives(ctx, g.group)
	for tick := time.Tick(roundInterval / 5); !isOver(); g.agent.heartbeat.Add(1) {
		select {
		case <-tick:
		case <-living.Done():
			return end(living.Err())
		}
	}
	return end(nil)
}

// maxResent bounds the reports of evaluations that a new leader is told again.
const maxResent = 32

func (e *evaluations) rememberReport(m *rpcpb.Evaluated) {
	m = proto.CloneOf(m)
	m.Resent = true
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reports = append(e.reports[max(0, len(e.reports)+1-maxResent):], m)
}

// resendEvaluations repeats the scores that may have been lost with a stream.
func (g *generation) resendEvaluations() {
	g.evaluations.mu.Lock()
	defer g.evaluations.mu.Unlock()
	for _, m := range g.evaluations.reports {
		g.Tell(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: m}})
	}
}
