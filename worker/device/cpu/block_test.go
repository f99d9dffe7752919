package cpu

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// TestFromBlocksEverywhere tests all exponents, divisors on both sides of the range in which
// float32 is sufficient, and all instruction sets.
func TestFromBlocksEverywhere(t *testing.T) {
	checkFromBlocks(t, 16, device.Lane.FromBlocks16)
	checkFromBlocks(t, 32, device.Lane.FromBlocks32)
}

func checkFromBlocks[W interface {
	exact.Word
	device.Number
}](t *testing.T, bits int, from func(device.Lane, device.F32, device.Buf[W], device.I8, int, float64)) {
	const exponentCount = exact.MaxExponent - exact.MinExponent + 1
	const n = exponentCount*exact.BlockElements - 7
	rng := rand.New(rand.NewPCG(5, 6))
	words, exponents := make([]W, n), make([]int8, exact.Blocks(n))
	most := int64(1)<<(bits-1) - 1
	for i := range words {
		words[i] = W(rng.Uint32()) >> rng.IntN(bits)
	}
	for b := range exponents {
		exponents[b] = int8(exact.MinExponent + b%exponentCount)
		copy(words[b*exact.BlockElements:], []W{W(most), W(-most - 1), W(most - 1), 0, 1, -1})
	}
	d := openKernels(t, -1)
	defer d.Close()
	var lanes []device.Lane // by instruction set
	for d.isa = range d.isa + 1 {
		l, err := d.NewLane(nil)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		lanes = append(lanes, l)
	}
	room, acc, e := allocBuf[float32](t, d, n+1), allocBuf[W](t, d, n), allocBuf[int8](t, d, len(exponents))
	device.Upload(lanes[0], acc, words)
	device.Upload(lanes[0], e, exponents)
	want := make([]float32, n)
	for _, fraction := range []int{0, 7, bits - 1} {
		for _, divisor := range []float64{1, 2, 3, 64, 1531, 1 << 40, 0x1p-20} {
			exact.FromBlocks(want, words, exponents, fraction, divisor)
			hash := exact.HashFloats(want, 0)
			for shift := range 2 {
				x := room.Slice(shift, shift+n)
				for isa, l := range lanes {
					from(l, x, acc, e, fraction, divisor)
					if l.Hash(x, 0) == hash {
						continue
					}
					for i, got := range device.View(d, x) {
						if math.Float32bits(got) != math.Float32bits(want[i]) {
							t.Fatalf("instruction set %d: word %d of %d bits, exponent %d, fraction %d, divisor %g: %g, want %g", isa, words[i], bits, exponents[i/exact.BlockElements], fraction, divisor, got, want[i])
						}
					}
				}
			}
		}
	}
	for _, l := range lanes {
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
	}
}

func allocBuf[T device.Number](t *testing.T, d device.Device, n int) device.Buf[T] {
	b, err := device.Alloc[T](d, n)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
