package program

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/allreduce/memlink"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// gang is trainers that make steps together. Member r of n has the shards r, r+n and so on.
type gang []*trainer

// newGang returns members with the first state. Member r has 1+r%2 lanes.
func newGang(t *testing.T, p *Program, members int) (g gang) {
	t.Helper()
	for r := range members {
		g = append(g, newTrainer(t, p, 1+r%2))
		noError(t, g[r].InitialiseState())
	}
	return g
}

// countedLink counts the bytes that a member sends.
type countedLink struct {
	allreduce.Link
	of *trainer
}

func (l countedLink) Send(ctx context.Context, f *allreduce.Frame) error {
	if l.of.sent.Add(int64(f.Payload.Len())); l.of.onSend != nil {
		l.of.onSend(f)
	}
	return l.Link.Send(ctx, f)
}

var errStatesDiffer = errors.New("states differ")

// trainTo makes steps in a new ring, and returns the error of each member. In each third step a
// member computes all shards again, and compares its own.
func (g gang) trainTo(t *testing.T, end ringleader.Step) []error {
	t.Helper()
	links, errs := make([][2]*memlink.Link, len(g)), make([]error, len(g))
	for r := range links {
		links[r][0], links[r][1] = memlink.Pair()
	}
	var members sync.WaitGroup
	for r, tr := range g {
		cfg := allreduce.DefaultConfig()
		cfg.Rank, cfg.Size, cfg.Hang, cfg.Assemble = ringleader.Rank(r), len(g), time.Minute, time.Minute
		var next, prev allreduce.Link
		if len(g) > 1 {
			next, prev = countedLink{links[r][0], tr}, links[(r+len(g)-1)%len(g)][1]
		}
		group, err := allreduce.NewGroup(cfg, next, prev)
		noError(t, err)
		if tr.onePass {
			group.AllowOnePass(2)
		}
		work := engine.Work{Await: func(do func(context.Context)) error { do(t.Context()); return nil }}
		for s := r; s < tr.source.program.options.What.Shards; s += len(g) {
			work.Shards = append(work.Shards, ringleader.Shard(s))
		}
		work.Agree = func(ctx context.Context, sums *exact.Trailer) error {
			if len(sums.Disagree()) > 0 {
				return errStatesDiffer
			}
			if _, failed := sums.Failed(); failed || !work.KeepHashes {
				return nil
			}
			again, err := tr.RecomputeShards(ctx, work.Shards)
			if first := tr.ShardHashes(); err == nil && !slices.Equal(first, again) {
				err = fmt.Errorf("hashes of the shards %x, and %x the second time", first, again)
			}
			return err
		}
		members.Go(func() {
			defer group.Close(nil)
			for errs[r] == nil && tr.StateStep() < end {
				work.KeepHashes = tr.StateStep()%3 == 2 && !tr.skipsVerifying
				var result engine.Result
				if result, errs[r] = tr.validateAndStep(t, group, work); errs[r] == nil && tr.onStep != nil {
					tr.onStep(group, result)
				}
			}
		})
	}
	members.Wait()
	return errs
}

// trainFourWays is trainThreeWays, and also trains in a gang of three.
func trainFourWays(t *testing.T, s *studio, o Options) *trainer {
	t.Helper()
	p, err := s.open(t, o)
	noError(t, err)
	g := newGang(t, p, 3)
	noError(t, errors.Join(g.trainTo(t, p.steps)...))
	got := g[1].finish(t).Digest()
	tr := trainThreeWays(t, s, o)
	if want := tr.finish(t).Digest(); got != want {
		t.Errorf("digest %s in a gang of three, and %s alone", got, want)
	}
	return tr
}
