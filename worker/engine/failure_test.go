package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// failing are gradients of a job that fails in some shards.
type failing struct {
	training.Gradients
	shards []ringleader.Shard
}

func (f failing) Gradient(ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final) (training.Result, error) {
	res, err := f.Gradients.Gradient(ctx, step, s, final)
	if slices.Contains(f.shards, s) {
		err = &training.JobError{Err: fmt.Errorf("division by zero in %d%s", s, strings.Repeat("é", maxFailure))}
	}
	return res, err
}

// TestFailureReachesAllMembers: if the job fails in some shards, all members return the error of
// the first one, and keep their states.
func TestFailureReachesAllMembers(t *testing.T) {
	for _, reduction := range []string{"exact64", "exact32"} {
		gang := openGang(t, rand.New(rand.NewPCG(4, 4)), reduction, 3, 4096)
		before := trainGang(t, gang, 1)
		restore := make([][]training.Gradients, len(gang))
		for r, m := range gang {
			for _, l := range m.lanes {
				restore[r] = append(restore[r], l.gradients)
				l.gradients = failing{l.gradients, []ringleader.Shard{7, 2, 5}}
			}
		}
		var all errgroup.Group
		for r, m := range gang {
			all.Go(func() error {
				if _, err := m.step(t); !training.IsJobError(err) || !strings.HasPrefix(err.Error(), "step 2, shard 2: division by zero in 2éé") || !strings.HasSuffix(err.Error(), "é") {
					return fmt.Errorf("%s, rank %d: %v", reduction, r, err)
				}
				return nil
			})
		}
		noError(t, all.Wait())
		for r, m := range gang {
			if got := m.FullDigest(); got != before {
				t.Errorf("%s: rank %d has state %s after the failure, want %s", reduction, r, got, before)
			}
			for i, l := range m.lanes {
				l.gradients = restore[r][i]
			}
		}
		trainGang(t, gang, 1)
	}
}
