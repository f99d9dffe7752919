package open

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// WithToyModel returns an opener that needs no Python. Each job has one parameter, and a program
// has the given version of its examples.
func WithToyModel(o Opener, examples int) Opener {
	o.pinModel = func(_ context.Context, spec *job.Spec) (training.Trainable, error) {
		spec.What.DataDigest = fmt.Sprintf("%064x", 1)
		if spec.What.HasProgram() {
			spec.What.Program.Examples = 1000
			spec.What.Program.DataSample = fmt.Sprintf("64:%016x", examples)
		}
		return programModel{tensors: []training.Tensor{{Name: "w", Shape: []int{1}}}}, spec.Validate()
	}
	return o
}
