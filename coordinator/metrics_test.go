package coordinator

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestMetrics: only the leader describes the cluster, and a job that has ended has no metrics.
func TestMetrics(t *testing.T) {
	testCluster(t, 3, func(t *testing.T, c *cluster) {
		leader := c.waitForLeader()
		j, err := c.tool.Submit(t.Context(), &rpcpb.SubmitJobRequest{Key: "k", Spec: newSpec(t, nil)})
		if err != nil {
			t.Fatal(err)
		}
		check := func(n *Coordinator, name, want string) {
			t.Helper()
			r := prometheus.NewRegistry()
			r.MustRegister(n.Metrics())
			if problems, err := testutil.GatherAndLint(r); err != nil || len(problems) > 0 {
				t.Errorf("the linter of Prometheus finds %v, %v", problems, err)
			}
			if err := testutil.GatherAndCompare(r, strings.NewReader(want), "ringleader_"+name); err != nil {
				t.Error(err)
			}
		}
		wanted := `# HELP ringleader_workers_wanted Workers that the jobs could use within the limits of their queues, including busy ones.
# TYPE ringleader_workers_wanted gauge
ringleader_workers_wanted{device="cpu"} 3
ringleader_workers_wanted{device="cuda"} 0
`
		check(leader, "workers_wanted", wanted)
		step := `# HELP ringleader_job_step Completed steps of a job.
# TYPE ringleader_job_step gauge
ringleader_job_step{job_id="` + j.Id + `",name="test"} 0
`
		check(leader, "job_step", step)
		for _, n := range c.nodes {
			if n != leader {
				check(n, "job_step", "")
				check(n, "workers_wanted", "")
				check(n, "raft_leader", "# HELP ringleader_raft_leader 1 if this coordinator leads, else 0.\n# TYPE ringleader_raft_leader gauge\nringleader_raft_leader 0\n")
			}
		}
		if _, err := c.tool.Control(t.Context(), j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL); err != nil {
			t.Fatal(err)
		}
		check(leader, "job_step", "")
		check(leader, "workers_wanted", strings.Replace(wanted, "} 3", "} 0", 1))
	})
}
