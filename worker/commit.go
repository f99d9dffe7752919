package worker

import (
	"context"
	"errors"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/exact"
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
	st, err := g.snapshotState(g.saver.TakeSpare())
	if err == nil {
		g.saver.Save(st, digest)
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
	if kind == saver.Best { // a step follows, so no saver may still need the state
		g.replica.lastCheckpoint = time.Now()
		return g.awaitCommit(ctx, step, g.size, g.saver.Commit(kind, step, digest, g.snapshotState))
	}
	if kind != saver.Final || g.evaluating.Load() == 0 {
		return g.awaitCommit(ctx, step, 1, g.saver.Commit(kind, step, digest, g.snapshotState))
	}
	// The job ends with this checkpoint, and retention then chooses by all scores.
	committed := make(chan struct{})
	g.background.Go(func() {
		g.evaluations.Wait() // an evaluation ends with the generation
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

// roundInterval is the time between two rounds of awaitCommit.
const roundInterval = 50 * time.Millisecond

// Lanes of the sum in a round: the number of members for which each is true. The last three are
// flags.
const (
	laneCommitted = iota
	laneCancel
	laneRegroup
	laneDrain
	roundLanes
)

var (
	errCancelled       = errors.New("the job was cancelled")
	errLeftUncommitted = errors.New("asked to leave before the checkpoint was committed")
)

// awaitCommit waits until enough members know that the checkpoint is committed, the job is
// cancelled or the gang regroups. There are no steps meanwhile, and so no trailers. Instead the
// members make small sums, so that all leave at the same time, and a dead or hung member is noticed
// as in a step.
func (g *generation) awaitCommit(ctx context.Context, step ringleader.Step, members int, committed <-chan struct{}) error {
	tick := time.NewTicker(roundInterval)
	defer tick.Stop()
	var lanes [roundLanes]int64
	for round := uint32(0); ; round++ {
		clear(lanes[:])
		select {
		case <-committed:
			lanes[laneCommitted] = 1
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		flags := g.flags.Load()
		for i, f := range []exact.Flag{exact.FlagCancel, exact.FlagRegroup, exact.FlagDrain} {
			lanes[laneCancel+i] = int64(flags >> f & 1)
		}
		g.agent.heartbeat.Add(1)
		if err := g.group.SumInt64(ctx, step, roundBucket+round, lanes[:]); err != nil {
			return err
		}
		switch {
		case lanes[laneCommitted] >= int64(members):
			return nil // the leader tells the other members the same
		case lanes[laneCancel] > 0:
			return errCancelled
		case lanes[laneRegroup] > 0 && lanes[laneDrain] < int64(g.size):
			// If all members drain, only the checkpoint will remain.
			return errLeftUncommitted
		}
	}
}
