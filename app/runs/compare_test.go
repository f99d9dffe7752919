package runs

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// TestCompare compares a run with one of an earlier version, which has only its losses. Neither has
// a checkpoint.
func TestCompare(t *testing.T) {
	old, bad := t.TempDir(), t.TempDir()
	noError(t, os.WriteFile(filepath.Join(old, lossFile), []byte(oldHeader+"1,4,8\n2,3,8\n"), 0o644))
	noError(t, os.WriteFile(filepath.Join(old, open.RunJob), []byte(`{"name":"a","what":{"steps":2,"optimizer":{"lr":0.001,"groups":[{"params":"a"}]}},"how":{"store":"`+old+`"}}`), 0o644))
	noError(t, os.Mkdir(filepath.Join(old, open.RunStore), 0o755))
	a, err := SummarizeRun(t.Context(), open.Stores{}, old, 0)
	noError(t, err)
	b := &Summary{Run: "b\x1b[2J", Steps: 2, What: map[string]any{"what.steps": json.Number("2"), "what.optimizer.lr": json.Number("0.01"), "what.seed": json.Number("7")},
		Scores: map[string]Estimate{curves.Recall: {Step: 2, Value: .25, Low: .2, High: .3}}}
	c := Compare([]*Summary{a, b})
	if got := strings.Join(c.Different, " "); got != "what.optimizer.groups[0].params what.optimizer.lr what.seed" {
		t.Errorf("different: %s", got)
	}
	var text bytes.Buffer
	noError(t, c.Print(&text))
	for _, want := range []string{`b\x1b[2J`, "recall@10", "0.2500 at 2", "0.2000-0.3000", "0.001", "loss at 1", "loss at 2"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("no %q in\n%s", want, text.String())
		}
	}
	if _, err := SummarizeRun(t.Context(), open.Stores{}, bad, 0); err == nil || !strings.Contains(err.Error(), "no curves and no checkpoint") {
		t.Errorf("an empty directory: %v", err)
	}
}
