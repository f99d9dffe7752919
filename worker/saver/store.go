package saver

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Store is the store of a job's checkpoints, which is opened for each use.
type Store struct {
	URL   string
	Open  func(ctx context.Context, url string) (checkpoints.Store, error)
	Limit time.Duration // for each operation
}

// withStore opens the store for one call of do.
func (s *Store) withStore(ctx context.Context, do func(ctx context.Context, store checkpoints.Store) error) error {
	opening, cancel := context.WithTimeout(ctx, s.Limit)
	defer cancel()
	store, err := s.Open(opening, s.URL)
	if err != nil {
		return fmt.Errorf("open store %s: %w", s.URL, err)
	}
	defer store.Close()
	if err := do(ctx, limitedStore{store, s.Limit}); err != nil {
		return fmt.Errorf("store %s: %w", s.URL, err)
	}
	return nil
}

// limitedStore ends every operation of a store after a limit. To read an object is one operation.
type limitedStore struct {
	checkpoints.Store
	limit time.Duration
}

// Put implements checkpoints.Store.
func (s limitedStore) Put(
	ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool,
) error {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	return s.Store.Put(ctx, name, body, size, sum, ifAbsent)
}

// Open implements checkpoints.Store.
func (s limitedStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	r, err := s.Store.Open(ctx, name)
	if err != nil {
		cancel()
		return nil, err
	}
	return limitedReader{r, cancel}, nil
}

type limitedReader struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (r limitedReader) Close() error {
	defer r.cancel()
	return r.ReadCloser.Close()
}

// Stat implements checkpoints.Store.
func (s limitedStore) Stat(ctx context.Context, name string) (checkpoints.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	return s.Store.Stat(ctx, name)
}

// List implements checkpoints.Store.
func (s limitedStore) List(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	return s.Store.List(ctx, prefix)
}

// Delete implements checkpoints.Store.
func (s limitedStore) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	return s.Store.Delete(ctx, name)
}

// Sweep implements checkpoints.Sweeper. It does nothing if the store cannot sweep.
func (s limitedStore) Sweep(ctx context.Context, prefix string, before time.Time) (int, error) {
	sweeper, ok := s.Store.(checkpoints.Sweeper)
	if !ok {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	return sweeper.Sweep(ctx, prefix, before)
}
