package program

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
)

// TestGlobalsOfInit: gradient has no config, so init may leave values for it in global variables.
func TestGlobalsOfInit(t *testing.T) {
	const source = `
import types
import numpy as np
number, table, box, call = 1, {"n": 1}, types.SimpleNamespace(n=1), lambda: 1
generator = np.random.default_rng(0)

def dataset(config):
    return [0]

def init(config):
    global number, call
    CHANGE
    return {"w": np.float32([generator.normal()])}

def gradient(params, batch):
    return number * table["n"] * box.n * call(), params

def evaluate(params, config):
    return gradient(params, None)[0]
`
	for change, want := range map[string]float64{
		"number = 7": 7, "table['n'] = 7": 7, "box.n = 7": 7, "call = lambda: 7": 7, "pass": 1,
	} {
		t.Run(change, func(t *testing.T) {
			t.Parallel()
			p := open(t, optionsFor(pythontest.NumPy(t), strings.Replace(source, "CHANGE", change, 1)))
			l, _, _ := openLane(t, p)
			got, err := l.Gradient(t.Context(), 0, 0, []int{0}, nil)
			if loss := math.Float64frombits(got.Loss); err != nil || loss != want {
				t.Errorf("loss %g, %v; want %g", loss, err, want)
			}
			numbers, err := p.Evaluate(t.Context(), []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{0}}})
			if err != nil || numbers[0].Value != want {
				t.Errorf("evaluate returned %v, %v; want %g", numbers, err, want)
			}
		})
	}
}

// TestRandomInInit: the module random gives each worker the same first parameters.
func TestRandomInInit(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), "import random"+replaced(t, "[0.5]", "[random.random()]"))
	if a, b := open(t, o), open(t, o); a.Fingerprint != b.Fingerprint {
		t.Errorf("first parameters %x and %x", a.first, b.first)
	}
}

// TestFirstParametersAgain: they are released after step 0, and a job can still go back to it.
func TestFirstParametersAgain(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), regression)
	o.What.Reduction, o.What.Optimizer = "exact32", job.Optimizer{Name: job.SGD, LR: 0.01, Schedule: "constant"}
	p := open(t, o)
	tr := newTrainer(t, p, 1)
	want := tr.finish(t).Digest()
	if p.first != nil {
		t.Error("the first parameters are still there")
	}
	tr.DropState()
	if got := tr.finish(t).Digest(); got != want {
		t.Errorf("digest %s in the second run, %s in the first", got, want)
	}
}

// TestReloadCanBeCancelled also checks that the program still trains afterwards.
func TestReloadCanBeCancelled(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), regression)
	o.What.Reduction, o.What.Optimizer = "exact32", job.Optimizer{Name: job.SGD, LR: 0.01, Schedule: "constant"}
	p := open(t, o)
	tr := newTrainer(t, p, 1)
	want, prepare := tr.finish(t).Digest(), tr.source.Model().PrepareInit
	tr.DropState()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := prepare(cancelled); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
	noError(t, prepare(t.Context()))
	if p.first == nil {
		t.Error("the initial weights were not loaded")
	}
	if got := tr.finish(t).Digest(); got != want {
		t.Errorf("digest %s in the second run, %s in the first", got, want)
	}
}
