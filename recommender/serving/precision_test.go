package serving

import (
	"errors"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/worker/device"
)

var errAttention = errors.New("attention misses its tolerance")

type faultyDevice struct{ device.Device }

func (faultyDevice) Name() string         { return "cuda:0" }
func (faultyDevice) BFloat16Fault() error { return errAttention }

func TestBFloat16Fault(t *testing.T) {
	o := newUntrainedOptions(t, newSmallDataset(t), mem.New())
	o.Device = faultyDevice{o.Device}
	mustRun(t, o)
	o.Job.Precision = "bfloat16"
	if _, err := Run(t.Context(), o); !errors.Is(err, errAttention) {
		t.Errorf("got %v, want the fault of the device", err)
	}
}
