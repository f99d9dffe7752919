package local

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestPollSaysWhyItEnded(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		never := func(context.Context) (bool, error) { return false, nil }
		err := Poll(t.Context(), time.Minute, "attached", never)
		if !errors.Is(err, context.DeadlineExceeded) || err.Error() != "attached: not within 1m0s: context deadline exceeded" {
			t.Errorf("at the limit: %v", err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(errors.New("interrupt"))
		if err := Poll(ctx, time.Minute, "attached", never); err == nil || err.Error() != "attached: interrupt" {
			t.Errorf("after an interrupt: %v", err)
		}
	})
}
