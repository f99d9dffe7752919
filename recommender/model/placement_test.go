package model

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// TestPlacements compares the embeddings of all placements with those of the device alone.
// `make test-cuda` runs the test with the CPU and an emulated GPU.
func TestPlacements(t *testing.T) {
	t.Run("frozen vectors", func(t *testing.T) { checkPlacements(t, tinyWhat()) })
	t.Run("item ids", func(t *testing.T) { checkPlacements(t, withItemIDs(tinyWhat())) })
}

func checkPlacements(t *testing.T, w job.What) {
	s := newSetup(t, w, tinyMeta())
	host, err := cpu.Open(cpu.Options{Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	b := randomBatch(random(8), s.m, 5, 1, 0, 6, 2)
	want := slices.Clone(s.users(t, b))
	var params []checkpoints.Tensor
	for _, p := range s.m.Tensors() {
		params = append(params, checkpoints.Tensor{Name: p.Name, Shape: p.Shape, Data: s.params[p.Offset : p.Offset+p.Len()]})
	}
	for _, p := range Placements {
		first, err := s.m.NewEmbedder(s.dev, params, s.run.vectors.Vectors)
		if err != nil {
			t.Fatal(err)
		}
		if err := first.placeInput(host, params, p); err != nil {
			t.Fatal(err)
		}
		second, err := first.openBeside()
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range []*Embedder{first, second} {
			got := make([]float32, len(want))
			for range 2 { // The second call uses the memory of the first one.
				if err := e.Users(b, got); err != nil {
					t.Fatal(err)
				}
			}
			for i := range want {
				if math.Abs(float64(got[i]-want[i])) > 1e-5 {
					t.Fatalf("%s: element %d is %g, want %g", p, i, got[i], want[i])
				}
			}
		}
		if err := second.Close(); err != nil {
			t.Error(err)
		}
		if err := first.Close(); err != nil {
			t.Error(err)
		}
	}
}
