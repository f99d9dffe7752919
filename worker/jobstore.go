package worker

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// storeOpener is the type of Config.OpenStore.
type storeOpener = func(ctx context.Context, url string) (checkpoints.Store, error)

// jobStoreOpener is jobStores for those that write to one store.
type jobStoreOpener interface{ openerFor(id string) storeOpener }

// jobStores opens the stores to which jobs write. Checkpoints, curves, logs and outputs all pass
// it, so each file is in a list of its job before it is in the store.
type jobStores struct {
	open      storeOpener
	forgotten sync.Map // the ids of jobs that the leader does not know

	mu     sync.Mutex
	newest *written.Writer // a worker has one job at a time
}

// openerFor returns the function that opens the store of a job.
func (s *jobStores) openerFor(id string) storeOpener {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil || s.newest.Job() != id {
		s.newest = written.NewWriter(id)
	}
	list := s.newest
	return func(ctx context.Context, url string) (checkpoints.Store, error) {
		store, err := s.open(ctx, url)
		if err != nil {
			return nil, err
		}
		if _, isForgotten := s.forgotten.Load(id); isForgotten {
			store = forgottenStore{store, id}
		}
		return listingStore{store, list}, nil
	}
}

// outputsOpenerFor is openerFor for outputs. The store has a list when it is returned, so that the
// files which were there before are not taken for the job's.
func (s *jobStores) outputsOpenerFor(id string) storeOpener {
	open := s.openerFor(id)
	return func(ctx context.Context, url string) (checkpoints.Store, error) {
		store, err := open(ctx, url)
		if listing, ok := store.(listingStore); ok {
			if err = listing.list.Begin(ctx, listing.Store); err != nil {
				store.Close()
			}
		}
		return store, err
	}
}

// writeFile writes one file to the store of a job.
func (s *jobStores) writeFile(ctx context.Context, id string, how job.How, file job.StoreFile) error {
	store := saver.Store{URL: how.Store, Open: s.openerFor(id), Limit: time.Duration(how.Deadlines.Store)}
	err := store.Use(ctx, func(ctx context.Context, store checkpoints.Store) error {
		return checkpoints.WriteObject(ctx, store, file.Name, []byte(file.Content), false)
	})
	if err != nil {
		return fmt.Errorf("how.store %s: write %s: %w", how.Store, file.Name, err)
	}
	return nil
}

// listingStore announces each file before it writes the file.
type listingStore struct {
	checkpoints.Store
	list *written.Writer
}

// Put implements checkpoints.Store.
func (s listingStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if err := s.list.Announce(ctx, s.Store, name, size); err != nil {
		return err
	}
	return s.Store.Put(ctx, name, body, size, sum, ifAbsent)
}

// Sweep implements checkpoints.Sweeper. It does nothing if the store cannot sweep.
func (s listingStore) Sweep(ctx context.Context, prefix string, before time.Time) (int, error) {
	if sweeper, ok := s.Store.(checkpoints.Sweeper); ok {
		return sweeper.Sweep(ctx, prefix, before)
	}
	return 0, nil
}
