package fates

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

const idleLimit = 2 * time.Second

func (c *cluster) borrowWorkers(intercept grpc.StreamClientInterceptor) {
	c.configure = func(cfg *worker.Config) {
		cfg.ExitWhenIdle, cfg.Intercept = idleLimit, intercept
		cfg.Drained = func() { c.Error("a dismissal is remembered as a drain") }
	}
}

func (c *cluster) awaitExit(w *process) {
	c.Helper()
	c.waitFor(w.name+" exits", func() bool { return len(w.ended) > 0 })
	if err := <-w.ended; err != nil {
		c.Errorf("%s: %v", w.name, err)
	}
}

func (c *cluster) awaitEmptyPool() {
	c.Helper()
	for _, w := range c.workers {
		c.awaitExit(w)
	}
	if info, err := c.tool.Cluster(c.Context()); err != nil || len(info.Workers) > 0 {
		c.Errorf("the cluster still lists %v: %v", info.GetWorkers(), err)
	}
}

func TestSlowPoolFormsAGangAndLeaves(t *testing.T) {
	testCluster(t, func(c *cluster) {
		c.borrowWorkers(nil)
		c.dataDelay = map[string]time.Duration{"w2": 2 * time.Second}
		j := c.submitJob(0, "how.workers.min=3")
		for i := range 3 {
			<-time.After(idleLimit * 3 / 2)
			c.startWorker(fmt.Sprint("w", i))
		}
		c.waitFor("w2 is shown as loading", func() bool {
			info, _ := c.tool.Cluster(c.Context())
			return len(info.GetWorkers()) == 3 && info.Workers[2].Loading == j.Id
		})
		c.waitForSuccess(j)
		c.awaitEmptyPool()
	})
}

// dismissedStream calls a function when a dismissal arrives. Its error replaces the message.
type dismissedStream struct {
	grpc.ClientStream
	arrived func() error
}

func (s dismissedStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil || m.(*rpcpb.AttachResponse).GetDismiss() == nil {
		return err
	}
	return s.arrived()
}

// TestLeaderDiesDuringADismissal: a worker that gets the message exits, and the next leader does
// not miss it. A worker that does not get it can train again.
func TestLeaderDiesDuringADismissal(t *testing.T) {
	for _, loss := range []error{nil, status.Error(codes.Unavailable, "connection reset")} {
		testClusterOf(t, []string{"127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"}, func(c *cluster) {
			var died atomic.Bool
			killLeader := func() error {
				if died.Swap(true) {
					return nil
				}
				for i, node := range c.nodes {
					c.net.Cut(c.peers[i], node.Leading())
				}
				return loss
			}
			c.borrowWorkers(func(
				ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption,
			) (grpc.ClientStream, error) {
				s, err := open(ctx, d, conn, method, o...)
				return dismissedStream{s, killLeader}, err
			})
			c.startWorker("w0")
			if c.waitFor("a dismissal", died.Load); loss != nil {
				c.waitForSuccess(c.submitJob(1))
			}
			c.awaitEmptyPool()
		})
	}
}

// TestPoolWithoutALeader: the demand is an error, and an idle worker exits. A worker with unstored
// steps stays, with and without a leader.
func TestPoolWithoutALeader(t *testing.T) {
	testCluster(t, func(c *cluster) {
		c.borrowWorkers(nil)
		ws := c.startWorkers([]string{"w0", "w1"}, 1)
		j := c.submitJob(2, "how.workers.min=2", "how.checkpoint.every=0")
		c.waitAtStep(1, ws...)
		c.cutPower(ws[1])
		c.resumeFrom(1, ws...)
		<-time.After(10 * idleLimit)
		c.stopCoordinators()
		c.awaitExit(c.startWorker("idle"))
		if n, err := c.tool.CountWanted(c.Context(), &rpcpb.GetDemandRequest{Device: "cpu"}); err == nil {
			c.Errorf("%d workers are wanted without a leader; want an error", n)
		}
		if len(ws[0].ended) > 0 {
			c.Fatal("the worker with the only state has exited")
		}
		c.startCoordinators(c.dir)
		c.startWorker("w2")
		if j, _ = c.waitForSuccess(j); newestGeneration(j).FirstStep != 1 {
			c.Errorf("want the job to go on at step 1:\n%s", eventsOf(j))
		}
	})
}
