package open

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// TestPassesSayWhatIsUntrained: "1 to 1" alone would read like a whole pass.
func TestPassesSayWhatIsUntrained(t *testing.T) {
	for _, c := range []struct {
		positions []checkpoints.Position
		want      string
	}{
		{[]checkpoints.Position{{Offset: 3}, {Offset: 4}}, "1 to 1; pass 1 has not ended"},
		{[]checkpoints.Position{{Pass: 2}, {Offset: 4}}, "1 to 3; pass 1 has not ended"},
		{[]checkpoints.Position{{Pass: 2}, {Pass: 1}}, "2 to 3"},
	} {
		if got, _, _ := strings.Cut(FormatPasses(ListPasses(c.positions)), ","); got != c.want {
			t.Errorf("%v: %q; want %q", c.positions, got, c.want)
		}
	}
}
