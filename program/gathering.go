package program

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// A trainer that was written for several processes may ask for their values, and a shard gets only
// its own. The preflight measures whether that changes the gradient: see checks/gathering.py.

// site is a call by which a trainer asks for its other processes.
type site struct {
	Stack string // identifies the call and its callers, alike in all processes
	Note  string // for the user, unless the call is measured; may be empty
}

// ChangesLoss reports whether a note says that a job trains a different loss than its script would
// under torchrun.
func ChangesLoss(note string) bool {
	return strings.Contains(note, "so the job trains a different loss than")
}

// settleSites adds the notes about the sites that the inspection has found to d. Later forks then
// warn only about other sites.
func (l loader) settleSites(ctx context.Context, sites []site, shards []pyproc.ShardRequest, d *Description) error {
	if len(sites) == 0 {
		return nil
	}
	if l.options.Advise {
		for _, note := range l.measureSites(ctx, sites, shards[0]) {
			d.Notes = append(d.Notes, filepath.Base(l.options.What.Program.File)+": "+note)
		}
	}
	var request pyproc.SettleRequest
	for _, s := range sites {
		request.Stacks = append(request.Stacks, s.Stack)
	}
	return l.call(ctx, request, nil)
}

// measureSites returns notes. The trainer gets values that no real process would send, so it may
// crash or hang. That refuses nothing, and leaves the sites unmeasured.
func (l loader) measureSites(ctx context.Context, sites []site, shard pyproc.ShardRequest) []string {
	var answer struct{ Notes, Measured []string }
	if fork, err := l.fork(); err == nil {
		_ = callOnce(ctx, fork, pyproc.MeasureRequest(shard), &answer, l.options.openTimeout())
	}
	notes := answer.Notes
	for _, s := range sites {
		if s.Note != "" && !slices.Contains(answer.Measured, s.Stack) && !slices.Contains(notes, s.Note) {
			notes = append(notes, s.Note)
		}
	}
	return notes
}
