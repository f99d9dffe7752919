package fates

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

// TestGangAvoidsABrokenPath: four machines train although two that are no neighbours cannot reach
// each other, but only if the job needs both.
func TestGangAvoidsABrokenPath(t *testing.T) {
	want := undisturbedDigest(t)
	for _, least := range []int{3, 4} {
		testCluster(t, func(c *cluster) {
			c.net.Partition("w0:1", "w2:1", true)
			c.startWorkers([]string{"w0", "w1", "w2", "w3"})
			j, got := c.waitForSuccess(c.submitJob(4, "how.workers.max=4", fmt.Sprint("how.workers.min=", least)))
			if got != want || len(j.Generations) != 1 || strings.Contains(eventsOf(j), "avoids the broken path") != (least == 4) {
				c.Errorf("min %d: digest %s, want %s:\n%s", least, got, want, eventsOf(j))
			}
		})
	}
}

// registeredStream records through whom a worker has last registered.
type registeredStream struct {
	grpc.ClientStream
	target string
	last   *atomic.Value
}

func (s registeredStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if m.(*rpcpb.AttachResponse).GetRegistered() != nil {
		s.last.Store(s.target)
	}
	return err
}

func TestMembersReturnToTheLeader(t *testing.T) {
	testCluster(t, func(c *cluster) {
		ws := c.startWorkers([]string{"w0", "w1", "w2"}, 1)
		var last atomic.Value
		c.configure = func(cfg *worker.Config) {
			cfg.Intercept = func(
				ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption,
			) (grpc.ClientStream, error) {
				s, err := open(ctx, d, conn, method, o...)
				return registeredStream{s, conn.Target(), &last}, err
			}
		}
		ws = append(ws, c.startWorker("w3", 1))
		j := c.submitJob(4, "how.workers.min=4", "how.workers.max=4", "how.deadlines.hang=10m")
		c.waitAtStep(1, ws...)
		for range 3 {
			<-time.After(time.Second)
			c.stopCoordinators()
			<-time.After(8 * time.Second)
			c.startCoordinators(c.dir)
			c.waitFor("all are back", func() bool { return c.countAttached() == 4 })
		}
		if now, err := c.tool.Get(c.Context(), j.Id); err != nil || strings.Contains(eventsOf(now), "cannot reach") {
			c.Fatalf("a healthy member is blamed: %v\n%v", err, now)
		}
		for _, isCut := range []bool{true, false} {
			c.net.Partition("w3:1", c.peers[0], isCut)
			c.waitFor("w3 changes its way", func() bool { return strings.HasSuffix(last.Load().(string), c.peers[0]) != isCut })
		}
		c.resumeFrom(1, ws...)
		c.waitForSuccess(j)
	})
}
