// Package divergence reads the error of a job that has failed in a step. Coordinators and logs keep
// only the text of that error.
package divergence

import (
	"fmt"
	"regexp"
	"strconv"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

var (
	workerName = regexp.MustCompile(`^worker \S+: `)
	failedStep = regexp.MustCompile(`^step (\d+)[:,]`)
	notFinite  = regexp.MustCompile(`\b(NaN|infinity|returned (nan|-?inf))\b`)
)

// TrimWorker removes the name of the reporting worker, which coordinators put before its error.
func TrimWorker(failure string) string { return workerName.ReplaceAllString(failure, "") }

// FindStep returns the step in which a job has failed with this error, or 0.
func FindStep(failure string) ringleader.Step {
	match := failedStep.FindStringSubmatch(TrimWorker(failure))
	if match == nil {
		return 0
	}
	step, _ := strconv.ParseInt(match[1], 10, 64) // the pattern admits only digits
	return ringleader.Step(step)
}

// IsDivergence reports whether an error is about NaN or infinity in a step.
func IsDivergence(failure string) bool {
	return FindStep(failure) > 0 && notFinite.MatchString(failure)
}

// AddAdvice appends the next command to a job's error. spec is the job in canonical form, and run
// is its name on a command line.
func AddAdvice(failure string, spec []byte, run string) string {
	run = printable.Command([]string{run})
	s, err := job.FromCanonical(spec)
	if err != nil || !s.What.HasProgram() || !IsDivergence(failure) {
		return fmt.Sprintf("%s; `ringleader job logs %s` shows the workers' logs", failure, run)
	}
	return fmt.Sprintf("%s; `ringleader runs explain %s --allow-programs` replays the step", failure, run)
}
