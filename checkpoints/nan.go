package checkpoints

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// FindOptimizerNaN returns the name of the first tensor of the optimizer's state that has a NaN, or
// an empty text. Such a NaN may reach the weights only many steps later.
func (s *State) FindOptimizerNaN() string {
	if s.Own != nil {
		if i := slices.IndexFunc(s.Own.Optimizer, RawTensor.hasNaN); i >= 0 {
			return s.Own.Optimizer[i].Name
		}
		return ""
	}
	for _, t := range slices.Concat(s.Moment1, s.Moment2) {
		if slices.ContainsFunc(t.Data, func(x float32) bool { return math.IsNaN(float64(x)) }) {
			return "a moment of " + t.Name
		}
	}
	return ""
}

// hasNaN uses that, without its sign, a NaN has higher bits than an infinity.
func (t RawTensor) hasNaN() bool {
	order := binary.LittleEndian
	switch t.Type {
	case safetensors.F64:
		return hasElement(t.Data, 8, func(b []byte) bool { return order.Uint64(b)<<1 > 0x7FF<<53 })
	case safetensors.F32, safetensors.C64:
		return hasElement(t.Data, 4, func(b []byte) bool { return order.Uint32(b)<<1 > 0xFF<<24 })
	case safetensors.BF16:
		return hasElement(t.Data, 2, func(b []byte) bool { return order.Uint16(b)<<1 > 0xFF<<8 })
	case safetensors.F16:
		return hasElement(t.Data, 2, func(b []byte) bool { return order.Uint16(b)<<1 > 0x1F<<11 })
	case safetensors.F8E5M2:
		return hasElement(t.Data, 1, func(b []byte) bool { return b[0]<<1 > 0x1F<<3 })
	case safetensors.F8E4M3: // it has no infinity, and one NaN
		return hasElement(t.Data, 1, func(b []byte) bool { return b[0]<<1 == 0xFE })
	}
	return false
}

func hasElement(data []byte, size int, matches func([]byte) bool) bool {
	for ; len(data) >= size; data = data[size:] {
		if matches(data) {
			return true
		}
	}
	return false
}
