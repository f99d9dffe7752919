package program

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/pythontest"
	"github.com/ringleader-dev/ringleader/training"
)

const keepsState = "gives another gradient in a new process"

// findRefusal computes the first shard of 80 steps. It returns the step that is refused for state
// of the program, or -1.
func findRefusal(t *testing.T, o Options) int {
	t.Helper()
	o.What.Steps = 80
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
	for name, c := range map[string]struct {
		line string
		want int
	}{
		"list":          {"if step > 3: kept.append(1); batch *= len(kept)", 8},
		"nonlocal":      {"if step > 20: batch *= count()", 64},
		"generator":     {"if step > 3: batch *= rng.random()", 8},
		"array, late":   {"bank[0] += step == 70; batch += bank", 79},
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
	if got := findRefusal(t, optionsFor(pythontest.Torch(t), source)); got != 8 {
		t.Errorf("refused at step %d, want 8", got)
	}
}

func TestRepeatedShards(t *testing.T) {
	l := Lane{steps: 5000}
	var got []ringleader.Step
	for step := range l.steps {
		if l.isRepeated(step, 0) || l.isRepeated(step, 1) {
			got = append(got, step)
		}
	}
	if want := []ringleader.Step{8, 64, 512, 4096, 4999}; !slices.Equal(got, want) {
		t.Errorf("steps %v, want %v", got, want)
	}
}
