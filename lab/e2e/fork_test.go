package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestForkWithTheSameDigest: a setting in the state changes through a module, which the job digest
// does not cover. The fork has the same bits if its workers lose their state before a checkpoint,
// and after one.
func TestForkWithTheSameDigest(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeRecipe(t, `
import settings

class Descent:
    def init(self, params):
        return {"rate": settings.RATE, "steps": 0}

    def update(self, gradients, state, params):
        return {n: -state["rate"] * g for n, g in gradients.items()}, {**state, "steps": state["steps"] + 1}

def optimizer(config):
    return Descent()
`)
	setRate := func(rate string) {
		if err := os.WriteFile(filepath.Join(filepath.Dir(job), "settings.py"), []byte("RATE = "+rate), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	setRate("0.01")
	source, _ := runLocal(t, job, "--stop-at", "12")
	resumed, _ := runLocal(t, job, "--resume", source)
	setRate("0.002")
	fork := filepath.Join(t.TempDir(), "fork")
	_, told, err := runProgram(t, "local", "--job", job, "--dir", fork, "--resume", source, "--fork")
	if err != nil || !strings.Contains(told, "note: the fork changes rate from 0.01 to 0.002") {
		t.Fatalf("%v\n%s", err, told)
	}
	faulted, _ := runLocal(t, job, "--resume", source, "--fork", "--workers", "2",
		"--fault", "restart:workers@15", "--fault", "restart:workers@25")
	if a, b, c := digestOf(t, fork), digestOf(t, faulted), digestOf(t, resumed); a != b || a == c {
		t.Errorf("state digest %s, %s with faults, and %s with the old rate", a, b, c)
	}
}

// TestStepWithoutCount: such a step has no loss, in the curves and in loss.csv.
func TestStepWithoutCount(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	dir, _ := runLocal(t, writeRecipe(t, `
def gradient(params, batch, step):
    return float(step != 3), {name: 0 * x + (step != 3) for name, x in params.items()}, int(step != 3)
`), "--set", "what.steps=5")
	if rows, _ := os.ReadFile(dir + "/loss.csv"); !strings.Contains(string(rows), "\n4,,") || !strings.Contains(string(rows), "\n5,1,") {
		t.Errorf("loss.csv:\n%s", rows)
	}
	store, err := open.Stores{}.OpenStore(t.Context(), dir+"/store")
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	list, err := curves.ReadRun(t.Context(), store, 0)
	i := slices.IndexFunc(list, func(s curves.Series) bool { return s.Name == curves.Loss })
	if err != nil || i < 0 || !slices.Equal(list[i].Steps, []ringleader.Step{1, 2, 3, 5}) {
		t.Errorf("curves %v, %v; want no loss at step 4", list, err)
	}
}
