package coordinator

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestUndrain follows a worker through two drains. An undrain holds for one of them.
func TestUndrain(t *testing.T) {
	testCluster(t, 3, func(t *testing.T, c *cluster) {
		who, err := testKeys.Worker("w")
		if err != nil {
			t.Fatal(err)
		}
		waiting := c.newClient("w", who)
		defer waiting.Close()
		report := func(want bool) {
			t.Helper()
			if got, err := waiting.ReportDrained(t.Context(), &rpcpb.WorkerInfo{Id: "w", Version: "v9"}); err != nil || got != want {
				t.Fatalf("undrained: %t, %v; want %t", got, err, want)
			}
		}
		undrain := func(wantAttached bool, want codes.Code) {
			t.Helper()
			if attached, err := c.tool.Undrain(t.Context(), "w"); attached != wantAttached || status.Code(err) != want {
				t.Fatalf("undrain: attached %t, %v; want %t, %v", attached, err, wantAttached, want)
			}
		}
		listDrained := func() []*rpcpb.WorkerInfo {
			info, err := c.tool.Cluster(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return info.DrainedWorkers
		}
		undrain(false, codes.NotFound)
		report(false)
		if list := listDrained(); len(list) != 1 || !list[0].Drained || list[0].Version != "v9" {
			t.Fatalf("drained workers %v", list)
		}
		undrain(false, codes.OK)
		report(true)
		report(true) // the first answer may have been lost
		w := c.startWorker("w")
		c.waitFor("the worker is attached", func() bool { return countAttached(c) == 1 })
		undrain(true, codes.OK)

		if err := c.tool.Drain(t.Context(), "w"); err != nil {
			t.Fatal(err)
		}
		waitForMessage(w, (*rpcpb.AttachResponse).GetDrain)
		undrain(false, codes.FailedPrecondition)
		w.close()
		report(false)
		c.stopNode(c.waitForLeader().Addr())
		c.waitForLeader()
		report(false)
		if list := listDrained(); len(list) != 1 {
			t.Fatalf("drained workers of the next leader: %v", list)
		}
		c.waitFor("a worker that has stopped is not listed", func() bool { return len(listDrained()) == 0 })
		if _, err := waiting.ReportDrained(t.Context(), &rpcpb.WorkerInfo{Id: "w", Host: "\x1b[2J"}); status.Code(err) != codes.InvalidArgument {
			t.Errorf("a host with an escape: %v", err)
		}
	})
}
