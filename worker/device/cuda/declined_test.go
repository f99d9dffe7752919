//go:build cuda

package cuda

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// TestDeclinedProducts checks that every declined product is counted, and each job is warned once.
func TestDeclinedProducts(t *testing.T) {
	const jobs, repetitions, precisions = 2, 3, 2
	for setting, declines := range map[string]int{"products=declined": 1, "": 0} {
		t.Run(setting, func(t *testing.T) {
			d := openFaulty(t, setting)
			defer d.Close()
			for range jobs {
				var notes []string
				device.WatchAdvice(d, func(advice string) { notes = append(notes, advice) })
				productsOf(t, d, repetitions, nil)
				if len(notes) != declines {
					t.Errorf("notes %q, want %d", notes, declines)
				}
			}
			count, example := DeclinedProducts(d)
			if want := int64(declines * jobs * repetitions * precisions); count != want || strings.Contains(example, "Inner:100") != (want > 0) {
				t.Errorf("%d declined products such as %q, want %d", count, example, want)
			}
		})
	}
}
