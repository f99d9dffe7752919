//go:build cuda

package cuda

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device/devicetest"
)

// TestOrders checks that all operators compute the same bits in any order of blocks and threads. A
// missing barrier would change bits. Only the emulated device has a configurable order. On a GPU,
// the test checks that bits are reproducible.
func TestOrders(t *testing.T) {
	var want map[string][]uint64
	for _, order := range []string{"", "blocks=reversed", "threads=reversed", "blocks=reversed,threads=reversed"} {
		t.Run("order "+order, func(t *testing.T) {
			t.Setenv("RINGLEADER_EMULATION", order)
			d := openDevice(t)
			t.Cleanup(func() {
				if err := d.Close(); err != nil {
					t.Error(err)
				}
			})
			got := devicetest.Bits(t, d)
			if want == nil {
				want = got
			}
			for name, bits := range want {
				if !slices.Equal(got[name], bits) {
					t.Errorf("%s has other bits than in the order of numbers", name)
				}
			}
		})
	}
}
