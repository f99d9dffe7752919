package fates

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

// heldCurves is a store that does not list its curves until release is closed.
type heldCurves struct {
	checkpoints.Store
	release <-chan struct{}
}

func (s heldCurves) List(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	if strings.HasPrefix(prefix, curves.Dir) {
		select {
		case <-s.release:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return s.Store.List(ctx, prefix)
}

// TestNextJobBesideASlowStore lets a worker train a second job while the store of a cancelled one
// has not yet taken that job's curves. The second job's curves must not wait for that store, and
// each store must end with the losses of its own job.
func TestNextJobBesideASlowStore(t *testing.T) {
	firstJob := []string{"what.steps=6", "how.deadlines.store=1h"}
	secondJob := []string{"what.seed=2", "how.store=second"}
	wantFirst := undisturbedLosses(t, firstJob...)
	wantSecond := undisturbedLosses(t, secondJob...)

	testCluster(t, func(c *cluster) {
		release := make(chan struct{})
		firstStore := c.store
		secondStore := mem.New()
		c.configure = func(cfg *worker.Config) {
			cfg.OpenStore = func(ctx context.Context, url string) (checkpoints.Store, error) {
				switch filepath.Base(url) {
				case "store":
					return heldCurves{firstStore, release}, nil
				case "second":
					return secondStore, nil
				}
				return c.openStore(ctx, url)
			}
		}
		c.startWorker("w0")
		first := c.submitJob(1, firstJob...)
		c.waitForState(first, rpcpb.JobState_JOB_STATE_FINISHING) // waits for its curves
		c.controlJob(first, rpcpb.JobAction_JOB_ACTION_CANCEL)
		c.waitForState(first, rpcpb.JobState_JOB_STATE_CANCELLED)
		c.waitForSuccess(c.submitJob(1, secondJob...))
		synctest.Wait()
		if got := c.readLosses(firstStore); len(got) > 0 {
			c.Errorf("the first store has the losses %v, although it was held", got)
		}
		if got := c.readLosses(secondStore); !slices.Equal(got, wantSecond) {
			c.Errorf("the second store has the losses %v, want %v", got, wantSecond)
		}

		close(release)
		synctest.Wait()
		if got := c.readLosses(firstStore); !slices.Equal(got, wantFirst) {
			c.Errorf("the first store has the losses %v, want %v", got, wantFirst)
		}
	})
}

// undisturbedLosses returns the stored losses of a job that has a cluster to itself.
func undisturbedLosses(t *testing.T, set ...string) (losses []float64) {
	t.Helper()
	testCluster(t, func(c *cluster) {
		c.set = set
		j, _ := c.waitForSuccess(oneWorker(c))
		c.checkCurves(j)
		losses = c.readLosses(c.store)
	})
	return losses
}

// readLosses returns the losses in a store, in the order of their steps.
func (c *cluster) readLosses(store checkpoints.Store) []float64 {
	c.Helper()
	all, err := curves.ReadRun(c.Context(), store, 0)
	if err != nil {
		c.Fatal(err)
	}
	for _, s := range all {
		if s.Name == curves.Loss {
			return s.Values
		}
	}
	return nil
}
