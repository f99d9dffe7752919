package jobinit

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
)

//go:embed cuda.yaml
var cudaJobText []byte

// fitJobToData gives the recommender's job file a data set, and at least one epoch. It writes
// steps, since a job with epochs would refuse --set what.steps.
func fitJobToData(text []byte, data string, users int) ([]byte, error) {
	spec, err := job.Parse(text, ".")
	if err != nil {
		return nil, err
	}
	steps := max(spec.What.Steps, dataset.CountEpochSteps(spec.What, users))
	for field, value := range map[string]string{"data": cli.FormatScalar(data), "steps": fmt.Sprint(steps)} {
		at := regexp.MustCompile(`(?m)^  ` + field + `: (.*?) #`).FindSubmatchIndex(text)
		text = slices.Concat(text[:at[2]], fmt.Appendf(nil, "%-*s", at[3]-at[2], value), text[at[3]:])
	}
	_, err = job.Parse(text, ".")
	return text, exitcode.With(exitcode.Input, err)
}
