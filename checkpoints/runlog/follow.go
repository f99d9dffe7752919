package runlog

import (
	"context"
	"time"
)

// followGap is the time between two looks for new lines.
const followGap = 2 * time.Second

// Follow calls show with the lines that readNew returns, which may be none, until the job has
// ended, ctx has, or a function fails. Without hasEnded, it calls show once.
//
// Workers store their last lines when they learn that the job has ended. So if Follow sees a job
// end, it looks once more after a pause.
func Follow(
	ctx context.Context, readNew func() ([]Line, error), hasEnded func() (bool, error), show func([]Line) error,
) (err error) {
	last := hasEnded == nil
	if !last {
		if last, err = hasEnded(); err != nil {
			return err
		}
	}
	for {
		lines, err := readNew()
		if err == nil {
			err = show(lines)
		}
		if err != nil || last {
			return err
		}
		if last, err = hasEnded(); err != nil {
			return err
		}
		select {
		case <-time.After(followGap):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
