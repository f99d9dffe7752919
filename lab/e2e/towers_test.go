package e2e

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

// TestTowersOnGroceries trains the example of docs/guides/trainer/large-data.md for some steps,
// and compares it with the baselines. It runs alone, because the evaluation keeps all cores busy.
func TestTowersOnGroceries(t *testing.T) {
	python, data, shipped := pythontest.Torch(t), filepath.Join(t.TempDir(), "data"), "../../examples/data/complete-journey/"
	mustRun(t, "data", "import", shipped+"purchases.parquet", "--out", data, "--user", "household_id", "--item", "product_id",
		"--time", "unix_s", "--cut", "2017-12-03", "--holdout", "0.25", "--eval-days", "28")
	dir, _ := runLocal(t, "../../examples/programs/towers.yaml", flagsOfExample(python, "what.data="+data, "what.epochs=0", "what.steps=20")...)
	var r evaluation.Report
	noError(t, json.Unmarshal([]byte(mustRun(t, "evaluate", "--checkpoint", dir, "--data", data, "--allow-programs", "--json")), &r))
	recall := func(name string) float64 { return r.Baselines[name].RecallAt10 }
	// The baselines need no training, so they have the figures of examples/data/README.md.
	for name, want := range map[string]float64{"popular": .042, "ease_decayed_90d": .052, "own_repeats": .115, "tifu_knn": .120} {
		if math.Abs(recall(name)-want) > .0005 {
			t.Errorf("%s has a Recall@10 of %.4f, want %.3f", name, recall(name), want)
		}
	}
	if recall("towers_alone") <= recall("popular") {
		t.Errorf("the towers have %.4f, want more than the %.4f of popularity", recall("towers_alone"), recall("popular"))
	}
	if least := recall("own_repeats"); r.RecallAt10 <= least || recall("terms_alone") <= least {
		t.Errorf("the model has %.4f and its terms alone %.4f, want more than the %.4f of own repeats",
			r.RecallAt10, recall("terms_alone"), least)
	}
}

// TestTowers: a flipped bit in a row that no step touches returns a gang of three to its
// checkpoint. The checkpoints have version 5.
func TestTowers(t *testing.T) {
	t.Parallel()
	python := pythontest.Torch(t)
	source, err := filepath.Abs("../chaos/towers.py")
	if err != nil {
		t.Fatal(err)
	}
	job := filepath.Join(t.TempDir(), "job.yaml")
	spec := "what: {program: {file: " + source + ", sparse: true}, optimizer: {name: program}, shards: 3, steps: 12}\n" +
		"how: {python: " + python + ", checkpoint: {every: 5}, deadlines: {hang: 20s, assemble: 2m}}\n"
	if err := os.WriteFile(job, []byte(spec), 0o644); err != nil {
		t.Fatal(err)
	}
	alone, _ := runLocal(t, job)
	faulted, r := runLocal(t, job, "--workers", "3", "--fault", "flip-table:worker:1@7")
	if a, b := digestOf(t, faulted), digestOf(t, alone); a != b {
		t.Errorf("state digest %s after a flip, %s without", a, b)
	}
	if g := r.Generations; len(g) < 2 || g[1].FirstStep > 5 {
		t.Errorf("generations %+v; want a second one from a checkpoint", g)
	}
	manifests, _ := filepath.Glob(alone + "/store/step-00000012-*/manifest.json")
	if len(manifests) != 1 {
		t.Fatalf("manifests %q; want one", manifests)
	}
	if text, err := os.ReadFile(manifests[0]); err != nil || !strings.Contains(string(text), `"version": 5`) {
		t.Errorf("manifest: %v\n%s\nwant version 5", err, text)
	}
}
