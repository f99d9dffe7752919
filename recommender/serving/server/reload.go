package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Edition is a data set with the models that read it. The fields are those of Options. It has a
// Model and a Ranker if the first edition has them, and the labels of the first one.
type Edition struct {
	Data          *dataset.Dataset
	AsOfMS        int64
	Scoring       *scoring.Catalogue
	Model, Ranker *Model
	// Done is called once. Without an error, the server has switched to this edition, and no longer
	// reads the one before. With an error, it goes on with that one, and does not read this one.
	Done func(err error)
}

// startEdition starts a pool with a catalogue of its own.
func (s *server) startEdition(ctx context.Context, e *Edition) (*pool, error) {
	c := newCatalogue(e.Data, e.AsOfMS)
	c.scoring, c.retrieves, c.ranks = e.Scoring, e.Model != nil, e.Ranker != nil
	if c.ranks {
		if err := c.useRankerTables(ctx); err != nil {
			return nil, err
		}
	}
	s.setClock(c)
	c.removals = s.readRemovals(ctx, c)
	if old := s.pool.Load(); old != nil {
		c.keepRemovals(old.removals)
	}
	c.blockedUsers = &s.blockedUsers
	if s.BlockedItems != "" {
		c.blocked.current = &s.blocked
	}
	return s.startPool(ctx, c, models{findStage: e.Model, rankStage: e.Ranker})
}

// watchModels switches to newer data and models until ctx ends. After a failure, the server keeps
// what it has.
func (s *server) watchModels(ctx context.Context) {
	if s.NextModel == nil && s.NextRanker == nil && s.NextEdition == nil {
		return
	}
	tick := time.NewTicker(s.ReloadEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if err := s.loadNextEdition(ctx); err != nil && ctx.Err() == nil {
			s.metrics.failedReloads.Inc()
			s.Log.Warn("cannot switch to other data or another run", "error", err)
		}
		if err := s.loadNextModels(ctx); err != nil && ctx.Err() == nil {
			s.metrics.failedReloads.Inc()
			s.Log.Warn("cannot load a newer model", "error", err)
		}
	}
}

// loadNextEdition switches to other data. The old workers stop before requests are checked against
// the new catalogue, so they get none with items or users that they do not know.
func (s *server) loadNextEdition(ctx context.Context) error {
	if s.NextEdition == nil {
		return nil
	}
	e, err := s.NextEdition(ctx)
	if e == nil || err != nil {
		return err
	}
	next, err := s.startEdition(ctx, e)
	if err != nil {
		e.Done(err)
		return err
	}
	old := s.switchPool(next)
	err = old.close()
	s.mu.Lock()
	s.catalogue, s.waiting = next.catalogue, models{}
	s.mu.Unlock()
	old.readers.Wait()
	s.reportForgotten(old.catalogue, next.catalogue)
	e.Done(nil)
	s.metrics.reloads.Inc()
	s.Log.Info("switched to other data or another run", "data", next.meta.Name, "as_of", time.UnixMilli(e.AsOfMS).UTC())
	return err
}

// loadNextModels switches to a newer model that finds items, and then to a newer ranker.
func (s *server) loadNextModels(ctx context.Context) error {
	return errors.Join(s.loadNextModel(ctx, findStage, s.NextModel), s.loadNextModel(ctx, rankStage, s.NextRanker))
}

// loadNextModel switches to the model that find returns. If the device has too little memory, the
// model waits for the next call, because another process may release memory.
func (s *server) loadNextModel(ctx context.Context, stage int, find func(context.Context) (*Model, error)) error {
	if find == nil {
		return nil
	}
	m, err := find(ctx)
	if err != nil {
		return err
	}
	m, s.waiting[stage] = cmp.Or(m, s.waiting[stage]), nil
	if m == nil {
		return nil
	}
	newer := s.pool.Load().models
	newer[stage] = m
	next, err := s.startPool(ctx, s.pool.Load().catalogue, newer)
	if err != nil {
		if errors.As(err, new(*device.OutOfMemory)) {
			s.waiting[stage] = m
		}
		return fmt.Errorf("model of step %d: %w", m.Step, err)
	}
	old := s.switchPool(next)
	s.metrics.reloads.Inc()
	s.Log.Info("switched to a newer model", "step", m.Step, "state", m.State)
	return old.close()
}
