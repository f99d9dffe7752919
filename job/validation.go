package job

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Validation says when the training waits for a program's evaluate, so that it may depend on the
// numbers.
type Validation struct {
	Every Period `yaml:"every" json:"every"` // 0 = never
}

// Period is a number of steps, or EachEpoch.
type Period int64

// EachEpoch is the Period that is written as "epoch".
const EachEpoch Period = -1

// MarshalJSON writes a number, or "epoch".
func (p Period) MarshalJSON() ([]byte, error) {
	if p == EachEpoch {
		return []byte(`"epoch"`), nil
	}
	return json.Marshal(int64(p))
}

// UnmarshalJSON reads what MarshalJSON writes.
func (p *Period) UnmarshalJSON(text []byte) error {
	if word, err := strconv.Unquote(string(text)); err == nil {
		return p.parse(word)
	}
	return p.parse(string(text))
}

func (p *Period) parse(text string) error {
	if text == "epoch" {
		*p = EachEpoch
		return nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return fmt.Errorf("period %q: want a number of steps, or epoch", check.ClipText(text))
	}
	*p = Period(n)
	return nil
}

// Stop ends a job when a number of its validations no longer improves. Min or Max names the number.
type Stop struct {
	Min      string `yaml:"min" json:"min,omitzero"`  // the lowest value is best
	Max      string `yaml:"max" json:"max,omitzero"`  // the highest value is best
	Patience int64  `yaml:"patience" json:"patience"` // validations in a row without a new best
}

// Validates tells whether the job has validations.
func (w *What) Validates() bool { return w.Validation.Every != 0 }

// Stops tells whether the job may stop early.
func (w *What) Stops() bool { return w.Stop != Stop{} }

// Metric returns the number of a program's evaluate that the job names as its measure, if any.
func (s *Spec) Metric() Best {
	return cmp.Or(s.How.Checkpoint.Best, Best{s.What.Stop.Min, s.What.Stop.Max})
}

// ErrNoMetric refuses to guess which checkpoint of a job without a Metric is best.
var ErrNoMetric = errors.New("the job has neither how.checkpoint.best nor what.stop; want the directory of a step")

// GuessesBest tells whether nothing says if the job's metric is best when it is low or high.
func (s *Spec) GuessesBest() bool { return s.What.HasProgram() && s.Metric() == Best{} }

// CountBest returns how many of the best checkpoints the job keeps.
func (s *Spec) CountBest() int {
	if s.What.Stops() {
		return max(1, s.How.Checkpoint.KeepBest)
	}
	return s.How.Checkpoint.KeepBest
}

func (c *checker) checkValidation(s *Spec) {
	w := &s.What
	switch every := w.Validation.Every; {
	case every == 0:
	case !w.HasProgram():
		c.AddError("what.validate.every", "is given without what.program; want how.evaluate.every")
	case every == EachEpoch && w.Program.Stream:
		c.AddError("what.validate.every", "is epoch with what.program.stream, whose epochs have no known length; want a number of steps")
	case every != EachEpoch:
		c.CheckInt("what.validate.every", int64(every), 0, maxSteps)
	}
	if w.Validates() && w.Mixed == "allow" {
		c.AddError("what.validate.every", "is given with what.mixed: allow; want one of them, because all workers must get the same numbers")
	}
	if !w.Stops() {
		return
	}
	switch stop := w.Stop; {
	case !w.Validates():
		c.AddError("what.stop", "is given without what.validate.every; want both")
	case (stop.Min == "") == (stop.Max == ""):
		c.AddError("what.stop", "has min %q and max %q; want one of them", check.ClipText(stop.Min), check.ClipText(stop.Max))
	case len(stop.Min+stop.Max) > 256 || !check.IsPrintable(stop.Min+stop.Max):
		c.AddError("what.stop", "names %q; want the name of a number that evaluate returns", check.ClipText(stop.Min+stop.Max))
	case s.Metric() != Best{stop.Min, stop.Max}:
		c.AddError("how.checkpoint.best", "differs from what.stop; want the same number, or no value")
	}
	c.CheckInt("what.stop.patience", w.Stop.Patience, 1, maxSteps)
}
