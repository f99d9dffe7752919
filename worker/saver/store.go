package saver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Store is the store of a job's checkpoints, which is opened for each use.
type Store struct {
	URL   string
	Open  func(ctx context.Context, url string) (checkpoints.Store, error)
	Limit time.Duration // for which an operation may move no byte
}

// UseOnce opens the store for one call of do.
func (s *Store) UseOnce(ctx context.Context, do func(ctx context.Context, store checkpoints.Store) error) error {
	return s.watchStore(ctx, func() {}, do)
}

// watchStore is UseOnce, and calls moved whenever a file makes progress.
func (s *Store) watchStore(ctx context.Context, moved func(), do operation) error {
	opening, cancel := context.WithTimeout(ctx, s.Limit)
	defer cancel()
	store, err := s.Open(opening, s.URL)
	if err != nil {
		return fmt.Errorf("open store %s: %w", s.URL, err)
	}
	defer store.Close()
	if err := do(ctx, limitedStore{store, s.Limit, moved}); err != nil {
		return fmt.Errorf("store %s: %w", s.URL, err)
	}
	return nil
}

// Use calls do with the opened store. While the store is unavailable or full, it calls do again,
// until the store has failed for Limit.
func (s *Store) Use(ctx context.Context, do func(ctx context.Context, store checkpoints.Store) error) error {
	var first time.Time // of the failures
	for n := 1; ; n++ {
		err := s.UseOnce(ctx, do)
		if n == 1 {
			first = time.Now()
		}
		mayPass := errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, checkpoints.ErrFull)
		if !mayPass || time.Since(first) > s.Limit {
			return err
		}
		select {
		case <-time.After(pauseAfter(n)):
		case <-ctx.Done():
			return err
		}
	}
}

// pauseAfter returns the pause after a number of failed attempts.
func pauseAfter(attempts int) time.Duration {
	return min(time.Duration(attempts)*200*time.Millisecond, 5*time.Second)
}

// limitedStore ends every operation of a store that moves no byte for a limit. So a large file may
// take any time.
type limitedStore struct {
	checkpoints.Store
	limit time.Duration
	moved func()
}

// Put implements checkpoints.Store.
func (s limitedStore) Put(
	ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool,
) error {
	c := s.watchCopy(ctx, name)
	defer c.stopWatching()
	c.from = body
	watched := struct {
		io.Reader
		io.Seeker
	}{c, body}
	return c.explainError(s.Store.Put(c.ctx, name, watched, size, sum, ifAbsent))
}

// Open implements checkpoints.Store.
func (s limitedStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	c := s.watchCopy(ctx, name)
	r, err := s.Store.Open(c.ctx, name)
	if err != nil {
		c.stopWatching()
		return nil, c.explainError(err)
	}
	c.from = r
	return watchedObject{c, r}, nil
}

// watchedCopy reads a file on its way to or from a store, and ends ctx if the copy stalls.
type watchedCopy struct {
	from    io.Reader
	ctx     context.Context
	cancel  context.CancelCauseFunc
	limit   time.Duration
	silence *time.Timer
	moved   func()
}

var errStalled = errors.New("no progress")

func (s limitedStore) watchCopy(ctx context.Context, name string) *watchedCopy {
	s.moved()
	c := &watchedCopy{limit: s.limit, moved: s.moved}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	c.silence = time.AfterFunc(s.limit, func() {
		c.cancel(fmt.Errorf("%s: %w: %w within how.deadlines.store (%v)",
			name, checkpoints.ErrUnavailable, errStalled, s.limit))
	})
	return c
}

// Read implements io.Reader.
func (c *watchedCopy) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	if n > 0 {
		c.silence.Reset(c.limit)
		c.moved()
	}
	return n, c.explainError(err)
}

// explainError replaces an error that only follows from a stall.
func (c *watchedCopy) explainError(err error) error {
	if cause := context.Cause(c.ctx); err != nil && err != io.EOF && errors.Is(cause, errStalled) {
		return cause
	}
	return err
}

func (c *watchedCopy) stopWatching() {
	c.silence.Stop()
	c.cancel(nil)
}

type watchedObject struct {
	*watchedCopy
	object io.Closer
}

// Close implements io.Closer.
func (o watchedObject) Close() error {
	defer o.stopWatching()
	return o.object.Close()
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
