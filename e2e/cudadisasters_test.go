package e2e

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// importDemoData imports the shipped groceries as the demo does, and returns the data set's folder.
func importDemoData(t *testing.T) string {
	t.Helper()
	const source = "../examples/data/complete-journey/"
	dir := filepath.Join(t.TempDir(), "data")
	mustRun(t, "data", "import", source+"purchases.parquet", "--out", dir, "--name", "complete-journey",
		"--user", "household_id", "--item", "product_id", "--time", "unix_s", "--action", "kind", "--duration", "quantity",
		"--positive", "full price,discounted", "--items", source+"products.parquet", "--item-id", "product_id",
		"--item-text", "department,product_category,product_type,product_type,brand", "--interest", "product_category",
		"--cut", "2017-12-03", "--holdout", "0.25", "--eval-days", "28")
	return dir
}

// TestCUDADisasters has all parts of the system in one run: three coordinators, two GPUs, the ring
// over gRPC, and checkpoints in S3. A worker is killed and replaced, a coordinator's log is
// damaged, and a backup from before all that is restored. The digest is that of one undisturbed
// GPU.
func TestCUDADisasters(t *testing.T) {
	requireCUDA(t)
	twoGPUs := []string{requireEmulation(t, "devices=2")}
	startBucket(t)
	const job = "../examples/retail.yaml"
	settings := []string{
		"what.data=" + importDemoData(t), "what.steps=40", "what.shards=2", "what.users_per_shard=2",
		"what.model.preset=tiny", "what.model.window=16", "what.model.item_hidden=32",
		"what.negatives.in_batch=32", "what.negatives.random=32",
		"how.device=cuda", "how.workers.max=2", "how.checkpoint.every=5", "how.deadlines.hang=60s",
	}
	_, want := runLocal(t, job, setFlags(settings, "--workers", "1")...)
	settings = append(settings, "how.workers.min=2") // so that no joiner races the end of the job

	out, history, err := runProgramWith(t, twoGPUs, slices.Concat([]string{"local", job}, setFlags(settings,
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
