package program

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// trainThreeWays trains a program on one lane, through two joins with other lanes, and on the path
// of a GPU. All must end with one state. It returns the last trainer, which is the undisturbed one.
func trainThreeWays(t *testing.T, s *studio, o Options) *trainer {
	t.Helper()
	digests := map[string]string{}
	var tr *trainer
	for _, way := range []string{"GPU", "joins", "alone"} {
		if o.Device = ""; way == "GPU" {
			o.Device = standIn
		}
		p, err := s.open(t, o)
		noError(t, err)
		tr = newTrainer(t, p, 1)
		for _, step := range []ringleader.Step{3, 6} {
			if way != "alone" {
				_, err := tr.trainTo(t, step)
				noError(t, err)
				tr = tr.join(t, 2)
			}
		}
		digests[way] = tr.finish(t).Digest().String()
	}
	if digests["joins"] != digests["alone"] || digests["GPU"] != digests["alone"] {
		t.Errorf("digests %v; want one", digests)
	}
	return tr
}

func namesOf(tensors []checkpoints.RawTensor) (names []string) {
	for _, t := range tensors {
		names = append(names, t.Name)
	}
	return names
}

func TestTorchRecipes(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	for name, check := range map[string]func(*testing.T, *trainer){
		"base": func(t *testing.T, tr *trainer) {
			if rate, known := tr.LearningRate(); !known || rate <= 0 || rate > 0.005 {
				t.Errorf("last learning rate %g, %v; want the end of a cycle", rate, known)
			}
		},
		"teacher": func(t *testing.T, tr *trainer) {
			st := tr.finish(t)
			if stored := namesOf(st.Own.Model); slices.Contains(stored, "base.1.weight") ||
				!slices.Contains(stored, "base.1.bias") || !slices.Contains(stored, "target.1.weight") {
				t.Errorf("state with %q; want all but the large tensor that has stayed", stored)
			}
			if c := st.Frozen.Constants; len(c) != 1 || c[0].Name != "base.1.weight" {
				t.Errorf("constants %v; want base.1.weight", c)
			}
			if n := tr.Size(); n > 2*300*300 {
				t.Errorf("%d elements are summed; want only the student's", n)
			}
		},
		"thaw": func(t *testing.T, tr *trainer) {
			if n := tr.Size(); n < 6*20000 {
				t.Errorf("%d elements are summed; want the body's too", n)
			}
		},
		"buffers": func(t *testing.T, tr *trainer) {
			tr.DropState()
			res, err := tr.trainTo(t, 2)
			noError(t, err)
			got, loss := tr.Figures(res.Trailer), res.Loss()/12
			if len(got) != 2 || got["train/step 1"] != 1 || math.Abs(got["train/twice"]/loss-2) > 1e-4 {
				t.Errorf("figures %v; want step 1 and twice the loss %g", got, loss)
			}
			if a := tr.finish(t).Frozen.Aliases; len(a) != 1 || a["second.weight"] != "first.weight" {
				t.Errorf("aliases %v; want the tied weight", a)
			}
		},
		"views": func(*testing.T, *trainer) {},
	} {
		t.Run(name, func(t *testing.T) {
			tr := trainThreeWays(t, s, s.recipeOptions(readProgram(t, slices.Compact([]string{"base", name})...)))
			if got := tr.evaluate(t); !(got["distance"] < 1e-4 && got["moved"] > 0.005) {
				t.Errorf("%v; want the result of an ordinary loop", got)
			}
			check(t, tr)
		})
	}
}

func TestJAXRecipe(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	o := s.recipeOptions(readProgram(t, "flax_like"))
	o.What.Steps = 8 // each check compiles the program again
	tr := trainThreeWays(t, s, o)
	st, last := tr.finish(t), tr.evaluate(t)["error"]
	if got := namesOf(st.Own.Model); !slices.Equal(got, []string{"0.weight", "1.0"}) || st.Frozen.Constants[0].Name != "0.order" {
		t.Errorf("state with %q and %v", got, st.Frozen.Constants)
	}
	noError(t, tr.InitialiseState())
	if first := tr.evaluate(t)["error"]; !(last < first/2) {
		t.Errorf("error from %g to %g; want it to fall", first, last)
	}
}

// TestRunningStatisticsOfARecipe: the running mean is that over all examples of the step.
func TestRunningStatisticsOfARecipe(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	o := s.recipeOptions(readProgram(t, "base") + `
def model(config):
    return nn.Sequential(nn.BatchNorm1d(4, momentum=1), nn.Linear(4, 1))

def evaluate(model, config):
    return {"off": (model[0].running_mean - X.mean(0)).abs().max(), "batches": model[0].num_batches_tracked}
`)
	o.What.Shards, o.What.UsersPerShard = 5, 3 // shards of 2 and 3 examples
	if got := trainThreeWays(t, s, o).evaluate(t); got["off"] > 1e-6 || got["batches"] != 12 {
		t.Errorf("%v; want the mean of all examples, and a batch for each step", got)
	}
}

// TestOutliersOnTheGPU: a gradient that grows by orders of magnitude has the words of the worker.
func TestOutliersOnTheGPU(t *testing.T) {
	slowtest.Mark(t)
	const growth = "(1, 1e4, 1e-3, 1e12, 1)[step % 5]"
	for name, source := range map[string]string{
		"torch": readProgram(t, "base") + "def loss(model, batch, step):\n    return model(batch).sum() * " + growth + " / 1e6\n",
		"numpy": numpyRecipe + "def gradient(params, batch, step):\n    return 1.0, {'w': np.float32([batch.sum() * " + growth + ", 1] * 300)}\n",
	} {
		t.Run(name, func(t *testing.T) {
			s := newStudio(t, pythontest.Torch(t))
			trainThreeWays(t, s, s.recipeOptions(source))
		})
	}
}

// TestBytesOfAStep: on the path of a GPU, an ordinary step of a lone worker copies no vector.
// Its first step is checked, and copies one each way.
func TestBytesOfAStep(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	for _, shards := range []int{1, 8} {
		folder := t.TempDir()
		o := s.recipeOptions(readProgram(t, "base", "counted"))
		o.Device, o.What.Shards, o.What.Program.Config = standIn, shards, job.Values(fmt.Sprintf(`{"folder":%q}`, folder))
		p, err := s.open(t, o)
		noError(t, err)
		tr := newTrainer(t, p, 2)
		// countUpTo returns the bytes for each parameter that further steps copy down and up.
		countUpTo := func(step ringleader.Step) (each [2]float64) {
			_, err := tr.trainTo(t, step)
			noError(t, err)
			for i, way := range []string{"down", "up"} {
				text, err := os.ReadFile(folder + "/" + way)
				noError(t, err)
				noError(t, os.Truncate(folder+"/"+way, 0))
				for line := range strings.FieldsSeq(string(text)) {
					n, _ := strconv.Atoi(line)
					each[i] += float64(n) / float64(training.SizeOf(p.ModelTensors()))
				}
			}
			return each
		}
		if each := countUpTo(2); min(each[0], each[1]) < 4 {
			t.Errorf("%d shards: the first steps copy %.3f bytes a parameter; want at least 4 each way", shards, each)
		}
		if each := countUpTo(5); max(each[0], each[1]) > 0.2 {
			t.Errorf("%d shards: three steps copy %.3f bytes a parameter; want at most 0.2 each way", shards, each)
		}
	}
}

// numpyRecipe has the smallest optimizer with a state.
const numpyRecipe = `
import numpy as np

class Momentum:
    def __init__(self, rate): self.rate = rate
    def init(self, params): return np.zeros(600, np.float32)
    def update(self, gradients, state, params):
        state = state / 2 + gradients["w"]
        return {"w": -self.rate * state}, state

def dataset(config): return np.arange(12, dtype=np.float32)
def init(config): return {"w": np.ones(600, np.float32)}
def gradient(params, batch): return 1.0, {"w": params["w"] * batch.sum()}
def optimizer(config): return Momentum(0.01)
`

// TestKilledKeeper: a worker whose updating process has died has no state, and goes on with a copy.
func TestKilledKeeper(t *testing.T) {
	s := newStudio(t, pythontest.NumPy(t))
	for _, device := range []string{"cpu", standIn} {
		o := s.recipeOptions(numpyRecipe)
		o.Device = device
		p, err := s.open(t, o)
		noError(t, err)
		tr := newTrainer(t, p, 2)
		_, err = tr.trainTo(t, 5)
		noError(t, err)
		other := tr.join(t, 1)
		tr.source.keeper.process.Kill(syscall.SIGKILL)
		if _, err = tr.trainTo(t, 6); err == nil || training.IsJobError(err) || tr.StateStep() != engine.NoState {
			t.Fatalf("%s: %v at step %d; want an error of the worker, and no state", device, err, tr.StateStep())
		}
		header, content, err := other.PackState(5)
		noError(t, err)
		noError(t, tr.UnpackState(header, content, 5))
		if got, want := tr.finish(t).Digest(), other.finish(t).Digest(); got != want {
			t.Errorf("%s: digest %s, want %s", device, got, want)
		}
	}
}

// TestFlippedBitInTheModel: a change of the memory that the lanes read is found before the update.
func TestFlippedBitInTheModel(t *testing.T) {
	s := newStudio(t, pythontest.NumPy(t))
	p, err := s.open(t, s.recipeOptions(numpyRecipe))
	noError(t, err)
	tr := newTrainer(t, p, 1)
	_, err = tr.trainTo(t, 2)
	noError(t, err)
	memory, err := mapWritable(tr.source.keeper.memory)
	noError(t, err)
	memory[100] ^= 1
	if _, err := tr.trainTo(t, 3); !errors.As(err, new(*engine.ChangedError)) {
		t.Errorf("%v; want a changed state", err)
	}
}
