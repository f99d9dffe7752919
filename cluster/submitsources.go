package cluster

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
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
	present    string // see findPresent
	isCompared bool   // present is known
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

// sourceLimit bounds how long a repeated submission looks at a source.
const sourceLimit = 3 * time.Second

// compareSources looks at a key that is in use, for which the leader has answered with the
// checkpoint that a source stood for at that time. If that is not the present one, an unfinished
// job goes on with a warning, and the result of a complete one is refused.
func (s *Submitter) compareSources(ctx context.Context, key string, spec job.Spec) error {
	for _, url := range []string{s.Resume, spec.What.Start.From} {
		from := s.sourceOf(url)
		if from.checkpoint == "" || url == s.Resume && s.resumesOwnStore(spec) {
			continue
		}
		old := s.findJob(ctx, key)
		if old == nil {
			continue
		}
		isFirst := !from.isCompared
		if isFirst {
			from.present, from.isCompared = s.findPresent(ctx, from), true
		}
		if from.present == "" || from.present == path.Base(from.checkpoint) {
			continue
		}
		text := printable.Escape(fmt.Sprintf("%s now stands for %s, but the job with this key began with %s; "+
			"to train from the present source, use a new --key", cmp.Or(from.job, url), from.present, from.checkpoint))
		// A script may have pointed the name at the result, as when it publishes a model.
		isOwnResult := slices.ContainsFunc(old.Checkpoints, func(c *rpcpb.CheckpointInfo) bool { return c.Directory == from.present })
		isComplete := old.State == rpcpb.JobState_JOB_STATE_SUCCEEDED && spec.How.StopAt == 0
		// A source that is a job can only have trained on, and a sweep of forks may be extended.
		if isComplete && !isOwnResult && from.job == "" {
			return exitcode.With(exitcode.Input, fmt.Errorf("--key %s: %s. The earlier result is that of job %s", printable.Escape(key), text, old.Id))
		} else if isFirst {
			s.printNotes([]string{text})
		}
	}
	return nil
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
