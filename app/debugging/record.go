package debugging

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/divergence"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// record is what a run has stored about its steps. A replay must agree with it.
type record struct {
	losses, norms curves.Series
	completed     ringleader.Step // the last step that the run is known to have completed
	failedStep    ringleader.Step // 0: the run has not ended with an error in a step
	failure       string          // that error
}

func refuse(format string, args ...any) error {
	return exitcode.With(exitcode.Input, fmt.Errorf(format, args...))
}

// readRecord reads the curves of a run, and its log unless the question has the job's error.
func (s *Session) readRecord(ctx context.Context, q Question) (*record, error) {
	run := q.Run
	all, err := curves.ReadRun(ctx, run.Store, run.Number)
	if errors.Is(err, checkpoints.ErrCorrupt) {
		s.note(fmt.Sprintf("a part of the curves is missing: %v", err))
	} else if err != nil {
		return nil, open.WithStoreCode(err)
	}
	r := &record{}
	for _, series := range all {
		switch series.Name {
		case curves.Loss:
			r.losses = series
		case curves.GradientNorm:
			r.norms = series
		}
		if n := len(series.Steps); n > 0 {
			r.completed = max(r.completed, series.Steps[n-1])
		}
	}
	if len(run.Checkpoints) > 0 {
		r.completed = max(r.completed, run.Checkpoints[0].Step)
	}
	r.failure = divergence.TrimWorker(q.Failure)
	if divergence.FindStep(r.failure) == 0 && !run.IsComplete {
		reader := runlog.Reader{Run: run.Number}
		lines, err := reader.ReadNew(ctx, run.Store)
		if err != nil {
			s.note(fmt.Sprintf("the run's log cannot be read, so it is unknown whether a step has failed: %v", err))
		}
		for _, line := range lines {
			text, _ := line.Fields["error"].(string)
			// A later attempt may have passed the step.
			if line.Message == "job failed" && divergence.FindStep(text) > r.completed {
				r.failure = text
			}
		}
	}
	r.failedStep = divergence.FindStep(r.failure)
	return r, nil
}

// findValue returns the point of a curve at a step, or nil.
func findValue(curve curves.Series, step ringleader.Step) *Number {
	i, found := slices.BinarySearch(curve.Steps, step)
	if !found {
		return nil
	}
	return new(Number(curve.Values[i]))
}

// chooseStep returns the step to explain, and Explanation.Chosen. asked is 0 without --step.
func (r *record) chooseStep(asked ringleader.Step) (step ringleader.Step, chosen string, _ error) {
	last := max(r.completed, r.failedStep)
	switch {
	case last == 0:
		return 0, "", refuse("the run has recorded no step")
	case asked > last:
		return 0, "", refuse("--step %d is beyond the run, whose last step is %d; allowed: 1..%d", asked, last, last)
	case asked > 0:
		return asked, chosenByFlag, nil
	case divergence.IsDivergence(r.failure):
		return r.failedStep, chosenAsDivergence, nil
	}
	step = findLargestSpike(r.losses, 0)
	if step == 0 {
		return 0, "", refuse("the run has not diverged, and its recorded loss has no spike; want --step, from 1 to %d", last)
	}
	return step, chosenAsSpike, nil
}

// outcome is the result of a replayed step.
type outcome struct {
	loss, norm *Number // nil after a failure; a step with the count 0 has no loss either
	failure    string
}

// findDifference says how a replayed step contradicts the record, or returns "".
func (r *record) findDifference(step ringleader.Step, got outcome) string {
	switch {
	case step == r.failedStep && got.failure == "":
		return fmt.Sprintf("the step succeeds, and the run has failed in it (%s)", r.failure)
	case step == r.failedStep:
		return ""
	case got.failure != "":
		return fmt.Sprintf("the run has completed the step, and the replay fails (%s)", got.failure)
	}
	// Curves store float32.
	differ := func(a, b *Number) bool { return a != nil && b != nil && float32(*a) != float32(*b) }
	if want := findValue(r.losses, step); differ(got.loss, want) {
		return fmt.Sprintf("its loss is %v, and the run recorded %v", float32(*got.loss), float32(*want))
	}
	if want := findValue(r.norms, step); differ(got.norm, want) {
		return fmt.Sprintf("its gradient norm is %v, and the run recorded %v", float32(*got.norm), float32(*want))
	}
	return ""
}
