package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// storeOpener is the type of Config.OpenStore.
type storeOpener = func(ctx context.Context, url string) (checkpoints.Store, error)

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

// completeStore implements saver.Config.Complete.
func (g *generation) completeStore(ctx context.Context, store checkpoints.Store) error {
	if err := g.replica.dataFiles.recordOnce(ctx, store, max(g.runNumber(), checkpoints.FirstRun)); err != nil {
		g.agent.cfg.Log.Warn("record the program's data files", "job", g.assign.JobId, "error", err)
	}
	if err := g.copyProject(ctx, store); err != nil {
		return err
	}
	return g.inheritance.inheritOnce(ctx, store)
}

// copyProject gives the job's store a copy of its uploaded project or stored files, without which
// no checkpoint could be exported after the cluster is gone. A checkpoint is worth more than the
// copy, so an archive that cannot be read is only logged.
func (g *generation) copyProject(ctx context.Context, store checkpoints.Store) error {
	archive := cmp.Or(g.spec.What.Program.Archive, g.assign.StoredFiles.GetArchive())
	if archive == "" {
		return nil
	}
	name := project.NameCopy(archive)
	// Without the permission to list objects, S3 answers "access denied" for a missing one.
	if _, err := store.Stat(ctx, name); !errors.Is(err, checkpoints.ErrNotExist) && !errors.Is(err, checkpoints.ErrDenied) {
		return err
	}
	content, err := g.readArchive(ctx, archive)
	if err != nil {
		g.agent.cfg.Log.Warn("the store gets no copy of the project", "job", g.assign.JobId, "error", err)
		return nil
	}
	return checkpoints.WriteObject(ctx, store, name, content, false)
}

func (g *generation) readArchive(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, g.storeLimit())
	defer cancel()
	folder, name := path.Split(url)
	store, err := g.agent.cfg.OpenStore(ctx, folder)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	return checkpoints.ReadObject(ctx, store, name, project.MaxArchive)
}
