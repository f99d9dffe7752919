package checkpoints_test

import (
	"runtime"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

// TestVerifyNeedsNoMemory verifies a state of 48 MB, whose tensors end in the middle of a chunk.
func TestVerifyNeedsNoMemory(t *testing.T) {
	st := &checkpoints.State{Step: 7}
	for k, list := range []*[]checkpoints.Tensor{&st.Params, &st.Moment1, &st.Moment2} {
		for _, name := range []string{"a", "a.exp_avg"} {
			x := checkpoints.Tensor{Name: name, Shape: []int{2_000_003}, Data: make([]float32, 2_000_003)}
			for i := range x.Data {
				x.Data[i] = float32(i + k + len(name))
			}
			*list = append(*list, x)
		}
	}
	store := mem.New()
	dir, err := save(t, store, "", st, 20<<20)
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	problems := checkpoints.Verify(t.Context(), store, dir)
	runtime.ReadMemStats(&after)
	if len(problems) > 0 {
		t.Fatalf("problems %v", problems)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > 4<<20 {
		t.Errorf("%d bytes were allocated, want at most 4 MiB", used)
	}
}
