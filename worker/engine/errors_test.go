package engine

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// TestAdviseOnMemory: an out-of-memory error names the settings to lower; other errors stay as they
// are.
func TestAdviseOnMemory(t *testing.T) {
	full := fmt.Errorf("shard 1: %w", &device.OutOfMemory{Device: "cuda:0", Asked: 3 << 20, Free: 1 << 20, Total: 4 << 20})
	want := "shard 1: allocate on cuda:0: asked for 3.0 MiB, free are 1.0 of 4.0 MiB; lower what.users_per_shard, or --lanes of the worker"
	if got := adviseOnMemory(full, "what.users_per_shard"); got.Error() != want || !errors.As(got, new(*device.OutOfMemory)) {
		t.Errorf("got  %v\nwant %s", got, want)
	}
	other := errors.New("device is broken")
	if got := adviseOnMemory(other, "what.users_per_shard"); got != other {
		t.Errorf("%v became %v", other, got)
	}
}
