package program

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/worker/training"
)

const keepsState = "gives another gradient in a new process"

// findRefusal computes the first shard of 130 steps. It returns the step that is refused for state
// of the program, or -1.
func findRefusal(t *testing.T, o Options) int {
	t.Helper()
	o.What.Steps = 130
	l, _, grad := openLane(t, open(t, o))
	for step := range o.What.Steps {
		clear(grad)
		if _, err := l.Gradient(t.Context(), ringleader.Step(step), 0, []int{1, 2}, nil); err != nil {
			if !training.IsJobError(asTrainingError(err)) || !strings.Contains(err.Error(), keepsState) ||
				!strings.HasPrefix(err.Error(), "train.py line ") {
				t.Fatal(err)
			}
			return int(step)
		}
	}
	return -1
}

// TestLateState: state that the inspection does not see ends the job if gradients depend on it.
func TestLateState(t *testing.T) {
	const state = `
import functools
kept, bank, rng = [], np.zeros(1, "f"), np.random.default_rng(0)
scale = functools.lru_cache(lambda n: n + 1)
def make_counter(n=0):
    def count():
        nonlocal n
        n += 1
        return n
    return count
count = make_counter()
`
	checked := checkedSteps(0, 130)
	for name, c := range map[string]struct {
		line string
		want int
	}{
		"list":          {"if step > 3: kept.append(1); batch *= len(kept)", checked[0]},
		"nonlocal":      {"if step > 20: batch *= count()", checked[1]},
		"generator":     {"if step > 3: batch *= rng.random()", checked[0]},
		"array, late":   {"bank[0] += step == 128; batch += bank", 129},
		"cache and log": {"if step: batch *= scale(step % 7); kept.append(step)", -1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := replaced(t, "batch):", "batch, step):\n    "+c.line) + state
			if got := findRefusal(t, optionsFor(pythontest.NumPy(t), source)); got != c.want {
				t.Errorf("refused at step %d, want %d", got, c.want)
			}
		})
	}
}

// TestLateStateOfALayer: a layer's generator changes only the gradient, and not the loss.
func TestLateStateOfALayer(t *testing.T) {
	source, _, _ := strings.Cut(classifier, "def model")
	source += `
def model(config):
    layer = nn.Linear(4, 1)
    layer.noise = torch.Generator()
    return nn.Sequential(layer)

def loss(model, batch, step):
    y = model(batch[0])
    return ((y - y.detach()) * (torch.rand(1, generator=model[0].noise) if step > 3 else 1)).sum()
`
	want := checkedSteps(0, 130)[0]
	if got := findRefusal(t, optionsFor(pythontest.Torch(t), source)); got != want {
		t.Errorf("refused at step %d, want %d", got, want)
	}
}

// TestCheckedSteps: one step is checked in each range, and no period hides from all seeds.
func TestCheckedSteps(t *testing.T) {
	residues := map[int]bool{}
	for seed := range uint64(40) {
		got := checkedSteps(seed, 9000)
		if len(got) != 5 || got[4] != 8999 {
			t.Fatalf("seed %d: steps %v, want 4 and the last", seed, got)
		}
		for i, step := range got[:4] {
			if first := 8 << (3 * i); step < first || step >= 2*first {
				t.Errorf("seed %d: step %d, want one from %d to %d", seed, step, first, 2*first-1)
			}
			residues[step%8] = true
		}
	}
	if len(residues) != 8 {
		t.Errorf("steps mod 8: %v, want all", residues)
	}
}

func checkedSteps(seed uint64, steps ringleader.Step) (checked []int) {
	p := Program{steps: steps}
	p.options.What.Seed = seed
	for step := range steps {
		if p.isChecked(step) {
			checked = append(checked, int(step))
		}
	}
	return checked
}
