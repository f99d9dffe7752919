package e2e

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// embedReport is the output of embed --json.
type embedReport struct {
	Generation string `json:"generation"`
	State      string `json:"state"`
	Users      int    `json:"users"`
	Made       int    `json:"made"`
	Kept       int    `json:"kept"`
	Files      []struct {
		Name   string `json:"name"`
		SHA256 string `json:"sha256"`
	} `json:"files"`
}

func runEmbed(t *testing.T, args ...string) (r embedReport) {
	t.Helper()
	if err := json.Unmarshal([]byte(mustRun(t, append([]string{"embed", "--json", "-"}, args...)...)), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// dataURL returns the data set of a run.
func dataURL(t *testing.T, run string) string {
	t.Helper()
	jobs, err := filepath.Glob(filepath.Join(run, "store", "step-*", "job.json"))
	if err != nil || len(jobs) == 0 {
		t.Fatalf("jobs of %s: %v, %v", run, jobs, err)
	}
	var spec struct{ What struct{ Data string } }
	if err := json.Unmarshal([]byte(readFile(t, jobs[0])), &spec); err != nil {
		t.Fatal(err)
	}
	return spec.What.Data
}

// TestEmbed: embeddings of a later day reuse those of an earlier day, and are the same as those
// that are computed in full. Embeddings of another state are refused.
func TestEmbed(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeJob(t, 20)
	run, trained := runLocal(t, job, "--workers", "2")
	data, out := dataURL(t, run), filepath.Join(t.TempDir(), "vectors")
	args := func(out string, more ...string) []string {
		return append([]string{"--checkpoint", run, "--data", data, "--out", out, "--part-users", "50"}, more...)
	}
	first := runEmbed(t, args(out, "--as-of", "cut")...)
	if first.State != trained.StateDigest || first.Made != first.Users || first.Users == 0 {
		t.Errorf("%+v, trained was %s", first, trained.StateDigest)
	}
	daily := runEmbed(t, args(out)...)
	full := runEmbed(t, args(filepath.Join(t.TempDir(), "alone"), "--threads", "1")...)
	if daily.Kept == 0 || daily.Generation != full.Generation || !reflect.DeepEqual(daily.Files, full.Files) {
		t.Errorf("%+v, in full %+v", daily, full)
	}

	longer, _ := runLocal(t, job, "--workers", "2", "--set", "what.steps=21")
	_, stderr, err := runProgram(t, "embed", "--checkpoint", longer, "--data", data, "--out", out)
	if exitCode(err) != 3 || strings.Count(stderr, "\n") != 1 || !containsAll(stderr, []string{"another model's embeddings", trained.StateDigest, "(--full)"}) {
		t.Errorf("another state: %v, %s", err, stderr)
	}
}

func TestRecommendToS3InParts(t *testing.T) {
	slowtest.Mark(t)
	startBucket(t)
	run, _ := runLocal(t, writeJob(t, 2))
	args := []string{"recommend", run, "--data", dataURL(t, run), "--towers-only", "--out", "s3://bucket/lists", "--part-users", "50"}
	for _, c := range []struct{ part, want string }{
		{"1/2", "complete       not yet: the parts [0] are missing"},
		{"0/2", "complete       yes"},
		{"0/1", "lists written  0 "},
	} {
		if text := mustRun(t, append(args, "--part", c.part)...); !strings.Contains(text, c.want) {
			t.Errorf("part %s: %s; want %q", c.part, text, c.want)
		}
	}
	if _, stderr, err := runProgram(t, append(args, "--count", "3")...); err == nil || !strings.Contains(stderr, "want a new folder") {
		t.Errorf("other lists in the same folder: %v, %s", err, stderr)
	}
}
