package program

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// A trainer that was written for several processes may ask for their values, and a shard gets only
// its own. The preflight measures whether that changes the gradient: see checks/gathering.py.

// site is a call by which a trainer asks for its other processes.
type site struct {
	Stack string // identifies the call and its callers, alike in all processes
	Note  string // for the user, unless the call is measured; may be empty
}

// settleSites adds the notes and objections about the sites that the inspection has found to d.
// Later forks then warn only about other sites.
func (l loader) settleSites(ctx context.Context, sites []site, shards []pyproc.ShardRequest, d *Description) error {
	if len(sites) == 0 {
		return nil
	}
	if l.options.Advise {
		notes, objections := l.measureSites(ctx, sites, shards[0])
		d.Objections = append(d.Objections, objections...)
		for _, note := range notes {
			d.Notes = append(d.Notes, filepath.Base(l.options.What.Program.File)+": "+note)
		}
	}
	var request pyproc.SettleRequest
	for _, s := range sites {
		request.Stacks = append(request.Stacks, s.Stack)
	}
	return l.call(ctx, request, nil)
}

// measureSites gives the trainer values that no real process would send, so it may crash or hang.
// That refuses nothing, and leaves the sites unmeasured.
func (l loader) measureSites(ctx context.Context, sites []site, shard pyproc.ShardRequest) (notes []string, _ []objection.Objection) {
	var answer struct {
		Measured   []string
		Objections []objection.Objection
	}
	if fork, err := l.fork(); err == nil {
		_ = callOnce(ctx, fork, pyproc.MeasureRequest(shard), &answer, l.options.openTimeout())
	}
	for _, s := range sites {
		if s.Note != "" && !slices.Contains(answer.Measured, s.Stack) && !slices.Contains(notes, s.Note) {
			notes = append(notes, s.Note)
		}
	}
	return notes, answer.Objections
}
