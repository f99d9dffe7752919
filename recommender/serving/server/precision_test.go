package server

import (
	"errors"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

var errAttention = errors.New("attention misses its tolerance")

type faultyDevice struct{ device.Device }

func (faultyDevice) Name() string         { return "cuda:0" }
func (faultyDevice) BFloat16Fault() error { return errAttention }

func TestBFloat16Fault(t *testing.T) {
	var m Model
	s := newTestServer(t, func(o *Options) { o.Device, m = faultyDevice{o.Device}, *o.Model })
	m.Job.Precision = "bfloat16"
	if _, err := s.openRetriever(t.Context(), nil, &m); !errors.Is(err, errAttention) {
		t.Errorf("got %v, want the fault of the device", err)
	}
}
