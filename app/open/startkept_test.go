package open

import (
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// TestOriginOfALargeStoreOpens starts a run beside many checkpoints that record no origin.
func TestOriginOfALargeStoreOpens(t *testing.T) {
	const highest = 1_000_000_000_000
	var s situation
	for i := range ringleader.Step(10 * maxKept) {
		s.stored = append(s.stored, storedCheckpoint{step: highest - i})
	}
	origin := checkpoints.Origin{Run: 2}
	origin.Kept = s.listKept(origin, false)
	text, err := origin.Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := checkpoints.DecodeOrigin(text)
	if err != nil || len(got.Kept) != maxKept || got.Kept[maxKept-1] != highest {
		t.Errorf("%d bytes, %v; want the highest %d steps", len(text), err, maxKept)
	}
}
