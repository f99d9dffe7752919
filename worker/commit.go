package worker

import (
	"context"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// saveCheckpoint has the state stored while training goes on. The members compare their states
// first: a difference costs a generation here, and would cost the job if it were found in the
// store.
func (g *generation) saveCheckpoint(ctx context.Context) error {
	digest, err := g.compareStates(ctx, checkpointBucket)
	if err != nil {
		return err
	}
	step, save := g.replica.StateStep(), g.saver.SavePending
	if g.ranking.needsCheckpoint(step) {
		if hasRoom, err := g.awaitRoom(ctx, step); !hasRoom {
			return err
		}
		save = g.saver.SaveRanked
	}
	began := time.Now()
	await, err := g.replica.BeginSnapshot(g.saver.TakeSpare())
	g.agent.cfg.Metrics.observeCheckpoint(phaseSnapshot, time.Since(began))
	if err == nil {
		g.inheritance.storing.Store(int64(step))
		save(step, digest, await)
		g.replica.lastCheckpoint = time.Now()
	}
	return err
}

// commitCheckpoint stores the state and waits until the checkpoint is committed. It never skips the
// checkpoint.
func (g *generation) commitCheckpoint(ctx context.Context, kind saver.Kind) error {
	digest, err := g.compareStates(ctx, checkpointBucket)
	if err != nil {
		return err
	}
	step := g.replica.StateStep()
	g.inheritance.storing.Store(int64(step))
	if kind == saver.Best || kind == saver.Last { // no saver may still need the state afterwards
		g.replica.lastCheckpoint = time.Now()
		return g.awaitCommit(ctx, step, g.size, g.saver.Commit(kind, step, digest, g.snapshotState))
	}
	if kind != saver.Final {
		return g.awaitCommit(ctx, step, 1, g.saver.Commit(kind, step, digest, g.snapshotState))
	}
	// The job ends with this checkpoint, and retention then chooses by all scores.
	evaluated, committed := g.evaluator.ended(), make(chan struct{})
	g.background.Go(func() {
		<-evaluated // an evaluation ends with the generation
		if g.ctx.Err() != nil {
			return
		}
		select {
		case <-g.saver.Commit(kind, step, digest, g.snapshotState):
			close(committed)
		case <-g.ctx.Done():
		}
	})
	return g.awaitCommit(ctx, step, 1, committed)
}

// snapshotState implements saver.Snapshot.
func (g *generation) snapshotState(spare *checkpoints.State) (*checkpoints.State, error) {
	began := time.Now()
	defer func() { g.agent.cfg.Metrics.observeCheckpoint(phaseSnapshot, time.Since(began)) }()
	return g.replica.Snapshot(spare)
}

// awaitCommit waits until enough members know that the checkpoint is committed, the job is
// cancelled or the gang regroups.
func (g *generation) awaitCommit(ctx context.Context, step ringleader.Step, members int, committed <-chan struct{}) error {
	return g.holdRounds(ctx, step, history.CauseCheckpoint, committed, lanePause, func(sums []int64) (bool, error) {
		switch {
		case sums[laneDone] >= int64(members):
			return true, nil // the leader tells the other members the same
		case sums[laneCancel] > 0:
			return true, errCancelled
		case sums[laneRegroup] > 0 && sums[laneDrain] < int64(g.size):
			// If all members drain, only the checkpoint will remain.
			return true, errLeftUncommitted
		}
		return false, nil
	})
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

// addResults implements saver.Config.AddResults. Unlike other reports, that of a checkpoint is
// repeated until a leader has it.
func (g *generation) addResults(m *rpcpb.ManifestWritten) {
	m.Evaluated, m.Inheritance = g.evaluator.findReport(ringleader.Step(m.Checkpoint.Step)), g.inheritance.found
	if why := g.stopped.Load(); why != nil && m.Checkpoint.Final {
		m.Stopped = *why
	} else if m.Checkpoint.Final {
		_, m.Stopped = g.replica.FindStop()
	}
}
