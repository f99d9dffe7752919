package local

import (
	"context"
	"fmt"
	"time"
)

// Poll calls ok until it returns true or an error, or the limit has passed. condition describes ok
// in the error text. Poll is for conditions that no event announces.
func Poll(ctx context.Context, limit time.Duration, condition string, ok func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not within %v: %w", limit, context.DeadlineExceeded))
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		done, err := ok(ctx)
		if done || err != nil && ctx.Err() == nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", condition, context.Cause(ctx))
		}
	}
}
