package e2e

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// testCluster is a separate cluster of coordinators and workers. The test controls their processes.
type testCluster struct {
	*testing.T
	*local.Cluster
	unread map[*local.Process][]local.Message
	steps  map[*local.Process][]ringleader.Step // that a worker has completed
}

// startCluster starts three coordinators and some workers. lab has the processes inject faults into
// themselves.
func startCluster(t *testing.T, lab bool, workers int, workerFlags ...string) *testCluster {
	t.Helper()
	dir := t.TempDir()
	c, err := local.New(local.Config{Dir: filepath.Join(dir, "cluster"), Logs: filepath.Join(dir, "logs"), Program: program, Device: "cpu",
		RaftHeartbeat: 500 * time.Millisecond, Lab: lab})
	noError(t, err)
	t.Cleanup(func() {
		noError(t, c.Stop())
		for _, p := range slices.Concat(c.Coordinators, c.Workers) {
			if p.Killed {
				t.Errorf("%s did not end within %v:\n%s", p.Name, local.StopLimit, readFile(t, filepath.Join(dir, "logs", p.Name+".log")))
			}
		}
	})
	noError(t, c.Start(t.Context(), 3, workers, workerFlags...))
	return &testCluster{t, c, map[*local.Process][]local.Message{}, map[*local.Process][]ringleader.Step{}}
}

// awaitEvent waits for an event of a process. step is the step of the event; 0: any step.
func (c *testCluster) awaitEvent(p *local.Process, name string, step ringleader.Step) {
	c.Helper()
	deadline := time.After(limit)
	for {
		for i, m := range c.unread[p] {
			if m.Name == name && (step == 0 || m.Step == step) {
				c.unread[p] = c.unread[p][i+1:]
				return
			}
		}
		select {
		case m := <-c.Messages():
			c.unread[m.From] = append(c.unread[m.From], m)
			if m.Name == "step" {
				c.steps[m.From] = append(c.steps[m.From], m.Step)
			}
		case <-deadline:
			c.Fatalf("%s: no event %q of step %d within %v", p.Name, name, step, limit)
		}
	}
}

// atLeader connects to the leader, and to no other coordinator. The leader has answered a request
// about a job, so that the connection works.
func (c *testCluster) atLeader(id string) (leader *local.Process, conn *grpc.ClientConn, direct rpcpb.CoordinatorServiceClient) {
	c.Helper()
	leader, err := c.FindLeader(c.Context())
	noError(c.T, err)
	conn = c.connectTo(leader, identitytest.Admin(c, c.Keys))
	direct = rpcpb.NewCoordinatorServiceClient(conn)
	_, err = direct.GetJob(c.Context(), &rpcpb.GetJobRequest{Id: id})
	noError(c.T, err)
	return leader, conn, direct
}

// connectTo connects to one coordinator.
func (c *testCluster) connectTo(coordinator *local.Process, who *identity.Identity) *grpc.ClientConn {
	c.Helper()
	conn, err := grpc.NewClient("passthrough:///"+c.addressOf(coordinator), who.DialOptions(identity.Coordinator)...)
	noError(c.T, err)
	return conn
}

func (c *testCluster) addressOf(coordinator *local.Process) string {
	return c.Addresses[slices.Index(c.Coordinators, coordinator)]
}

// submitJob submits a job that uses no data.
func (c *testCluster) submitJob(key string, spec []byte) *rpcpb.JobInfo {
	c.Helper()
	j, err := c.Client.Submit(c.Context(), &rpcpb.SubmitJobRequest{Key: key, Spec: spec})
	noError(c.T, err)
	return j
}

func (c *testCluster) controlJob(id string, action rpcpb.JobAction) {
	c.Helper()
	if _, err := c.Client.Control(c.Context(), id, action); err != nil {
		c.Fatalf("%v: %v", action, err)
	}
}

// awaitJob follows a job to its end.
func (c *testCluster) awaitJob(id string) (last *rpcpb.JobInfo) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), limit)
	defer cancel()
	noError(c.T, c.Client.Watch(ctx, id, func(j *rpcpb.JobInfo) error { last = j; return nil }))
	return last
}

// waitingJob returns a job for n workers. Its data set does not exist.
func waitingJob(t *testing.T, n int) []byte {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	spec.Name, spec.What.Data, spec.How.Store = "waiting", "file:///data", "file:///store/{id}"
	spec.What.DataDigest = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	spec.What.Steps, spec.What.Epochs, spec.How.Workers = 100, 0, job.Workers{Min: n, Max: n}
	text, err := job.Canonical(spec)
	noError(t, err)
	return text
}
