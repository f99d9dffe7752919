package api

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/ringleader-dev/ringleader/job"
)

// BestName stands for the directory of a run's best checkpoint, as in RUN/step-best.
const BestName = "step-best"

// FindBest returns the directory of the best checkpoint. The job must name its metric.
func (j Job) FindBest() (string, error) {
	spec, err := job.FromCanonical(j.Spec)
	switch {
	case err != nil:
	case spec.GuessesBest():
		err = job.ErrNoMetric
	case j.Best == nil:
		err = errors.New("none has an evaluation")
	default:
		return j.Best.Directory, nil
	}
	return "", fmt.Errorf("find the best checkpoint of job %s: %w", j.ID, err)
}

var stepName = regexp.MustCompile(`^(.+)/step-(\d{1,18})/?$`)

// CutStep splits a name such as RUN/step-00000400, which lacks the hash of its checkpoint.
func CutStep(name string) (run string, step int64, found bool) {
	match := stepName.FindStringSubmatch(name)
	if match == nil {
		return name, 0, false
	}
	step, _ = strconv.ParseInt(match[2], 10, 64) // 18 digits fit
	return match[1], step, true
}
