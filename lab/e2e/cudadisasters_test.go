package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// importDemoData imports the shipped groceries as the demo does, and returns the data set's folder.
func importDemoData(t *testing.T) string {
	t.Helper()
	const source = "../../examples/data/complete-journey/"
	dir := filepath.Join(t.TempDir(), "data")
	mustRun(t, "data", "import", source+"purchases.parquet", "--out", dir, "--name", "complete-journey",
		"--user", "household_id", "--item", "product_id", "--time", "unix_s", "--action", "kind", "--duration", "quantity",
		"--positive", "full price,discounted", "--items", source+"products.parquet", "--item-id", "product_id",
		"--item-text", "department,product_category,product_type,product_type,brand", "--interest", "product_category",
		"--cut", "2017-12-03", "--holdout", "0.25", "--eval-days", "28")
	return dir
}

// TestCUDADisasters has all parts of the system in one run: three coordinators, two GPUs, the ring
// over gRPC, and checkpoints in S3. The results are those of one undisturbed GPU.
func TestCUDADisasters(t *testing.T) {
	requireCUDA(t)
	twoGPUs := []string{requireEmulation(t, "devices=2")}
	startBucket(t)
	settings := []string{
		"what.data=" + importDemoData(t), "what.steps=40", "what.shards=2", "what.users_per_shard=2",
		"what.model.preset=tiny", "what.model.window=16", "what.model.item_hidden=32",
		"what.negatives.in_batch=32", "what.negatives.random=32",
		"how.device=cuda", "how.workers.max=2", "how.checkpoint.every=5", "how.deadlines.hang=60s",
	}
	t.Run("local", func(t *testing.T) { tryLocalDisasters(t, twoGPUs, settings) })
	t.Run("restore and reboot", func(t *testing.T) { tryRestoreAndReboot(t, twoGPUs, settings) })
}

const retailJob = "../../examples/retail.yaml"

// tryLocalDisasters kills and replaces a worker, damages a coordinator's log, and restores a backup
// from before all that.
func tryLocalDisasters(t *testing.T, twoGPUs, settings []string) {
	_, want := runLocal(t, retailJob, setFlags(settings, "--workers", "1")...)
	settings = append(settings, "how.workers.min=2") // so that no joiner races the end of the job

	out, history, err := runProgramWith(t, twoGPUs, slices.Concat([]string{"local", retailJob}, setFlags(settings,
		"--dir", t.TempDir(), "--json", "--set", "how.store=s3://bucket/disasters",
		"--coordinators", "3", "--workers", "2", "--ring-transport", "grpc",
		"--fault", "restart:worker:1@17", "--fault", "damage:leader@24", "--fault", "restore:coordinators@28",
	))...)
	if err != nil {
		t.Fatalf("%v\n%s", err, history)
	}
	t.Log(history)
	var got struct {
		StateDigest string `json:"state_digest"`
		Generations []struct {
			Members       []string `json:"members"`
			FirstStep     int64    `json:"first_step"`
			RingTransport string   `json:"ring_transport"`
		} `json:"generations"`
	}
	noError(t, json.Unmarshal([]byte(out), &got))
	last := got.Generations[len(got.Generations)-1]
	if got.StateDigest != want.StateDigest || len(last.Members) != 2 || last.RingTransport != "grpc" || last.FirstStep < 20 {
		t.Errorf("digest %s, last generation %+v; expected %s, and two members over grpc from step 20 or later", got.StateDigest, last, want.StateDigest)
	}
	if !regexp.MustCompile(`(?s)\.wal .*gone back in time`).MatchString(history) {
		t.Error("the history lacks the damage to the log, or the lost generation")
	}
}

// gpuSite is three coordinators and two workers with a GPU each, which a test stops and starts.
type gpuSite struct {
	*daemons
	peers                 []string
	environment           []string // of the workers
	coordinators, workers []*daemon
}

func (s *gpuSite) run(args ...string) string {
	s.Helper()
	return mustRun(s.T, append(args, s.flags...)...)
}

// startCoordinators starts the coordinators on directories whose names begin with prefix.
func (s *gpuSite) startCoordinators(prefix string) {
	s.coordinators = nil
	for i, address := range s.peers {
		s.coordinators = append(s.coordinators, s.startDaemon(nil, "coordinator",
			"--data-dir", filepath.Join(s.dir, fmt.Sprint(prefix, i)), "--bind", address, "--peers", s.flags[1],
			"--token-file", s.flags[3], "--stores", "s3://bucket/jobs", "--ring-transport", "grpc", "--raft-heartbeat", "1s"))
	}
}

func (s *gpuSite) startWorkers(n int) {
	for i := len(s.workers); i < n; i++ {
		s.workers = append(s.workers, s.startWorker(fmt.Sprint("w", i), fmt.Sprint("cuda:", i), s.environment...))
	}
}

func (s *gpuSite) kill(all []*daemon) {
	for _, p := range all {
		noError(s.T, p.cmd.Process.Kill())
	}
	for _, p := range all {
		p.waitExit()
	}
}

// await polls a job until ok accepts it, or until it has ended.
func (s *gpuSite) await(key string, ok func(api.Job) bool) (j api.Job) {
	s.Helper()
	noError(s.T, local.Poll(s.Context(), 5*limit, "job "+key, func(context.Context) (bool, error) {
		j = s.showJob(key)
		return ok(j) || j.State == "succeeded" || j.State == "failed", nil
	}))
	return j
}

// tryRestoreAndReboot restores a backup from before a job's best step while its gang trains on, and
// later cuts the power of all machines. A second job waits through both.
func tryRestoreAndReboot(t *testing.T, twoGPUs, settings []string) {
	const every = 20
	peers, err := loopback.FreeAddresses(3)
	noError(t, err)
	flags := []string{"--coordinators", strings.Join(peers, ","), "--token-file", writeToken(t)}
	s := &gpuSite{daemons: &daemons{T: t, dir: t.TempDir(), flags: flags}, peers: peers, environment: twoGPUs}
	settings = slices.Concat(settings, []string{
		"what.loss.objective=dense_all_action_exact", "what.optimizer.lr=0.05", "how.checkpoint.keep=1", "how.checkpoint.keep_best=1",
		fmt.Sprint("how.evaluate.every=", every),
	})
	jobs := map[string][]string{
		"first":  {"what.steps=100"},
		"second": {"what.steps=30", "what.reduction=exact24"}, // which not every release can read
	}
	submit := func(name, key string, more ...string) {
		s.run(slices.Concat([]string{"job", "submit", retailJob, "--key", key}, setFlags(settings), setFlags(jobs[name]), more)...)
	}
	ends := func(api.Job) bool { return false }
	s.startCoordinators("original")
	s.startWorkers(1)
	expected := map[string]api.Job{}
	for name := range jobs {
		submit(name, "undisturbed-"+name)
		expected[name] = s.await("undisturbed-"+name, ends)
	}
	best := expected["first"].Best

	s.startWorkers(2)
	submit("first", "first", "--set", "how.workers.min=2")
	s.await("first", func(j api.Job) bool { return len(j.Generations) > 0 })
	submit("second", "second", "--set", "how.workers.min=2")
	backup := filepath.Join(s.dir, "backup")
	s.run("coordinator", "backup", backup)
	knowsBest := func(j api.Job) bool { return j.Best != nil && j.Best.Step == best.Step }
	if knowsBest(s.showJob("first")) {
		t.Fatalf("the backup came after the best step, %d", best.Step)
	}
	j := s.await("first", knowsBest)
	t.Logf("restoring at step %d, after the best step, %d", j.Step, best.Step)
	s.kill(s.coordinators)
	mustRun(t, "coordinator", "restore", backup, "--data-dir", filepath.Join(s.dir, "restored0"))
	s.startCoordinators("restored")

	j = s.await("first", knowsBest)
	if second := s.showJob("second"); second.State != "queued" {
		t.Fatalf("before the reboot, the first job is %s, and the second %s", j.State, second.State)
	}
	t.Logf("rebooting at step %d", j.Step)
	s.kill(slices.Concat(s.coordinators, s.workers))
	s.workers = nil
	s.startCoordinators("restored")
	s.await("first", func(j api.Job) bool { return strings.Contains(j.Reason, "0 of min 2") })
	s.startWorkers(2)

	for name, want := range expected {
		got := s.await(name, ends)
		t.Log(s.run("job", "show", name))
		last := func(j api.Job) string { return j.Checkpoints[len(j.Checkpoints)-1].StateDigest }
		if got.State != "succeeded" || last(got) != last(want) || got.Best.Directory != want.Best.Directory {
			t.Errorf("%s job: expected the digest %s, and the best checkpoint %s", name, last(want), want.Best.Directory)
		}
		s.run("checkpoint", "verify", got.ID+"/step-best")
	}
}
