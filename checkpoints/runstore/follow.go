package runstore

import (
	"context"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Follower remembers the run that a name has meant. The nil Follower remembers nothing.
type Follower struct {
	reader    Reader
	current   *Run
	Warn      io.Writer
	isWaiting bool // for another run to complete, and Warn has said so
}

func (f *Follower) readCatalog(ctx context.Context, store checkpoints.Store) (*Catalog, error) {
	if f == nil {
		return Read(ctx, store)
	}
	return f.reader.Read(ctx, store)
}

// chooseRun returns the run to follow, or nil. named is what the name means to a new reader.
func (f *Follower) chooseRun(catalog *Catalog, named *Run) *Run {
	if f == nil || named == nil {
		return named
	}
	if f.current != nil && !named.HasSucceeded() {
		same := catalog.Find(f.current.Origin)
		if same != nil && f.current.IsComplete() && !same.IsComplete() {
			same = nil // the store was emptied, and the job trains again
		}
		// A user has replaced the store by one whose job has ended, or does not record its end.
		isReplaced := same == nil && (named.Origin == nil || named.Newest().IsResult() && !named.Newest().hasFailed())
		if same != named && !isReplaced {
			if !f.isWaiting {
				warnf(f.Warn, "%s is of another run, which replaces the present model only when it has completed successfully", named.Newest().Dir)
			}
			f.isWaiting = true
			return same
		}
	}
	f.current = named
	f.isWaiting = false
	return named
}
