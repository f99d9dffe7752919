package main

import (
	"context"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// readStoredCurves returns the curves of a job's run in its store.
func readStoredCurves(ctx context.Context, stores open.Stores, storeURL string, run, points int) ([]api.Curve, error) {
	stored, err := runs.ReadThinnedCurves(ctx, stores, storeURL, run, points)
	return describeCurves(stored), err
}

func describeCurves(stored []curves.Series) (list []api.Curve) {
	for _, s := range stored {
		c := api.Curve{Name: s.Name, Values: s.Values}
		for _, step := range s.Steps {
			c.Steps = append(c.Steps, int64(step))
		}
		list = append(list, c)
	}
	return list
}

// readCurves returns the curves of a job for the person of a dashboard.
func (c *connection) readCurves(ctx context.Context, j api.Job, points int) ([]api.Curve, error) {
	run, err := c.findJobRun(ctx, j.ID)
	if err != nil {
		return nil, err
	}
	return readStoredCurves(ctx, run.opener.Stores, run.url, j.Run, points)
}

// openStore opens the store of a job for the person of a dashboard.
func (c *connection) openStore(ctx context.Context, id string) (checkpoints.Store, error) {
	run, err := c.findJobRun(ctx, id)
	if err != nil {
		return nil, err
	}
	return run.opener.Stores.OpenStore(ctx, run.url)
}

// isBelow reports whether a store lies in the place that the administrator of a cluster has chosen
// for stores. A coordinator reads only those, since its credentials may open more than the owner of
// a job can read.
func isBelow(place, store string) bool {
	inside, found := strings.CutPrefix(store, strings.TrimSuffix(place, "/")+"/")
	return place != "" && found && !slices.Contains(strings.Split(inside, "/"), "..")
}

// readCurvesBelow returns a reader of the curves in stores below a place. Other jobs have none.
func readCurvesBelow(place string) func(context.Context, api.Job, int) ([]api.Curve, error) {
	return func(ctx context.Context, j api.Job, points int) ([]api.Curve, error) {
		if !isBelow(place, j.Store()) {
			return nil, nil
		}
		return readStoredCurves(ctx, opener.Stores, j.Store(), j.Run, points)
	}
}
