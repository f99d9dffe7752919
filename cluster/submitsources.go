package cluster

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// source is a run that the jobs of a Submitter resume or start from. The run may still train, and
// all jobs begin with the same checkpoint.
type source struct {
	run        string // absolute, since workers have another working directory
	job        string // id, if the user has named a job
	checkpoint string // URL; empty until the leader or this machine has chosen
	asked      bool   // the leader has been asked
	isCompared bool   // see warnOfChangedSources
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

// sourceLimit bounds how long a repeated submission looks at a source, only to warn.
const sourceLimit = 3 * time.Second

// warnOfChangedSources warns if a key is in use, and the leader has answered with the checkpoint
// that a source stood for at that time, which is not the present one.
func (s *Submitter) warnOfChangedSources(ctx context.Context, key string, spec job.Spec) {
	for _, url := range []string{s.Resume, spec.What.Start.From} {
		from := s.sourceOf(url)
		if from.checkpoint == "" || from.isCompared || url == s.Resume && s.resumesOwnStore(spec) {
			continue
		}
		from.isCompared = true
		if s.findJob(ctx, key) == nil {
			continue
		}
		if present := s.findPresent(ctx, from); present != "" && present != path.Base(from.checkpoint) {
			s.printNotes([]string{printable.Escape(fmt.Sprintf("%s now stands for %s, but the job with this key began with %s; "+
				"to train from the present source, use a new --key", cmp.Or(from.job, url), present, from.checkpoint))})
		}
	}
}

// findPresent returns the directory of the checkpoint that a source stands for now, or "".
func (s *Submitter) findPresent(ctx context.Context, from *source) string {
	ctx, cancel := context.WithTimeout(ctx, sourceLimit)
	defer cancel()
	if from.job != "" {
		return client.FindCheckpoint(s.findJob(ctx, from.job), -1).GetDirectory()
	}
	c, err := s.opener().Stores.PeekCheckpoint(ctx, from.run)
	if err != nil {
		return ""
	}
	return path.Base(c.URL)
}

// noteUnfinished says so if the source of a fork is a job that has not succeeded. The worker that
// opens the fork notes that too, but it may not be free before the submission returns.
func (s *Submitter) noteUnfinished(ctx context.Context, url string) {
	from := s.sourceOf(url)
	step, isChosen := checkpoints.StepOfDir(from.checkpoint)
	if j := s.findJob(ctx, from.job); isChosen && j != nil && j.State != rpcpb.JobState_JOB_STATE_SUCCEEDED {
		fmt.Fprintf(s.Warn, "note: the source has not finished training: %s is %s, and the job starts from its step %d\n",
			j.Id, api.StateName(j.State), step)
	}
}
