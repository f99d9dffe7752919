package saver

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// TestUseWaitsForTheStore: Use outlasts an outage that is shorter than the limit, and repeats no
// request that was denied.
func TestUseWaitsForTheStore(t *testing.T) {
	for _, c := range []struct {
		failure, want error
		lasts         time.Duration
	}{
		{checkpoints.ErrUnavailable, nil, 20 * time.Second},
		{checkpoints.ErrFull, checkpoints.ErrFull, time.Minute},
		{checkpoints.ErrDenied, checkpoints.ErrDenied, time.Millisecond},
	} {
		faketime.Test(t, func(t *testing.T) {
			s := Store{Limit: 30 * time.Second, Open: func(context.Context, string) (checkpoints.Store, error) { return mem.New(), nil }}
			began := time.Now()
			err := s.Use(t.Context(), func(context.Context, checkpoints.Store) error {
				if time.Since(began) < c.lasts {
					return c.failure
				}
				return nil
			})
			if !errors.Is(err, c.want) {
				t.Errorf("%v for %v: %v; want %v", c.failure, c.lasts, err, c.want)
			}
		})
	}
}
