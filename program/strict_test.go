package program

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/internal/testkit/strictdevice"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// strictStudio is a studio whose programs compute on the strict device.
type strictStudio struct {
	*studio
	device *strictdevice.Device
}

func newStrictStudio(t *testing.T, counts bool) strictStudio {
	t.Helper()
	slowtest.Mark(t)
	device := strictdevice.Open(t)
	if counts {
		device.BeginCounting()
	}
	o := optionsFor(device.Python, "")
	o.Device, o.Environment = "cuda", slices.Concat(device.Environment, os.Environ(), device.Environment)
	opener, err := startPython(&o)
	noError(t, err)
	t.Cleanup(func() { opener.End() })
	return strictStudio{&studio{device.Python, opener}, device}
}

func (s strictStudio) openOnGPU(t *testing.T, o Options) *Program {
	t.Helper()
	o.Device, o.What.Program.Corrections = "cuda", job.GPUDefault
	p, err := s.open(t, o)
	noError(t, err)
	return p
}

// withBuiltIn gives a job the worker's optimizer.
func withBuiltIn(o Options) Options {
	o.What.Optimizer = job.Optimizer{Name: job.SGD, LR: 1e-3, Schedule: "constant"}
	return o
}

// trainThrough trains to a step as a worker does: after an error of its own it tries again, and
// returns to a checkpoint if it has lost its state. It returns an error of the job.
func (tr *trainer) trainThrough(t *testing.T, end ringleader.Step, stored *checkpoints.State, then func() error) error {
	t.Helper()
	for range 10 {
		if tr.StateStep() == engine.NoState {
			noError(t, tr.LoadState(stored))
		}
		_, err := tr.trainTo(t, end)
		if err == nil && then != nil {
			err = then()
		}
		if err == nil || training.IsJobError(err) {
			return err
		}
	}
	t.Fatal("the job does not end")
	return nil
}

func (tr *trainer) storeAt(t *testing.T, step ringleader.Step) *checkpoints.State {
	t.Helper()
	_, err := tr.trainTo(t, step)
	noError(t, err)
	st, err := tr.Snapshot(nil)
	noError(t, err)
	return st
}

const smallEvaluation = `
def evaluate(model, config):
    return {"size": sum(p.abs().sum() for p in model.parameters()) * torch.ones(1)}
`

var breakEvery = flag.Int("break-every", 13, "break the strict device at every `n`th wait")

// TestBreakAtEachWait breaks the device at the waits of two steps, an evaluation and a dump. Each
// fault costs a new process, so only `make test-breaks` tries all waits.
func TestBreakAtEachWait(t *testing.T) {
	s := newStrictStudio(t, false)
	normed := readProgram(t, "base") + smallEvaluation + `
def model(config):
    return nn.Sequential(nn.Linear(4, 6), nn.BatchNorm1d(6), nn.Dropout(0.2), nn.Linear(6, 1))
`
	narrow := s.recipeOptions(normed)
	narrow.What.Reduction = "exact24"
	for name, o := range map[string]Options{
		"exact24":       narrow,
		"own optimizer": s.recipeOptions(normed),
		"built-in":      withBuiltIn(s.recipeOptions(normed)),
		"on the device": onDevice(withAdamW(s.recipeOptions(normed))),
		"joint loss":    s.jointOptions(t, smallEvaluation),
	} {
		t.Run(name, func(t *testing.T) {
			o.What.Shards, o.What.UsersPerShard = 2, 6
			tr := newTrainer(t, s.openOnGPU(t, o), 1)
			stored := tr.storeAt(t, 2)
			run := func() (result string) {
				noError(t, tr.trainThrough(t, 4, stored, func() error {
					evaluate, err := tr.BeginEvaluation(t.Context())
					if err != nil {
						return err
					}
					_, _ = evaluate(t.Context()) // a fault may cost the metric
					st, err := tr.Snapshot(nil)
					if err == nil {
						result = st.Digest().String()
					}
					return err
				}))
				return result
			}
			want := run()
			for waits := 0; ; waits += *breakEvery {
				noError(t, tr.LoadState(stored))
				tr.source.failures = nil
				s.device.PlanFault(t, waits, "fail")
				if got := run(); got != want {
					t.Errorf("broken at wait %d: digest %s, want %s", waits, got, want)
				}
				if s.device.CancelFault() {
					if t.Logf("at most %d waits", waits); waits <= max(10, *breakEvery) {
						t.Error("the device has broken too rarely")
					}
					return
				}
			}
		})
	}
}

// TestErrorsOnAGPU: an error ends the job only if it comes back, and then the state stays.
func TestErrorsOnAGPU(t *testing.T) {
	s := newStrictStudio(t, false)
	const faulty = `
import os, strictdevice
plain = loss
def once(act):
    if not os.path.exists(%[1]q):
        os.mkdir(%[1]q)
        act()
def raise_error():
    raise RuntimeError("cuDNN error: CUDNN_STATUS_EXECUTION_FAILED")
def loss(model, batch, step):
    if step == 3:
        %[2]s
    return {"loss": plain(model, batch), "more": batch.sum()}
`
	for _, builtIn := range []string{"", job.UpdateOnHost, job.UpdateOnDevice} {
		var want string
		for _, c := range []struct{ fault, ending string }{
			{"pass", ""},
			{"once(raise_error)", ""},
			{"once(lambda: strictdevice.fail('ECC error'))", ""},
			{"once(strictdevice.hang)", ""},
			{"raise_error()", "in raise_error: RuntimeError: cuDNN error"},
			{"strictdevice.fail('device-side assert'); batch.sum().item()", "in loss: AcceleratorError: device-side assert"},
			{"model[0].bias.register_hook(lambda _: strictdevice.fail('late'))", ", after loss: AcceleratorError: late"},
		} {
			t.Run(fmt.Sprint(c.fault, " built-in ", builtIn), func(t *testing.T) {
				o := s.recipeOptions(readProgram(t, "base") + fmt.Sprintf(faulty, t.TempDir()+"/once", c.fault))
				if o.What.Steps = 6; builtIn != "" {
					o = withBuiltIn(o)
					o.UpdateOnDevice = builtIn == job.UpdateOnDevice
				}
				p := s.openOnGPU(t, o)
				if strings.Contains(c.fault, "hang") {
					p.options.Hang = 50 * time.Millisecond
				}
				tr := newTrainer(t, p, 1)
				err := tr.trainThrough(t, 6, tr.storeAt(t, 1), nil)
				if c.ending != "" {
					if err == nil || !strings.Contains(err.Error(), c.ending) || tr.StateStep() != 3 {
						t.Fatalf("%v, with the state of step %d; want %q at step 3", err, tr.StateStep(), c.ending)
					}
					_, err = tr.Snapshot(nil)
					noError(t, err)
					return
				}
				noError(t, err)
				// Digests of states cover the program's text.
				got := fmt.Sprint(tr.evaluate(t))
				if want == "" {
					want = got
				} else if got != want {
					t.Errorf("distances %s, want %s", got, want)
				}
			})
		}
	}
}

// TestNaNOnAGPU: a NaN or an infinity ends the job only if it comes back, and then has its place.
func TestNaNOnAGPU(t *testing.T) {
	s := newStrictStudio(t, false)
	// The file "once" spoils one call, and "always" all calls at that step.
	const spoil = `
import os
def spoil(step, value="nan"):
    plan = os.listdir(%[1]q) if step == %[2]d else []
    if "once" in plan:
        os.remove(%[1]q + "/once")
    return float(value) if plan else 1.0
`
	inLoss := func(line string) string {
		return "plain = loss\ndef loss(model, batch, step):\n    total = call(plain, model, batch, step=step)\n    " + line + "\n    return total\n"
	}
	inGradient := inLoss("total.register_hook(lambda g: g * spoil(step))")
	inStatistic := inLoss("model[1].running_var.data[0] *= spoil(step, 'inf')") +
		"def model(config):\n    return nn.Sequential(nn.Linear(4, 1), nn.BatchNorm1d(1))\n"
	const inUpdate = "def update(model, parts, step):\n    parts[0].step()\n    model[0].bias.data *= spoil(step)\n"
	const inJointLoss = "plain = joint_loss\ndef joint_loss(model, e, step):\n    return plain(model, e)['loss'] * spoil(step)\n"
	const named = "NaN in the gradient of shard 0, first in tensor 0.weight"
	for _, c := range []struct {
		name, program, code string
		step                int
		ending              string
	}{
		{"loss", "base", inLoss("total = total + spoil(step)"), 2, "NaN in the loss of shard 0"},
		{"gradient", "base", inGradient, 2, named},
		{"built-in", "base", inGradient, 2, named},
		{"on the device", "base", inGradient, 2, named},
		{"exact64", "base", inGradient, 2, named},
		{"checked step", "base", inGradient, 3, named},
		{"infinity", "base", inLoss("total = total + model[0].bias.sum() * spoil(step, 'inf')"), 2, "of shard 0"},
		{"statistic", "base", inStatistic, 2, "<nil>"}, // as in a plain loop
		{"built-in statistic", "base", inStatistic, 2, "1.running_var has the element +Inf"},
		{"update", "base", inUpdate, 2, "update writes NaN or infinity to 0.bias"},
		{"rows", "tables", inGradient, 2, "NaN or infinity in the gradient of users.weight"},
		{"encode", "joint", afterEncode("e['pair'].user.mul_(spoil(step))"), 2, "is not finite in row 0 of shard 0"},
		{"joint loss", "joint", inJointLoss, 2, "joint_loss returned nan"},
	} {
		t.Run(c.name, func(t *testing.T) {
			plan := t.TempDir()
			o := s.recipeOptions(readProgram(t, "base", c.program) + fmt.Sprintf(spoil, plan, c.step) + c.code)
			o.What.Steps, o.What.Program.Sparse = 4, c.program != "base"
			switch c.name {
			case "built-in", "built-in statistic":
				o = withBuiltIn(o)
			case "on the device":
				o = onDevice(withBuiltIn(o))
			case "exact64":
				o.What.Reduction = c.name
			}
			tr := newTrainer(t, s.openOnGPU(t, o), 1)
			stored := tr.storeAt(t, 1)
			want := tr.finish(t).Digest()
			trainWith := func(file string) error {
				noError(t, tr.LoadState(stored))
				tr.source.failures = nil
				noError(t, os.WriteFile(plan+"/"+file, nil, 0o600))
				return tr.trainThrough(t, 4, stored, nil)
			}
			noError(t, trainWith("once"))
			if got := tr.finish(t).Digest(); got != want {
				t.Errorf("digest %s, want %s", got, want)
			}
			if err := trainWith("always"); !strings.Contains(fmt.Sprint(err), c.ending) {
				t.Errorf("%v, want %q", err, c.ending)
			}
		})
	}
}

// TestEvaluationCostsNoState checks that a faulty evaluate on a GPU does not change the training.
func TestEvaluationCostsNoState(t *testing.T) {
	s := newStrictStudio(t, false)
	for body, want := range map[string]string{
		"model[0].weight.zero_()":                             "score 1",
		"model[0].weight.zero_(); raise ValueError('bad')":    "ValueError: bad",
		"strictdevice.fail('device-side assert')":             "device-side assert",
		"strictdevice.hang()":                                 "raise how.deadlines.evaluate",
		"os.abort()":                                          "signal 6",
		"list(torch.utils.data.DataLoader(X, num_workers=2))": "score 1",
	} {
		o := s.recipeOptions(readProgram(t, "base") + "import os, strictdevice\ndef evaluate(model, config):\n    " + body + "\n    return {'score': 1}\n")
		if o.What.Steps = 4; strings.Contains(body, "hang") {
			o.Evaluate = time.Second
		}
		tr := newTrainer(t, s.openOnGPU(t, o), 1)
		_, err := tr.trainTo(t, 2)
		noError(t, err)
		other := tr.join(t, 1)
		evaluate, err := tr.BeginEvaluation(t.Context())
		noError(t, err)
		if e, err := evaluate(t.Context()); !strings.Contains(fmt.Sprint(e.Text, err), want) {
			t.Errorf("%s: %q and %v, want %q", body, e.Text, err, want)
		}
		if got, want := tr.finish(t).Digest(), other.finish(t).Digest(); got != want {
			t.Errorf("%s: digest %s, want %s", body, got, want)
		}
	}
}

// TestValidationOnAGPU: a worker repeats a validation that a GPU may have spoiled.
func TestValidationOnAGPU(t *testing.T) {
	s := newStrictStudio(t, false)
	for _, builtIn := range []bool{false, true} {
		for _, fault := range []string{"os.abort()", "raise RuntimeError('cuDNN error')", "return {'score': torch.nan}"} {
			o := s.recipeOptions(readProgram(t, "base") + fmt.Sprintf(`import os
def evaluate(model, config):
    if not os.path.exists(%[1]q):
        os.mkdir(%[1]q)
        %[2]s
    return {"score": 1}
`, t.TempDir()+"/once", fault))
			if builtIn {
				o = withBuiltIn(o)
			}
			tr := newTrainer(t, s.openOnGPU(t, o), 1)
			_, err := tr.trainTo(t, 1)
			noError(t, err)
			ctx := training.WithValidation(t.Context(), true)
			evaluate, err := tr.BeginEvaluation(ctx)
			noError(t, err)
			if e, err := evaluate(ctx); err != nil || e.Numbers["score"] != 1 {
				t.Errorf("%s, built-in %v: %v and %v, want the score 1", fault, builtIn, e.Numbers, err)
			}
		}
	}
}

// TestWorkOfAStep holds what an ordinary step with one shard asks of a GPU.
func TestWorkOfAStep(t *testing.T) {
	s := newStrictStudio(t, true)
	for i, c := range []struct {
		model    string
		builtIn  bool
		waits    int64
		minEarly float64 // of the bytes that go down, during the backward pass
		stays    bool    // the sum, on the GPU
	}{
		{"resnet50", false, 28, 0.75, false},
		{"layers", true, 8, 0, false},
		{"gpt", false, 16, 0.75, false},
		{"gpt", false, 10, 0, true},
		{"tables", false, 13 + 26, 0, false}, // PyTorch's coalesce waits for each
	} {
		o := s.recipeOptions(readProgram(t, "counts"))
		w := &o.What
		w.Shards, w.Program.Sparse = 1, c.model == "tables"
		w.Program.Config = job.Values(fmt.Sprintf(`{"model":%q,"run":%d}`, c.model, i))
		if c.builtIn {
			o = withBuiltIn(o)
		}
		t.Run(fmt.Sprint(c.model, " built-in ", c.builtIn, " stays ", c.stays), func(t *testing.T) {
			tr := newTrainer(t, s.openOnGPU(t, o), 1)
			tr.source.means.isOver.Store(c.minEarly > 0) // so the sum leaves the GPU, as in a gang
			_, err := tr.trainTo(t, 4)
			noError(t, err)
			work := s.device.CountWork(t, fmt.Sprintf("run %d", i))
			ours, early := work.Ringleader, work.Ringleader["early"]
			t.Logf("the program: %v; Ringleader: %v", work.Program, ours)
			for _, function := range slices.Sorted(maps.Keys(work.ByFunction)) {
				t.Log(function, work.ByFunction[function])
			}
			if most := 150 + work.Program["launches"]/10; ours["launches"] == 0 || ours["launches"] > most {
				t.Errorf("Ringleader adds %d launches, want 1 to %d", ours["launches"], most)
			}
			if ours["waits"] > c.waits {
				t.Errorf("Ringleader waits %d times, want at most %d", ours["waits"], c.waits)
			}
			if share := float64(early) / float64(ours["down"]); share < c.minEarly {
				t.Errorf("%.2f of the bytes leave during the backward pass, want %.2f", share, c.minEarly)
			}
			if share := float64(ours["down"]+ours["up"]) / float64(4*tr.Size()); c.stays && share > .01 {
				t.Errorf("copies to and from the host have %.3f of the gradient's size, want at most 0.01", share)
			}
		})
	}
}

// TestErrorInAVerifiedShard replaces the process after it has got the rows of the tables.
func TestErrorInAVerifiedShard(t *testing.T) {
	s, plan := newStrictStudio(t, false), t.TempDir()+"/fail"
	o := s.recipeOptions(readProgram(t, "base", "tables") + fmt.Sprintf(`
import os
plain = loss
def loss(model, batch, step):
    if os.path.exists(%[1]q):
        os.remove(%[1]q)
        raise RuntimeError("cuDNN error")
    return call(plain, model, batch, step=step)
`, plan))
	o.What.Steps, o.What.Program.Sparse = 4, true
	tr := newTrainer(t, s.openOnGPU(t, o), 1)
	stored, want := tr.storeAt(t, 1), tr.finish(t).Digest()
	noError(t, tr.LoadState(stored))
	work := engine.Work{Shards: []ringleader.Shard{0, 1, 2}, KeepHashes: true}
	work.Agree = func(ctx context.Context, _ *exact.Trailer) error {
		noError(t, os.WriteFile(plan, nil, 0o600))
		_, err := tr.RecomputeShards(ctx, work.Shards)
		return err
	}
	_, err := tr.Step(t.Context(), tr.group, work)
	noError(t, err)
	if got := tr.finish(t).Digest(); got != want {
		t.Errorf("digest %s, want %s", got, want)
	}
}
