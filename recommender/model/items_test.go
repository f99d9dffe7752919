package model

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/dataset"
)

// TestVectorsOfTheBatch checks that a gradient depends only on the vectors of the batch's items,
// and that its bits do not depend on whether the host can write to the device's memory directly.
func TestVectorsOfTheBatch(t *testing.T) {
	s := newSetup(t, tinyWhat(), tinyMeta())
	b := randomBatch(random(4), s.m, 3, 2)
	want, _ := s.gradient(t, b)

	vectors := s.itemVectors()
	vectors.Data = slices.Clone(vectors.Data)
	used := slices.Concat(b.Item, b.Negative, b.PosItem)
	others := 0
	for item := range vectors.Rows {
		if !slices.Contains(used, int32(item)) {
			vectors.Row(item)[0] = float32(math.NaN())
			others++
		}
	}
	if others == 0 {
		t.Fatal("the batch has all items of the catalogue")
	}
	for name, open := range map[string]func() (*Runner, error){
		"in the device's memory": func() (*Runner, error) { return s.m.NewRunner(s.dev, s.lane, vectors, s.logQ) },
		"through a copy": func() (*Runner, error) {
			return s.m.NewRunner(&countingDevice{Device: s.dev}, s.lane, vectors, s.logQ)
		},
	} {
		run, err := open()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(run.Close)
		s.run = run
		got, _ := s.gradient(t, b)
		mustEqual(t, "gradient with vectors written "+name, got, want)
	}
}

// TestDeviceMemoryOfLargeCatalogue checks that a runner needs the same device memory for a batch if
// the catalogue has many more items.
func TestDeviceMemoryOfLargeCatalogue(t *testing.T) {
	var b *dataset.Batch
	var used []int
	for _, times := range []int{1, 1000} {
		meta := tinyMeta()
		meta.Items *= times
		s := newSetup(t, tinyWhat(), meta)
		if b == nil {
			b = randomBatch(random(4), s.m, 3, 2)
		}
		counting := &countingDevice{Device: s.dev}
		run, err := s.m.NewRunner(counting, s.lane, s.itemVectors(), s.logQ)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(run.Close)
		s.run = run
		s.gradient(t, b)
		used = append(used, counting.bytes)
	}
	if used[0] != used[1] {
		t.Errorf("%d bytes, and with 1000 times as many items %d", used[0], used[1])
	}
}

// TestHalfPrecisionVectors checks that a gradient has the same bits if the vectors are stored in
// half precision.
func TestHalfPrecisionVectors(t *testing.T) {
	s := newSetup(t, tinyWhat(), tinyMeta())
	half := dataset.Vectors{Rows: s.m.sizes.items, Cols: s.m.sizes.vector}
	for i, x := range s.vectors {
		half.Half = append(half.Half, safetensors.ToHalf(x))
		s.vectors[i] = safetensors.FromHalf(half.Half[i])
	}
	b := randomBatch(random(4), s.m, 3, 2)
	want, _ := s.gradient(t, b)
	run, err := s.m.NewRunner(s.dev, s.lane, half, s.logQ)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(run.Close)
	s.run = run
	got, _ := s.gradient(t, b)
	mustEqual(t, "gradient with vectors in half precision", got, want)
}
