package recsource

import (
	"errors"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

var errAttention = errors.New("attention misses its tolerance")

type faultyDevice struct{ device.Device }

func (faultyDevice) Name() string         { return "cuda:0" }
func (faultyDevice) BFloat16Fault() error { return errAttention }

// TestBFloat16Fault: the worker refuses too, since a leader of version 0.7 ignores its limits. It
// does not blame the job.
func TestBFloat16Fault(t *testing.T) {
	o := Opener{Device: faultyDevice{}}
	_, err := o.Open(t.Context(), job.What{Precision: "bfloat16"}, training.Host{})
	if !errors.Is(err, errAttention) || errors.As(err, new(*training.JobError)) {
		t.Errorf("got %v, want the fault of the device", err)
	}
}
