package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// ValidationCycle describes a trainer's validations that come at uneven distances. Lightning counts
// its interval from the start of each epoch, so an interval that does not divide the epoch has no
// period that what.validate.every could name. See job.ValidationSteps.
type ValidationCycle struct {
	Length ringleader.Step   `json:"length"` // after which the pattern repeats
	Steps  []ringleader.Step `json:"steps"`  // the validated steps modulo Length, sorted
}

// countValidationSteps returns the number of steps after which the job's validations repeat.
func (p *Program) countValidationSteps() ringleader.Step {
	if len(p.Validations.Steps) > 0 {
		return p.Validations.Length
	}
	if every := p.options.What.Validation.Every; every != job.EachEpoch {
		return ringleader.Step(every)
	}
	return ringleader.Step(p.sampler.stepsOfEpoch())
}

// findFirstValidation returns the step from which countValidationSteps counts.
func (p *Program) findFirstValidation() ringleader.Step {
	if p.options.What.Validation.Every != job.EachEpoch || len(p.Validations.Steps) > 0 {
		return 0
	}
	return ringleader.Step(p.FirstEpoch.Step)
}

// evaluationAttempts decides whether evaluate is called again for the same state.
type evaluationAttempts struct {
	program   *Program
	failures  int
	began     time.Time // of the last attempt
	awaySince time.Time // zero: the data has not been away
}

func (p *Program) beginAttempts() *evaluationAttempts {
	return &evaluationAttempts{program: p, began: time.Now()}
}

// needAnother tells whether an attempt has failed in a way that need not come again: through an
// outage of a server, through a GPU, or because the process of a validation was killed. After an
// outage it pauses first.
func (a *evaluationAttempts) needAnother(ctx context.Context, numbers []Number, err error) bool {
	defer func() { a.began = time.Now() }()
	p := a.program
	if errors.As(err, new(awayError)) {
		return a.waitForData(ctx, err)
	}
	_, isValidation := training.ValidationOf(ctx)
	failed, _ := errors.AsType[*Error](err)
	switch a.failures++; {
	case ctx.Err() != nil || a.failures >= maxAttempts:
		return false
	case err != nil && p.options.evaluationLimits().Timeout.IsExceededBy(time.Since(a.began)):
		return false // another process would take as long
	case err != nil:
		return a.failures == 1 && isRetryable(err) || isValidation && (failed == nil || failed.Local)
	}
	_, refused := p.checkValidation(numbers)
	return a.failures == 1 && isValidation && refused != nil && !p.options.isOnHost()
}

// waitForData pauses for longer, the longer an outage lasts. It returns false at the deadline.
func (a *evaluationAttempts) waitForData(ctx context.Context, outage error) bool {
	patience := a.program.options.evaluationPatience()
	if a.awaySince.IsZero() {
		a.awaySince = a.began
		a.program.note(fmt.Sprintf("evaluate cannot reach a server, and is tried again for up to %v (how.deadlines.evaluate): %v", patience, outage))
	}
	away := time.Since(a.awaySince)
	if away >= patience {
		return false
	}
	select {
	case <-time.After(min(max(away/4, 200*time.Millisecond), 30*time.Second, patience-away)):
		return true
	case <-ctx.Done():
		return false
	}
}

// checkValidation returns the numbers of a validation by name. Those by which the job decides must
// be finite.
func (p *Program) checkValidation(numbers []Number) (map[string]float64, error) {
	values, names := map[string]float64{}, []string{}
	for _, n := range numbers {
		values[n.Name], names = n.Value, append(names, n.Name)
	}
	refuse := func(format string, args ...any) error {
		return &Error{Text: p.options.redactor.Hide(filepath.Base(p.options.What.Program.File) + ": " + fmt.Sprintf(format, args...))}
	}
	if len(names) == 0 {
		return nil, refuse("evaluate returns no number; want at least one, because the job has what.validate")
	}
	best := p.options.Checkpoint.Best
	for _, name := range append([]string{cmp.Or(best.Min, best.Max, names[0])}, p.Monitors...) {
		if value, found := values[name]; !found {
			return nil, refuse("evaluate returns %s; want %s, by which the job decides", strings.Join(names[:min(len(names), 8)], ", "), name)
		} else if !isFinite(value) {
			return nil, refuse("evaluate returns %v as %s; want a finite number, because the job decides by it", value, name)
		}
	}
	return values, nil
}

// packMetrics returns the bits of numbers, because JSON has no NaN. All NaNs get the same.
func packMetrics(numbers map[string]float64) map[string]uint64 {
	if numbers == nil {
		return nil
	}
	packed := map[string]uint64{}
	for name, value := range numbers {
		if math.IsNaN(value) {
			value = math.NaN()
		}
		packed[name] = math.Float64bits(value)
	}
	return packed
}
