package backends

import (
	"context"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/runstore"
)

// Following returns an opener for one goroutine that reads one name again and again, as a server
// does. The name follows the new checkpoints of its run, but changes to another run only once that
// run has completed. Until then it stands for no checkpoint if the first run is gone.
func (o Opener) Following(warn io.Writer) Opener {
	o.follower = &follower{warn: warn}
	return o
}

// follower remembers the run that a name has meant. The nil follower remembers nothing.
type follower struct {
	reader    runstore.Reader
	current   *runstore.Run
	warn      io.Writer
	isWaiting bool // for another run to complete, and warn has said so
}

func (f *follower) readCatalog(ctx context.Context, store checkpoints.Store) (*runstore.Catalog, error) {
	if f == nil {
		return runstore.Read(ctx, store)
	}
	return f.reader.Read(ctx, store)
}

// chooseRun returns the run to follow, or nil. named is what the name means to a new reader.
func (f *follower) chooseRun(catalog *runstore.Catalog, named *runstore.Run) *runstore.Run {
	if f == nil || named == nil {
		return named
	}
	if f.current != nil && !named.IsComplete() {
		same := catalog.Find(f.current.Origin)
		if same != nil && f.current.IsComplete() && !same.IsComplete() {
			same = nil // the store was emptied, and the job trains again
		}
		// A user has replaced the store by one whose job has ended, or does not record its end.
		isReplaced := same == nil && (named.Origin == nil || named.Newest().IsResult())
		if same != named && !isReplaced {
			if !f.isWaiting {
				warnf(f.warn, "%s is of another run, which replaces the present model only when it has completed", named.Newest().Dir)
			}
			f.isWaiting = true
			return same
		}
	}
	f.current = named
	f.isWaiting = false
	return named
}
