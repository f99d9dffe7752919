package grpclink

import (
	"testing"
	"time"
)

func TestBacklogs(t *testing.T) {
	const window = 1 << 20
	idle := sendQueue{window: window}
	waiting := sendQueue{unsent: window, inFlight: window / 8, window: window}
	for _, c := range []struct {
		name        string
		usual, then sendQueue
		frames      int
		isSlow      bool
	}{
		{"a slow network", idle, waiting, fewestBacklogs, true},
		{"a slow start", idle, waiting, fewestBacklogs - 1, false},
		{"a network that has recovered", waiting, idle, 1, false},
		{"a busy peer", idle, sendQueue{unsent: window}, 16, false},
		{"a distant peer", idle, sendQueue{window, window, window, 30 * time.Millisecond}, 16, true},
		{"a kernel that reports no window", sendQueue{}, sendQueue{unsent: window}, 16, true},
	} {
		var b backlogs
		for range 16 {
			b.recordQueue(c.usual)
		}
		isSlow := false
		for range c.frames {
			isSlow = b.recordQueue(c.then)
		}
		if isSlow != c.isSlow {
			t.Errorf("%s: the network counts as slow: %t", c.name, isSlow)
		}
	}
	if !new(backlogs).recordQueue(waiting) {
		t.Error("a new link ignores its first backlog")
	}
}
