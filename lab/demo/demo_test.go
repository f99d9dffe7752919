package demo

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

// TestClaimDir: a demo empties the directory of an earlier demo, and no other directory.
func TestClaimDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "demo")
	for range 2 {
		if _, err := claimDir(dir); err != nil {
			t.Fatal(err)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 || entries[0].Name() != marker {
			t.Fatalf("the directory has %v, %v; want only the marker", entries, err)
		}
		if err := os.WriteFile(filepath.Join(dir, "old"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Remove(filepath.Join(dir, marker)); err != nil {
		t.Fatal(err)
	}
	if _, err := claimDir(dir); err == nil || !strings.Contains(err.Error(), "not made by a demo") {
		t.Errorf("a directory with other files: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "old")); err != nil {
		t.Error(err)
	}
}

// TestCheckResult: the demo fails if the bits differ, or if the model is not better than
// popularity.
func TestCheckResult(t *testing.T) {
	for _, c := range []struct {
		digest          string
		recall, popular float64
		want            string // part of the error
	}{
		{"a", .2, .1, ""},
		{"b", .2, .1, "state digests differ"},
		{"a", .1, .1, "not better than popularity"},
	} {
		r := &Report{Faulted: &local.Report{StateDigest: "a"}, Undisturbed: &local.Report{StateDigest: c.digest}, Equal: c.digest == "a", Evaluation: &evaluation.Report{}}
		r.Evaluation.RecallAt10 = c.recall
		var popular evaluation.Result
		popular.RecallAt10 = c.popular
		r.Evaluation.Baselines = map[string]evaluation.Result{"popular": popular}
		err := r.checkResult()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
