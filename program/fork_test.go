package program

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// tests/test_fork_*.py have the rules of a fork with the program's own optimizer. The tests here
// take a state through a store, the engine and the processes.

// storeState writes a checkpoint, and loads it as the source of a fork.
func storeState(t *testing.T, st *checkpoints.State) (_ training.Fork, _ checkpoints.Store, dir string) {
	t.Helper()
	store := mem.New()
	dir, err := checkpoints.Write(t.Context(), store, "", st, []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	st, _, err = checkpoints.Load(t.Context(), store, dir)
	noError(t, err)
	st.Frozen, err = checkpoints.ReadFrozen(t.Context(), store, dir)
	noError(t, err)
	return training.Fork{State: st}, store, dir
}

// twoLayers has a body of more than checkpoints.SharedBytes, which may be frozen.
const twoLayers = `
def model(config):
    torch.manual_seed(0)
    body = nn.Linear(4, 20000).requires_grad_(not config["frozen"])
    return nn.Sequential(body, nn.Tanh(), nn.Linear(20000, 1))

def optimizer(model, config, steps):
    sgd = torch.optim.SGD(model.parameters(), lr=1e-5, momentum=0.5)
    return sgd, torch.optim.lr_scheduler.CosineAnnealingLR(sgd, steps)

def update(model, optimizer):
    for part in optimizer:
        part.step()
`

func readBody(t *testing.T, st *checkpoints.State) string {
	t.Helper()
	f, store, dir := storeState(t, st)
	whole, err := checkpoints.WholeModel(t.Context(), store, dir, f.State)
	noError(t, err)
	return string(whole[slices.IndexFunc(whole, func(t checkpoints.RawTensor) bool { return t.Name == "0.weight" })].Data)
}

func TestForkFreezesAndThaws(t *testing.T) {
	s := newStudio(t, pythontest.Torch(t))
	for _, c := range []struct {
		optimizer, device string
		freezes           bool
		want              string // a note, or the error
	}{
		{job.OfProgram, "cpu", true, "the fork freezes 0.weight, 0.bias"},
		{job.OfProgram, "cpu", false, "the fork trains 0.weight, 0.bias"},
		{job.OfProgram, standIn, true, "the fork freezes 0.weight, 0.bias"},
		{job.OfProgram, standIn, false, "the fork trains 0.weight, 0.bias"},
		{job.AdamW, "cpu", false, "the fork trains 0.weight, 0.bias"},
		{job.AdamW, "cpu", true, "want lr: 0 for it in what.optimizer.groups, or --start-from"},
	} {
		t.Run(fmt.Sprint(c.optimizer, " ", c.device, " ", c.freezes), func(t *testing.T) {
			var notes []string
			begin := func(frozen bool, steps int64) *trainer {
				o := s.recipeOptions(readProgram(t, "base") + twoLayers)
				o.Device, o.What.Steps, o.What.Program.Config = c.device, steps, job.Values(fmt.Sprintf(`{"frozen":%t}`, frozen))
				o.What.Optimizer = job.Optimizer{Name: c.optimizer, LR: 1e-3, Beta1: 0.9, Beta2: 0.99, Eps: 1e-8, Schedule: "constant"}
				o.Note = func(text string) { notes = append(notes, text) }
				p, err := s.open(t, o)
				noError(t, err)
				return newTrainer(t, p, 1)
			}
			source := begin(!c.freezes, 3).finish(t)
			before := readBody(t, source)
			f, _, _ := storeState(t, source)
			fork := begin(c.freezes, 6)
			more, err := fork.ForkState(t.Context(), f)
			if said := fmt.Sprint(notes, more, err); !strings.Contains(said, c.want) {
				t.Fatalf("the fork says %s; want %q", said, c.want)
			}
			if errors.As(err, new(*training.JobError)) {
				return
			}
			_, err = fork.trainTo(t, 4)
			noError(t, err)
			if rate, _ := fork.LearningRate(); c.optimizer == job.OfProgram {
				if math.Abs(rate-5e-6) > 1e-15 {
					t.Errorf("rate %g in the middle of the cosine; want 5e-06", rate)
				}
				fork = fork.join(t, 2) // a member's state is no fork
			}
			if isKept := readBody(t, fork.finish(t)) == before; isKept != c.freezes {
				t.Errorf("the body keeps its values: %t", isKept)
			}
		})
	}
}

// TestForkWithAnotherRate: load_state_dict does not bring back the learning rate of the old job.
func TestForkWithAnotherRate(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	var st *checkpoints.State
	for _, c := range []struct{ first, want float64 }{{0.1, 0.1 / 8}, {0.4, 0.4 / 16}} {
		p, err := s.open(t, s.recipeOptions(readProgram(t, "base")+fmt.Sprintf(`
def optimizer(model, config):
    sgd = torch.optim.SGD(model.parameters(), lr=%g)
    return sgd, torch.optim.lr_scheduler.ExponentialLR(sgd, 0.5)
`, c.first)))
		noError(t, err)
		tr, end := newTrainer(t, p, 1), ringleader.Step(4)
		if st != nil {
			noError(t, tr.LoadState(st))
			end++
		}
		_, err = tr.trainTo(t, end)
		noError(t, err)
		if got, _ := tr.LearningRate(); math.Abs(got-c.want) > 1e-12 {
			t.Errorf("first rate %g: rate %g in step %d, want %g", c.first, got, end, c.want)
		}
		st, err = tr.Snapshot(nil)
		noError(t, err)
	}
}
