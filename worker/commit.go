package worker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// committer decides when a connected gang makes a checkpoint, and hands the state to the saver.
type committer struct {
	as          *assignment
	lifetime    context.Context // of the generation
	background  *sync.WaitGroup // which the generation waits for
	replica     *replica
	saver       *saver.Saver
	storing     *atomic.Int64 // see inheritance
	ranking     rankingRules
	end         lastStepper
	states      stateComparer
	gang        gangHolder
	waits       waitAnnouncer
	evaluations interface{ ended() <-chan struct{} }
	metrics     *Metrics
}

// wantsCheckpoint tells whether this member asks the gang for a checkpoint after the present step.
// Rank 0 asks for those at fixed steps. Any member asks for one by time: rank 0 may have just
// joined, and not know how old the last one is.
func (c *committer) wantsCheckpoint() bool {
	next, interval := c.replica.StateStep()+1, time.Duration(c.as.spec.How.Checkpoint.Interval)
	if next >= c.end.lastStep() {
		return false
	}
	if c.as.rank == 0 && c.as.spec.How.StoresStep(int64(next)) {
		if !c.ranking.needsCheckpoint(next) && c.saver.Busy() {
			c.saver.ReportSkipped(next, saver.ErrBusy)
			return false
		}
		return true
	}
	if c.replica.lastCheckpoint.IsZero() {
		c.replica.lastCheckpoint = time.Now()
	}
	return interval > 0 && time.Since(c.replica.lastCheckpoint) >= interval && !c.saver.Busy()
}

// storeFirstStep stores the state with which a holder begins the generation, unless the backlog of
// the one before has it. compared is the digest of the gang's first comparison.
func (c *committer) storeFirstStep(compared ringleader.Digest, before *saver.Backlog) error {
	if !c.as.isHolder() {
		return nil
	}
	step, digest := c.replica.StateStep(), compared
	if c.as.size == 1 {
		digest = c.replica.FullDigest()
	}
	if before.Has(step, digest) {
		return nil
	}
	await, err := c.replica.BeginSnapshot(nil)
	if err == nil {
		c.storing.Store(int64(step))
		c.saver.SaveAlone(step, digest, await)
	}
	return err
}

// saveCheckpoint has the state stored while training goes on. The members compare their states
// first: a difference costs a generation here, and would cost the job if it were found in the
// store.
func (c *committer) saveCheckpoint(ctx context.Context) error {
	digest, err := c.states.compareStates(ctx, checkpointBucket)
	if err != nil {
		return err
	}
	step, save := c.replica.StateStep(), c.saver.SavePending
	if c.ranking.needsCheckpoint(step) {
		if hasRoom, err := c.awaitRoom(ctx, step); !hasRoom {
			return err
		}
		save = c.saver.SaveRanked
	}
	began := time.Now()
	await, err := c.replica.BeginSnapshot(c.saver.TakeSpare())
	c.metrics.observeCheckpoint(phaseSnapshot, time.Since(began))
	if err == nil {
		c.storing.Store(int64(step))
		save(step, digest, await)
		c.replica.lastCheckpoint = time.Now()
	}
	return err
}

// commitCheckpoint stores the state and waits until the checkpoint is committed. It never skips the
// checkpoint.
func (c *committer) commitCheckpoint(ctx context.Context, kind saver.Kind) error {
	digest, err := c.states.compareStates(ctx, checkpointBucket)
	if err != nil {
		return err
	}
	step := c.replica.StateStep()
	c.storing.Store(int64(step))
	if kind == saver.Best || kind == saver.Last { // no saver may still need the state afterwards
		c.replica.lastCheckpoint = time.Now()
		return c.awaitCommit(ctx, step, c.as.size, c.saver.Commit(kind, step, digest, c.snapshotState))
	}
	if kind != saver.Final {
		return c.awaitCommit(ctx, step, 1, c.saver.Commit(kind, step, digest, c.snapshotState))
	}
	// The job ends with this checkpoint, and retention then chooses by all scores.
	evaluated, committed := c.evaluations.ended(), make(chan struct{})
	c.background.Go(func() {
		<-evaluated // an evaluation ends with the generation
		if c.lifetime.Err() != nil {
			return
		}
		select {
		case <-c.saver.Commit(kind, step, digest, c.snapshotState):
			close(committed)
		case <-c.lifetime.Done():
		}
	})
	return c.awaitCommit(ctx, step, 1, committed)
}

// snapshotState implements saver.Snapshot.
func (c *committer) snapshotState(spare *checkpoints.State) (*checkpoints.State, error) {
	began := time.Now()
	defer func() { c.metrics.observeCheckpoint(phaseSnapshot, time.Since(began)) }()
	return c.replica.Snapshot(spare)
}

// awaitCommit waits until enough members know that the checkpoint is committed, the job is
// cancelled or the gang regroups.
func (c *committer) awaitCommit(ctx context.Context, step ringleader.Step, members int, committed <-chan struct{}) error {
	return c.gang.holdRounds(ctx, step, history.CauseCheckpoint, committed, lanePause, func(sums []int64) (bool, error) {
		switch {
		case sums[laneDone] >= int64(members):
			return true, nil // the leader tells the other members the same
		case sums[laneCancel] > 0:
			return true, errCancelled
		case sums[laneRegroup] > 0 && sums[laneDrain] < int64(c.as.size):
			// If all members drain, only the checkpoint will remain.
			return true, errLeftUncommitted
		}
		return false, nil
	})
}

// awaitRoom waits until the saver can take a ranked step, or skips it.
func (c *committer) awaitRoom(ctx context.Context, step ringleader.Step) (hasRoom bool, err error) {
	defer c.waits.announce(history.CauseCheckpoint, step)()
	err = c.gang.holdGang(ctx, func() (isSkipped bool) {
		hasRoom, isSkipped = c.saver.FindRoom(step, c.replica.Size())
		return hasRoom || isSkipped
	})
	return hasRoom, err
}
