package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
)

// writeRankingJob writes a data set with requests, and a ranking job.
func writeRankingJob(t *testing.T, steps int, tower string) (file, data string) {
	t.Helper()
	dir := t.TempDir()
	data = filepath.Join(dir, "data")
	_, err := synth.Write(data, synth.Options{Users: 240, Items: 120, Seed: 3, Requests: 6})
	noError(t, err)
	file = filepath.Join(dir, "job.yaml")
	text := fmt.Sprintf(`name: ranker
what:
  data: data
  task: rank
  seed: 11
  shards: 12
  users_per_shard: 4
  steps: %d
  ranker: {user: pinnersage, tower: %s, past: 8, width: 16}
how:
  checkpoint: {every: 15, keep: 3}
`, steps, tower)
	noError(t, os.WriteFile(file, []byte(text), 0o644))
	return file, data
}

// TestRankerPromise: the promise holds for the ranking model as it does for embeddings, because the
// same workers train it. The trained model ranks much better than popularity.
func TestRankerPromise(t *testing.T) {
	slowtest.Mark(t)
	for _, tower := range []string{"mean", "transact"} {
		t.Run(tower, func(t *testing.T) {
			job, data := writeRankingJob(t, 40, tower)
			dir, want := runLocal(t, job, "--workers", "1")
			files := tensorFiles(t, dir)
			half, _ := runLocal(t, job, "--workers", "3", "--stop-at", "20")
			for name, args := range map[string][]string{
				"2 workers":                   {"--workers", "2"},
				"3 workers, one of them dies": {"--workers", "3", "--fault", "kill:worker:1@10"},
				"resumed on 2 workers":        {"--workers", "2", "--resume", half},
			} {
				other, got := runLocal(t, job, args...)
				if len(got.Generations[0].Members) < 2 {
					t.Errorf("%s: the first generation has %d members", name, len(got.Generations[0].Members))
				}
				if got.StateDigest != want.StateDigest || tensorFiles(t, other) != files {
					t.Errorf("%s: state digest %s, with one worker %s", name, got.StateDigest, want.StateDigest)
				}
				mustRun(t, "data", "audit", other)
			}
			var r ranking.Report
			noError(t, json.Unmarshal([]byte(mustRun(t, "evaluate", "--checkpoint", dir, "--data", data, "--json", "-")), &r))
			if model := r.Labels[0].Rankers[1]; model.Name != "model" || model.LiftInterval[0] < .5 || model.AUC < .7 {
				t.Errorf("the ranker's figures are %+v; want a lift over popularity of at least 50 %%, and an AUC of .7", model)
			}
		})
	}
}

// TestRankerEvaluationWhileTraining checks that a member of a gang, which has opened only its own
// shards, can evaluate a ranker.
func TestRankerEvaluationWhileTraining(t *testing.T) {
	slowtest.Mark(t)
	job, _ := writeRankingJob(t, 200, "mean")
	out, stderr, err := runProgram(t, "local", "--job", job, "--dir", filepath.Join(t.TempDir(), "run"), "--workers", "2", "--set", "how.evaluate.every=20")
	if out += stderr; err != nil || !strings.Contains(out, ": AUC of click 0.") {
		t.Errorf("%v\n%s\nwant an evaluation with the AUC of clicks", err, out)
	}
}

// TestCUDARanker: a ranker has the same bits on one GPU and on two, and nearly the losses of a CPU.
func TestCUDARanker(t *testing.T) {
	requireCUDA(t)
	const steps, tolerance = 10, 1e-4
	job, _ := writeRankingJob(t, steps, "transformer")
	host, _ := runLocal(t, job, "--workers", "1", "--set", "what.shards=4")
	one, want := runLocal(t, job, setFlags(cudaSettings, "--workers", "1")...)
	_, got := runLocal(t, job, setFlags(cudaSettings, "--workers", "2", "--fault", "kill:worker:1@5")...)
	if got.StateDigest != want.StateDigest || len(got.Generations) != 2 {
		t.Errorf("state digest %s after generations %+v, with one worker %s", got.StateDigest, got.Generations, want.StateDigest)
	}
	cpu, gpu := readLosses(t, host), readLosses(t, one)
	for i := range cpu {
		if d := math.Abs(gpu[i]/cpu[i] - 1); !(d <= tolerance) {
			t.Errorf("step %d: loss %v on the GPU, %v on the CPU", i+1, gpu[i], cpu[i])
		}
	}
}
