package open_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
)

// TestEveryReadOfAStart fails each request with which a job chooses its start, once or from then
// on. The choice must stay the same, unless an error or a note reports the failure.
func TestEveryReadOfAStart(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		w.trainLabels(runmodel.Command{Name: "a"}, 0)
		w.trainLabels(runmodel.Command{Name: "b"}, 1)
		w.trainLabels(runmodel.Command{Name: "c", StopAt: 4}, 2)
		for _, start := range []runmodel.Start{runmodel.Plain, runmodel.OwnStore, runmodel.OwnSource} {
			for examples := range 2 { // with changed examples, a resume must be refused
				w.sweepStart(runmodel.Command{Start: start}, runmodel.Inputs{Examples: examples})
			}
		}
	})
}

func (w *world) sweepStart(c runmodel.Command, in runmodel.Inputs) {
	choose := func() (choice, said string) {
		o, spec, request := w.describe(c, in)
		var warnings strings.Builder
		m, start, err := open.Starter{Opener: o}.OpenAtStart(w.t.Context(), &spec, request, &warnings)
		if err != nil {
			return "refused", err.Error()
		}
		return fmt.Sprint(start.URL, start.Origin.Run, spec.What.Start), fmt.Sprint(&warnings, m.Notes(), start.Notes, start.Warnings)
	}
	w.store.Inject(nil)
	expected, _ := choose()
	for n := range w.store.Ops() {
		for _, cause := range []error{checkpoints.ErrDenied, checkpoints.ErrUnavailable} {
			for _, lasts := range []bool{false, true} {
				var failed mem.Op
				w.store.Inject(func(op mem.Op) (f mem.Fault) {
					if op.N == n+1 || lasts && op.Kind == failed.Kind && op.Name == failed.Name {
						failed = op
						f.Err = cause
					}
					return f
				})
				got, said := choose()
				isReported := strings.Contains(said, failed.Name) && strings.Contains(said, cause.Error())
				if got != expected && !isReported {
					w.t.Errorf("%v, %+v: %v fails with %q (lasting: %v), and the start is %s instead of %s: %s", c, in, failed, cause, lasts, got, expected, said)
				}
			}
		}
	}
}
