package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/gateway/api"
	"github.com/ringleader-dev/ringleader/runlog"
	"github.com/ringleader-dev/ringleader/runs"
)

// readStoredCurves returns the curves in the store of a job, which the person of the dashboard can
// read.
func readStoredCurves(ctx context.Context, j api.Job) ([]api.Curve, error) {
	stored, err := runs.ReadCurves(ctx, opener, j.Store())
	var list []api.Curve
	for _, s := range stored {
		c := api.Curve{Name: s.Name, Values: s.Values}
		for _, step := range s.Steps {
			c.Steps = append(c.Steps, int64(step))
		}
		list = append(list, c)
	}
	return list, err
}

// readStoredLogs returns log lines in the store of a job.
func readStoredLogs(ctx context.Context, j api.Job, worker string, after time.Time) ([]runlog.Line, error) {
	return readLogs(ctx, j.Store(), worker, after)
}

// isBelow reports whether a store lies in the place that the administrator of a cluster has chosen
// for stores. A coordinator reads only those, since its credentials may open more than the owner of
// a job can read.
func isBelow(place, store string) bool {
	inside, found := strings.CutPrefix(store, strings.TrimSuffix(place, "/")+"/")
	return place != "" && found && !slices.Contains(strings.Split(inside, "/"), "..")
}

// readCurvesBelow returns a reader of the curves in stores below a place. Other jobs have none.
func readCurvesBelow(place string) func(context.Context, api.Job) ([]api.Curve, error) {
	return func(ctx context.Context, j api.Job) ([]api.Curve, error) {
		if !isBelow(place, j.Store()) {
			return nil, nil
		}
		return readStoredCurves(ctx, j)
	}
}
