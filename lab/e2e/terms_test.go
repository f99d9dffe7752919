package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestTermsKnowNoLaterAction: two logs differ only in what visitors without a history read on the
// last day. They are not scored, so choose-terms must store the same scores for both, and embed
// must choose the same terms.
func TestTermsKnowNoLaterAction(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	t.Run("the import's vectors", func(t *testing.T) {
		t.Parallel()
		checkTermsKnowNoLaterAction(t)
	})
	t.Run("own vectors of the first items", func(t *testing.T) {
		t.Parallel()
		rows, file := "id,vector\n", filepath.Join(t.TempDir(), "vectors.csv")
		for item := range 140 {
			rows += fmt.Sprintf("i%d,\"[%d, %d, %.2f]\"\n", item, item%2*2-1, item/2%2*2-1, float64(item)/140)
		}
		noError(t, os.WriteFile(file, []byte(rows), 0o644))
		checkTermsKnowNoLaterAction(t, "--vectors", file)
	})
}

func checkTermsKnowNoLaterAction(t *testing.T, importFlags ...string) {
	const start, day, header = 1_704_067_200, 86400, "user,time,item\n"
	dir := t.TempDir()
	write := func(name, text string) string {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		return filepath.Join(dir, name)
	}
	// Readers have one of four tastes. Each day brings 20 articles, which are read for two days.
	readNews := func(from, to int) (rows string) {
		for d := from; d < to; d++ {
			random := rand.New(rand.NewPCG(uint64(d), 1))
			for range 400 {
				u := random.IntN(120)
				rows += fmt.Sprintf("u%d,%d,i%d\n", u, start+d*day+random.IntN(day), 20*d+4*random.IntN(10)+u%4)
			}
			rows += fmt.Sprintf("u0,%d,i0\n", start+(d+1)*day)
		}
		return rows
	}
	data, before, run := filepath.Join(dir, "data"), filepath.Join(dir, "before"), filepath.Join(dir, "run")
	history := write("history.csv", header+readNews(0, 6))
	mustRun(t, append([]string{"data", "import", history, "--out", data, "--cut", "end", "--eval-days", "1"}, importFlags...)...)
	mustRun(t, "local", write("job.yaml", "what: {data: data, steps: 2, shards: 1, model: {preset: tiny}}\nhow: {deadlines: {hang: 1m}}\n"), "--dir", run)
	mustRun(t, "data", "add", data, write("before.csv", header+readNews(6, 7)), "--out", before)

	var stored [2]string
	for taste := range stored {
		rows := header + readNews(7, 8)
		for visitor := range 300 {
			at := start + 7*day + 1000 + visitor
			rows += fmt.Sprintf("v%d,%d,i%d\nv%[1]d,%[2]d,i%[4]d\n", visitor, at, 4*(visitor%10)+taste, 140+visitor%20)
		}
		after := filepath.Join(dir, fmt.Sprint("after", taste))
		mustRun(t, "data", "add", before, write("day.csv", rows), "--out", after)
		mustRun(t, "embed", run, "--data", after, "--out", after+"-vectors")
		mustRun(t, "checkpoint", "choose-terms", run, "--data", after)
		files, err := filepath.Glob(filepath.Join(run, "*", "terms", "*.json"))
		if err != nil || len(files) != 1 {
			t.Fatalf("stored terms: %v, %v", files, err)
		}
		text, err := os.ReadFile(files[0])
		noError(t, err)
		stored[taste] = string(text)
		if got, want := readTermsOf(t, filepath.Join(after+"-vectors", "*", "embeddings.json")), readTermsOf(t, files[0]); got != want {
			t.Errorf("taste %d: embed chose %s, choose-terms %s", taste, got, want)
		}
		if taste == 0 {
			report := mustRun(t, "evaluate", run, "--data", after, "--protocol", "last-item", "--no-baselines")
			if !strings.Contains(report, "chosen on days of evaluated targets") {
				t.Errorf("no note that the terms know the last items:\n%s", report)
			}
		}
		noError(t, os.Remove(files[0]))
	}
	if stored[0] != stored[1] {
		t.Errorf("the stored scores differ:\n%.600s\n%.600s", stored[0], stored[1])
	}

	bare := filepath.Join(dir, "after0")
	noError(t, os.RemoveAll(filepath.Join(bare, "growth")))
	if _, told, err := runProgram(t, "checkpoint", "choose-terms", run, "--data", bare); err != nil || !strings.Contains(told, "tuned with item vectors that were computed from the same days") {
		t.Errorf("without growth/: %v; want a note:\n%s", err, told)
	}
}

// readTermsOf returns the field terms of the one JSON file that matches a pattern.
func readTermsOf(t *testing.T, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) != 1 {
		t.Fatalf("%s: %v, %v", pattern, files, err)
	}
	text, err := os.ReadFile(files[0])
	noError(t, err)
	var file struct{ Terms map[string]any }
	noError(t, json.Unmarshal(text, &file))
	return fmt.Sprint(file.Terms)
}
