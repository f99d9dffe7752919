package worker

import (
	"context"
	"errors"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
)

type brokenLink struct{ allreduce.Link }

func (brokenLink) Send(context.Context, *allreduce.Frame) error { return errors.New("broken") }

// TestUnsentFrameIsNotCounted: a sender reuses its frame, so a short one that a broken link refuses
// still has the omitted bytes of a long packed one. A counter panics at a negative number.
func TestUnsentFrameIsNotCounted(t *testing.T) {
	l := NewMetrics().countLink(brokenLink{})
	short := &allreduce.Frame{Payload: allreduce.Payload{make([]byte, 8)}, Omitted: 1024}
	if err := l.Send(t.Context(), short); err == nil || l.sent != 0 {
		t.Errorf("%d bytes are counted, with %v; expected none, and an error", l.sent, err)
	}
}
