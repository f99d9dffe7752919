package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/recommender/experiment"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Edition is a data set with the models that read it. Its fields mean the same as in Options. It
// has a Model if the first edition has one, but may have other arms.
type Edition struct {
	Data       *dataset.Dataset
	Stored     *dataset.Dataset
	AsOfMS     int64
	Scoring    *scoring.Catalogue
	Model      *Model
	Rankers    []*Model
	Experiment *experiment.Design
	Policies   []Policy
	// Done is called once. Without an error, the server has switched to this edition, and no longer
	// reads the one before. With an error, it goes on with that one, and does not read this one.
	Done func(err error)
}

// startEdition starts a pool with a catalogue of its own.
func (s *server) startEdition(ctx context.Context, e *Edition) (*pool, error) {
	c := newCatalogue(e.Data, e.AsOfMS)
	c.scoring, c.retrieves, c.ranks = e.Scoring, e.Model != nil, hasRanker(e.Rankers)
	if c.ranks {
		if err := c.useRankerTables(ctx); err != nil {
			return nil, err
		}
	}
	if c.logs = s.Served != nil; c.logs || c.ranks {
		if err := c.readCatalogueValues(ctx, cmp.Or(e.Stored, e.Data)); err != nil {
			return nil, err
		}
	}
	if isExploring(e.Policies) {
		if err := c.readExposure(ctx, cmp.Or(e.Stored, e.Data)); err != nil {
			return nil, err
		}
	}
	s.setClock(c)
	var err error
	if c.removals, err = s.readRemovals(ctx, c); err != nil {
		return nil, err
	}
	if old := s.pool.Load(); old != nil {
		c.keepRemovals(old.removals)
	}
	c.blockedUsers = &s.blockedUsers
	if s.BlockedItems != "" {
		c.blocked.current = &s.blocked
	}
	m := models{finder: e.Model, rankers: e.Rankers, experiment: e.Experiment, policies: e.Policies}
	if len(m.rankers) == 0 {
		m.rankers = []*Model{nil}
	}
	if m.policies == nil {
		m.policies = make([]Policy, len(m.rankers))
	}
	return s.startPool(ctx, c, m)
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

// loadNextEdition switches to other data.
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
	s.reportSwitch(ctx, "switched to other data or another run", next)
	clear(s.waiting)
	err = old.close()
	old.readers.Wait()
	s.reportForgotten(next.catalogue)
	e.Done(nil)
	return err
}

// reportSwitch logs every switch, also one back to the models of a moment ago.
func (s *server) reportSwitch(ctx context.Context, message string, p *pool) {
	s.metrics.reloads.Inc()
	s.metrics.addArms(p)
	attributes := append([]any{"data", p.meta.Name, "as_of", time.UnixMilli(p.asOfMS).UTC()}, p.describeModels()...)
	s.Log.InfoContext(daemonlog.KeepRepeats(ctx), message, attributes...)
}

// finderSlot stands for the model that finds items, where an arm would stand for its ranker.
const finderSlot = -1

// loadNextModels switches to a newer model that finds items, and then to newer rankers.
func (s *server) loadNextModels(ctx context.Context) (err error) {
	if s.NextModel != nil {
		err = s.loadNextModel(ctx, finderSlot, s.NextModel)
	}
	for arm := 0; arm < len(s.pool.Load().rankers) && s.NextRanker != nil; arm++ {
		err = errors.Join(err, s.loadNextModel(ctx, arm, func(ctx context.Context) (*Model, error) { return s.NextRanker(ctx, arm) }))
	}
	return err
}

// loadNextModel switches to the model that find returns. If the device has too little memory, the
// model waits for the next call, because another process may release memory.
func (s *server) loadNextModel(ctx context.Context, slot int, find func(context.Context) (*Model, error)) error {
	m, err := find(ctx)
	if err != nil {
		return err
	}
	m, s.waiting[slot] = cmp.Or(m, s.waiting[slot]), nil
	if m == nil {
		return nil
	}
	newer := s.pool.Load().models
	if newer.rankers = slices.Clone(newer.rankers); slot == finderSlot {
		newer.finder = m
	} else {
		newer.rankers[slot] = m
	}
	next, err := s.startPool(ctx, s.pool.Load().catalogue, newer)
	if err != nil {
		if errors.As(err, new(*device.OutOfMemory)) {
			s.waiting[slot] = m
		}
		return fmt.Errorf("model of step %d: %w", m.Step, err)
	}
	old := s.switchPool(next)
	s.reportSwitch(ctx, "switched to a newer model", next)
	return old.close()
}
