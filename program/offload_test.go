package program

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

func withAdamW(o Options) Options {
	o.What.Optimizer = job.Optimizer{Name: job.AdamW, LR: 1e-3, Beta1: .9, Beta2: .99, Eps: 1e-8, WeightDecay: .1, Schedule: "constant"}
	return o
}

func onDevice(o Options) Options {
	o.UpdateOnDevice = true
	return o
}

// offloadedOptions returns a job of 8 steps. From a width of 370 on, it has three buckets.
func (s strictStudio) offloadedOptions(t *testing.T, width int, config string) Options {
	o := s.recipeOptions(readProgram(t, "offloaded"))
	o.What.Steps, o.What.Program.Config = 8, job.Values(fmt.Sprintf(`{%s"width":%d}`, config, width))
	return o
}

// newHostTrainer returns the judge: a trainer whose host computes each mean and each update.
func newHostTrainer(t *testing.T, p *Program) *trainer {
	defer func(was bool) { p.options.UpdateOnDevice = was }(p.options.UpdateOnDevice)
	p.options.UpdateOnDevice = false
	tr := newTrainer(t, p, 1)
	tr.source.means.isOver.Store(true)
	noError(t, tr.InitialiseState())
	return tr
}

// loadGang returns members with a stored state. A program that has trained no longer has its first.
func loadGang(t *testing.T, p *Program, members int, st *checkpoints.State) (g gang) {
	for r := range members {
		g = append(g, newTrainer(t, p, 1))
		noError(t, g[r].LoadState(st))
	}
	return g
}

func TestOffloadingChangesNoBit(t *testing.T) {
	s := newStrictStudio(t, false)
	const groups = `[{"params":"rest.1.*","lr":0.0005},{"params":"*.bias","weight_decay":0.5}]`
	adamW := withAdamW(Options{}).What.Optimizer
	adamW.Schedule, adamW.Warmup, adamW.Clip, adamW.Groups = "cosine", .2, 2, groups
	for _, c := range []struct {
		optimizer job.Optimizer
		reduction string
		gangs     []int
	}{
		{adamW, "exact32", []int{1, 2, 3}},
		{adamW, "exact24", []int{3}},
		{adamW, "exact64", []int{1, 2, 3}},
		{job.Optimizer{Name: job.OfProgram}, "exact32", []int{1, 2, 3}},
		{job.Optimizer{Name: job.SGD, LR: 1e-3, Momentum: .9, Nesterov: true, WeightDecay: .1, Schedule: "linear", Groups: groups}, "exact32", []int{1}},
		{job.Optimizer{Name: job.Lion, LR: 1e-4, Beta1: .9, Beta2: .99, WeightDecay: .1, Schedule: "constant", Clip: 1}, "exact32", []int{1}},
	} {
		t.Run(c.optimizer.Name+" "+c.reduction, func(t *testing.T) {
			o := onDevice(s.offloadedOptions(t, 371, ""))
			o.What.Optimizer, o.What.Reduction = c.optimizer, c.reduction
			o.Note = func(text string) { t.Errorf("warning: %s", text) }
			p := s.openOnGPU(t, o)
			train := func(g gang) (norms []float64, _ ringleader.Digest) {
				g[0].onStep = func(_ *allreduce.Group, r engine.Result) { norms = append(norms, r.GradientNorm) }
				noError(t, errors.Join(g.trainTo(t, p.steps)...))
				return norms, g[len(g)-1].finish(t).Digest()
			}
			judge := newHostTrainer(t, p)
			first := judge.storeAt(t, 0)
			wantNorms, want := train(gang{judge})
			for _, members := range c.gangs {
				g := loadGang(t, p, members, first)
				for _, tr := range g {
					tr.onePass = members == 3 // two members use the ring
				}
				if norms, got := train(g); got != want || !slices.Equal(norms, wantNorms) {
					t.Errorf("%d members: digest %s and norms %v, want %s and %v", members, got, norms, want, wantNorms)
				}
				means, updates := g[0].source.means.results.Load(), g[0].source.updates.results.Load()
				if means < 8 || !o.What.HasOwnOptimizer() && updates != 8 {
					t.Errorf("%d members: the GPU has computed %d means and %d updates of 8 steps", members, means, updates)
				}
			}
		})
	}
}

func TestDeviceUpdateAgreesWithPyTorch(t *testing.T) {
	s := newStrictStudio(t, false)
	o := onDevice(withAdamW(s.recipeOptions(readProgram(t, "base") + `
def evaluate(trained, config, step):
    with torch.enable_grad(), torch.device("cpu"):
        plain = model(config)
        groups = [{"params": [p], "weight_decay": 0.1 * (p.ndim > 1)} for p in plain.parameters()]
        adam = torch.optim.AdamW(groups, lr=0.05, betas=(0.9, 0.99))
        for _ in range(step):
            adam.zero_grad()
            (loss(plain, X) / len(X)).backward()
            adam.step()
        def measure(other):
            return max((a.cpu() - b).abs().max() for a, b in zip(trained.parameters(), other.parameters()))
        return {"distance": measure(plain), "moved": measure(model(config))}
`)))
	o.What.Optimizer.LR = .05
	tr := newTrainer(t, s.openOnGPU(t, o), 1)
	_, err := tr.trainTo(t, 7) // the host has made only the first update
	noError(t, err)
	figures := tr.evaluate(t)
	if t.Log(figures); figures["distance"] > 1e-5 || figures["moved"] < .1 || tr.source.updates.results.Load() != 7 {
		t.Errorf("%v after %d updates on the GPU", figures, tr.source.updates.results.Load())
	}
}

// TestFaultsOfOffloading plants one fault on one of two GPUs. Some check must name it, and the job
// must end with the undisturbed digest. Steps 1 and 8 are compared with the host.
func TestFaultsOfOffloading(t *testing.T) {
	s, plan := newStrictStudio(t, false), t.TempDir()
	var mu sync.Mutex
	var said []string
	say := func(text string) {
		mu.Lock()
		defer mu.Unlock()
		said = append(said, text)
	}
	o := onDevice(withAdamW(s.offloadedOptions(t, 9, fmt.Sprintf(`"plan":%q,`, plan))))
	o.Note = say
	p := s.openOnGPU(t, o)
	judge := newHostTrainer(t, p)
	stored, want := judge.storeAt(t, 0), judge.finish(t).Digest()
	changed := func(step ringleader.Step) string { return (&engine.ChangedError{Step: step}).Error() }
	for fault, report := range map[string]string{
		"4-sum":      "check bucket 0",
		"4-download": "check bucket 0",
		"4-moment":   changed(4),
		"4-update":   errStatesDiffer.Error(),
		"4-failure":  "ECC error",
		"4-death":    "signal 6",
		"4-memory":   "because its GPU cannot: OutOfMemoryError",
		"6-save":     changed(7),
		"0-update":   "differ in the optimizer's update",
		"7-update":   "steps 1 to 7 may be wrong",
		"7-mean":     "differ in the mean gradient",
	} {
		t.Run(fault, func(t *testing.T) {
			said = nil
			noError(t, os.WriteFile(plan+"/"+fault, nil, 0o600))
			g := loadGang(t, p, 2, stored)
			g[0].onePass, g[1].onePass = true, true
			if err := errors.Join(g.trainTo(t, 8)...); err != nil {
				if say(err.Error()); training.IsJobError(err) {
					t.Fatalf("the job has failed: %v", err)
				}
				noError(t, errors.Join(g[0].LoadState(stored), g[1].LoadState(stored)))
				noError(t, errors.Join(g.trainTo(t, 8)...))
			}
			if all := strings.Join(said, "\n"); !strings.Contains(all, report) {
				t.Errorf("the workers report %q, want %q", all, report)
			}
			for _, tr := range g {
				if got := tr.finish(t).Digest(); got != want {
					t.Errorf("digest %s, want %s", got, want)
				}
			}
		})
	}
}

// TestTheHostFetchesASumThatHasStayed lets the GPU of a worker that is alone decline a mean.
func TestTheHostFetchesASumThatHasStayed(t *testing.T) {
	s, plan := newStrictStudio(t, false), t.TempDir()
	p := s.openOnGPU(t, onDevice(withAdamW(s.offloadedOptions(t, 9, fmt.Sprintf(`"plan":%q,`, plan)))))
	judge := newHostTrainer(t, p)
	stored, want := judge.storeAt(t, 0), judge.finish(t).Digest()
	noError(t, os.WriteFile(plan+"/3-memory", nil, 0o600)) // this step has carries
	tr := loadGang(t, p, 1, stored)[0]
	if got := tr.finish(t).Digest(); got != want || !tr.source.means.isOver.Load() {
		t.Errorf("digest %s after %d means on the GPU, want %s from the host", got, tr.source.means.results.Load(), want)
	}
}

// TestFlippedSignOnAGPU flips a bit that the hashes which members compare cannot see.
func TestFlippedSignOnAGPU(t *testing.T) {
	s := newStrictStudio(t, false)
	o := s.recipeOptions(readProgram(t, "base") + `
def model(config):
    return nn.Sequential(nn.Linear(4, 1024), nn.Linear(1024, 1))
plain = loss
def loss(model, batch, step):
    if step == 3:
        model[0].weight.data[0, 1].neg_()
    return plain(model, batch)
`)
	_, err := newTrainer(t, s.openOnGPU(t, o), 1).trainTo(t, 5)
	if changed, ok := errors.AsType[*engine.ChangedError](err); !ok || changed.Step != 3 {
		t.Errorf("%v, want a changed state at step 3", err)
	}
}

func TestSlowUpdatesAreLoggedOnce(t *testing.T) {
	for update, want := range map[time.Duration]int{9: 0, 40: 1} {
		var log strings.Builder
		s := &Source{program: &Program{options: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}}}
		for range 5 * slowUpdateLead {
			s.logSlowUpdates(100, update)
		}
		if got := strings.Count(log.String(), "during 40 % of a step; how.update: device"); got != want {
			t.Errorf("updates take %d %%: the log has %q, want %d warnings", update, &log, want)
		}
	}
}
