package runs

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// TestOtherLedger: a checkpoint does not know the job from which it was forked.
func TestOtherLedger(t *testing.T) {
	_, err := compareLedger(&open.Checkpoint{State: &checkpoints.State{}}, 1, nil)
	if err == nil || !strings.Contains(err.Error(), "after a --fork") {
		t.Errorf("got %v; want an error that names --fork", err)
	}
}
