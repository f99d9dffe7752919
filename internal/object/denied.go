package object

import (
	"context"
	"errors"
	"time"
)

// deniedPauses lie between the attempts at a read that the store denies.
var deniedPauses = []time.Duration{100 * time.Millisecond, 400 * time.Millisecond}

// RetryDenied repeats a read a few times while it returns ErrDenied, since a token that is being
// renewed or a policy that is being replaced denies reads for a moment.
func RetryDenied(ctx context.Context, read func() error) error {
	err := read()
	for _, pause := range deniedPauses {
		if !errors.Is(err, ErrDenied) {
			break
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return errors.Join(ErrUnavailable, ctx.Err())
		}
		err = read()
	}
	return err
}
