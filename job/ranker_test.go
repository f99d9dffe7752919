package job_test

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

func TestRankingJob(t *testing.T) {
	s := parse(t, minimal, "what.task=rank", "what.ranker.user=none", "what.ranker.match=false")
	if r := s.What.Ranker; r.User != "none" || r.Match || r.Past != 100 || r.Tower != recspec.TowerMean || s.What.Model != (recspec.Model{}) || s.What.Optimizer.LR != 2e-3 {
		t.Errorf("job %+v: want the given values, the ranker's defaults, and no model of embeddings", s.What)
	}
	text, err := job.Canonical(s)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := job.FromCanonical(text); err != nil || again != s {
		t.Errorf("from canonical form: %+v, %v", again, err)
	}
	if plain, _ := job.Canonical(parse(t, minimal)); strings.Contains(string(plain), "rank") {
		t.Errorf("the canonical form of a job without ranking has fields of it: %s", plain)
	}
}

func TestRankingJobRefuses(t *testing.T) {
	for _, c := range []struct{ set, want string }{
		{"what.task=sort", `what.task is "sort"; allowed: rank, or nothing for embeddings`},
		{"what.ranker.past=5", "what.ranker has values; want none without what.task rank"},
		{"what.task=rank what.model.width=64", `what.task is "rank", with values in what.model, what.loss or what.negatives`},
		{"what.task=rank what.ranker.tower=tall", `what.ranker.tower is "tall"; allowed: none, mean, transformer, transact`},
		{"what.task=rank what.ranker.heads=3", "what.ranker.heads is 3; want a divisor of what.ranker.width, which is 32"},
		{"what.task=rank what.ranker.mask_hours=-1", "what.ranker.mask_hours is -1; want 0 (no mask) to 8760"},
	} {
		_, err := job.Parse([]byte(minimal), "/jobs", strings.Fields(c.set)...)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s:\n got  %v\n want %s", c.set, err, c.want)
		}
	}
}
