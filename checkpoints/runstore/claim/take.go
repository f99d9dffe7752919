package claim

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// Taking gives a store to a job.
type Taking struct {
	Person       // who has submitted the job
	Claim  Claim // of the job
	Guest  bool  // the store is another person's, also if it has no claim
	// Fits is called unless the claim names the job already. It checks the store's checkpoints
	// against the job, and returns false if it cannot tell yet. The claim stays as it is then,
	// because the deletion of the job that a claim names removes the whole store.
	Fits func() (bool, error)
}

// Take writes the claim of a store, or puts the job into the claim that its owner has. The claim of
// another person stays. Of several people who take a new store at once, one gets it.
func (t Taking) Take(ctx context.Context, store object.Store) error {
	err := t.takeOnce(ctx, store)
	if errors.Is(err, object.ErrExist) { // another worker came first, maybe for the same job
		err = t.takeOnce(ctx, store)
	}
	if errors.Is(err, object.ErrExist) { // without s3:ListBucket, only the write tells that
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

func (t Taking) takeOnce(ctx context.Context, store object.Store) error {
	old, err := Read(ctx, store)
	found := Found{old, place.Of(store.URL()), errors.Is(err, object.ErrCorrupt)}
	exists := err == nil || found.Damaged
	if exists {
		err = found.CheckWriting(t.Person)
	} else if isUnreadable(err) {
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	} else {
		err = unlessAbsent(err)
	}
	if err != nil || old.Job == t.Claim.Job {
		return err
	}
	fits, err := t.Fits()
	if err != nil || !fits || found.Damaged || exists && old.Owner != t.Claim.Owner || !exists && t.Guest {
		return err
	}
	t.Claim.Ancestors = AddAncestors(t.Claim.Owner, old.Ancestors, t.Claim.Ancestors...)
	t.Claim.Deleted = old.Deleted
	return Write(ctx, store, t.Claim, !exists)
}
