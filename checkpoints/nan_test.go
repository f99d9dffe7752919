package checkpoints

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// TestFindOptimizerNaN tries all numbers of 16 bits, also as the upper bits of wider ones.
func TestFindOptimizerNaN(t *testing.T) {
	order := binary.LittleEndian
	for bits := range 1 << 16 {
		half, single, double := uint16(bits), uint32(bits)<<16, uint64(bits)<<48
		for _, c := range []struct {
			kind  safetensors.DType
			data  []byte
			value float64
		}{
			{safetensors.F16, order.AppendUint16(nil, half), float64(safetensors.FromHalf(half))},
			{safetensors.F8E5M2, []byte{byte(half >> 8)}, float64(safetensors.FromHalf(half &^ 255))},
			{safetensors.BF16, order.AppendUint16(nil, half), float64(math.Float32frombits(single))},
			{safetensors.F32, order.AppendUint32(make([]byte, 4), single), float64(math.Float32frombits(single))},
			{safetensors.F64, order.AppendUint64(nil, double), math.Float64frombits(double)},
			{safetensors.I32, order.AppendUint32(nil, single), 0},
		} {
			st := State{Own: &OwnState{Optimizer: []RawTensor{{Name: "optimizer/x", Type: c.kind, Data: c.data}}}}
			if got := st.FindOptimizerNaN(); (got != "") != math.IsNaN(c.value) {
				t.Fatalf("%s %x, which is %g: %q", c.kind, c.data, c.value, got)
			}
		}
	}
	st := State{Moment2: []Tensor{{Name: "w", Data: []float32{1, float32(math.NaN())}}}}
	if st.FindOptimizerNaN() == "" {
		t.Error("a NaN in a moment is not found")
	}
}
