package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
)

// trainThroughFaults trains a job on two GPUs with three coordinators, while a worker and the
// leader are killed. It compares the state with one undisturbed worker's, and returns the store.
func trainThroughFaults(t *testing.T, name, job string, settings ...string) (store string) {
	t.Helper()
	store = "s3://bucket/" + name
	settings = append(settings, "how.device=cuda", "how.deadlines.hang=2m", "how.checkpoint.every=2", "how.evaluate.every=0")
	_, want := runLocal(t, job, setFlags(settings, "--workers", "1")...)
	_, got := runLocal(t, job, setFlags(settings, "--workers", "2", "--coordinators", "3", "--ring-transport", "grpc",
		"--set", "how.store="+store, "--fault", "kill:leader@2", "--fault", "kill:worker:1@4")...)
	first, last := got.Generations[0], got.Generations[len(got.Generations)-1]
	if got.StateDigest != want.StateDigest || len(first.Members) != 2 || len(last.Members) != 1 {
		t.Errorf("%s: state digest %s after the generations %+v, and %s with one worker", name, got.StateDigest, got.Generations, want.StateDigest)
	}
	t.Logf("%s: state digest %s after %d steps", name, got.StateDigest, got.Steps)
	mustRun(t, "checkpoint", "verify", store)
	return store
}

// TestCUDAPaperSystem runs the paper's whole system on the shipped data. It trains PinnerFormer,
// and then a ranker that reads its vectors, the last actions and the shop's own features. A server
// sorts a page with that ranker.
func TestCUDAPaperSystem(t *testing.T) {
	requireCUDA(t)
	startBucket(t)
	const shipped = "../../examples/data/complete-journey/"
	dir := t.TempDir()
	data, withVectors := filepath.Join(dir, "shop"), filepath.Join(dir, "shop-ranking")
	// Two weeks of impressions keep the test short.
	mustRun(t, "data", "import", shipped+"purchases.parquet", "--out", data, "--user", "household_id", "--item", "product_id",
		"--time", "unix_s", "--action", "kind", "--duration", "quantity", "--positive", "full price,discounted",
		"--items", shipped+"products.parquet", "--interest", "product_category", "--item-text", "department,product_type,brand",
		"--cut", "2017-09-01", "--holdout", "0", "--min-item-users", "10",
		"--requests", shipped+"circular.parquet", "--labels", "buy", "--rank-cut", "2017-09-12", "--rank-until", "2017-09-15",
		"--numbers", "price,discount,hour", "--categories", "page,display,store,weekday,income,brand")
	former := trainThroughFaults(t, "pinnerformer", "../../examples/retail.yaml", "what.data="+data, "what.steps=6",
		"what.shards=2", "what.users_per_shard=8", "what.model.preset=tiny", "how.workers.max=2")
	mustRun(t, "data", "add-vectors", data, "--checkpoint", former, "--out", withVectors)

	job := filepath.Join(dir, "ranker.yaml")
	noError(t, os.WriteFile(job, []byte(mustRun(t, "job", "init", "--data", withVectors, "--task", "rank")), 0o644))
	if text := readFile(t, job); !containsAll(text, []string{"user: pinnerformer", "tower: transformer"}) {
		t.Fatalf("this job does not train the paper's ranker:\n%s", text)
	}
	// The emulated GPU takes seconds for a step with all past actions.
	ranker := trainThroughFaults(t, "ranker", job, "what.epochs=0", "what.steps=20", "what.ranker.past=8")
	var evaluation ranking.Report
	noError(t, json.Unmarshal([]byte(mustRun(t, "evaluate", ranker, "--data", withVectors, "--json", "-")), &evaluation))
	if model := evaluation.Labels[0].Rankers[1]; model.Name != "model" || model.AUC < .7 {
		t.Errorf("the ranker's figures are %+v; want an AUC of .7", model)
	}

	d := openData(t, withVectors)
	var items [3]string
	for i := range items {
		items[i], _, _ = d.Item(i)
	}
	url := startServer(t, "--ranker", ranker, "--data", withVectors, "--drain", "0s", "--deadline", "1m")
	page := fmt.Sprintf(`{"user": %q, "surface": "front", "candidates": [%q, %q, %q], "features": {"price": [1, 2.5, null], "weekday": 3}}`,
		d.User(0).ID, items[0], items[1], items[2])
	r, err := recommend(url, page)
	var scores []float64
	for _, x := range r.Items {
		scores = append(scores, x.Score)
	}
	isBestFirst := slices.IsSortedFunc(scores, func(a, b float64) int { return cmp.Compare(b, a) })
	if err != nil || len(slices.Compact(scores)) != 3 || !isBestFirst {
		t.Errorf("%+v, %v; want three different scores, the best first", r, err)
	}
}
