package serving

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// appendInput appends the bytes of the model's input for the user of a batch.
func (x *export) appendInput(input []byte, b *dataset.Batch) []byte {
	little := binary.LittleEndian
	for i, item := range b.Item {
		input = little.AppendUint64(input, x.inputs[item])
		input = little.AppendUint64(input, uint64(b.TimeMS[i]))
		input = little.AppendUint32(input, uint32(b.Action[i]))
		if len(b.Surface) > 0 {
			input = little.AppendUint32(input, uint32(b.Surface[i]))
		}
		if len(b.Duration) > 0 {
			input = little.AppendUint32(input, math.Float32bits(b.Duration[i]))
		}
	}
	return input
}

// hashItems hashes what the model reads of every item: its content vector.
func (x *export) hashItems() []uint64 {
	v := x.Data.Vectors()
	hashes, scratch := make([]uint64, x.meta.Items), make([]float32, v.Cols)
	for i := range hashes {
		if x.OpenTowers != nil {
			hashes[i] = uint64(i) // a program reads numbers of items, not their content
		} else {
			hashes[i] = xxhash.Sum64(littleendian.Bytes(v.ReadRow(i, scratch)))
		}
	}
	return hashes
}

// toHalves rounds an embedding to half precision.
func toHalves(dst []uint16, src []float32) error {
	bad := slices.IndexFunc(src, func(x float32) bool { return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) })
	if bad >= 0 {
		return fmt.Errorf("element %d of the embedding is %g: want a finite number; check the parameters of the state",
			bad, src[bad])
	}
	for i, x := range src {
		dst[i] = safetensors.ToHalf(x)
	}
	return nil
}
