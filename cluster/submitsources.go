package cluster

import (
	"context"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// source is a run that the jobs of a Submitter resume or start from. The run may still train, and
// all jobs begin with the same checkpoint.
type source struct {
	run        string // absolute, since workers have another working directory
	job        string // id, if the user has named a job
	checkpoint string // URL; empty until the leader or this machine has chosen
	asked      bool   // the leader has been asked
}

// sourceOf returns the source with a path or URL, which may be empty.
func (s *Submitter) sourceOf(url string) *source {
	p, _ := place.FromHere(url) // opening the job reports a bad URL
	if url == "" || p.IsZero() {
		return &source{run: url, asked: true}
	}
	if s.sources == nil {
		s.sources = map[place.Place]*source{}
	}
	if s.sources[p] == nil {
		if !place.IsAbsolute(url) {
			url = p.String()
		}
		s.sources[p] = &source{run: url, asked: checkpoints.IsDir(url)}
		for run, id := range s.JobsOf {
			if named, _ := place.FromHere(run); named == p && id != "" {
				s.sources[p].job = id
			}
		}
	}
	return s.sources[p]
}

// chooseSources asks the leader for the checkpoints of runs, once for each.
func (s *Submitter) chooseSources(ctx context.Context, key string, urls ...string) error {
	for _, url := range urls {
		from := s.sourceOf(url)
		if from.asked {
			continue
		}
		cl, err := s.Client()
		if err != nil {
			return err
		}
		if from.checkpoint, err = cl.ChooseCheckpoint(ctx, key, from.run, from.job); err != nil {
			return exitcode.WithStatus(err)
		}
		from.asked = true
	}
	return nil
}

// listSources returns the checkpoints that have been chosen for runs, for a request.
func (s *Submitter) listSources(urls ...string) (sources []*rpcpb.Source) {
	for _, url := range urls {
		if from := s.sourceOf(url); from.checkpoint != "" {
			sources = append(sources, &rpcpb.Source{Run: from.run, Checkpoint: from.checkpoint})
		}
	}
	return sources
}
