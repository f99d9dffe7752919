package worker

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// A job that resumes a run keeps the best checkpoints of that run as its own. Before its first
// checkpoint, rank 0 ranks the run's checkpoints and copies the best into the job's store, unless
// they are there. The leader learns of them with the commit, and its retention ranks them too.

// inheritance belongs to the saver's goroutine, except for storing.
type inheritance struct {
	url    string // of the checkpoint that the job resumes; empty: there is nothing to inherit
	spec   *job.Spec
	rules  rankingRules
	origin *checkpoints.Origin
	record func(ctx context.Context, step ringleader.Step, scores []curves.Entry)
	open   func(ctx context.Context, url string) (checkpoints.Store, error)
	note   func(text string) // adds a line to the job's history

	isDone  bool
	found   *rpcpb.Inheritance // nil: nothing
	storing atomic.Int64       // the step of the newest checkpoint that the generation has begun
}

// inheritOnce gives the job's store its inheritance, unless that is done. A checkpoint is worth
// more than the inheritance, so a run that cannot be read costs only a note.
func (in *inheritance) inheritOnce(ctx context.Context, store checkpoints.Store) error {
	if in.isDone || !checkpoints.IsDir(in.url) {
		return nil
	}
	parent, dir := path.Split(in.url)
	run := saver.Store{URL: strings.TrimSuffix(parent, "/"), Open: in.open, Limit: time.Duration(in.spec.How.Deadlines.Store)}
	err := run.Use(ctx, func(ctx context.Context, from checkpoints.Store) (err error) {
		in.found, err = in.inheritBest(ctx, from, store, dir)
		return err
	})
	if err != nil && ctx.Err() != nil {
		return err
	} else if err != nil {
		in.note(fmt.Sprintf("the best checkpoint of this job is that of its own steps, and %s may have a better one: %v", run.URL, err))
	}
	in.isDone = true
	return nil
}

// inheritBest returns the job's run so far, and adds its scores to the job's curves.
func (in *inheritance) inheritBest(ctx context.Context, from, to checkpoints.Store, dir string) (*rpcpb.Inheritance, error) {
	heir := runstore.Heir{
		Spec: in.spec, Origin: in.origin, Validates: in.rules.model().Validates, Storing: ringleader.Step(in.storing.Load()),
	}
	found, err := heir.Inherit(ctx, from, to, dir)
	if found == nil {
		return nil, err
	}
	metric := curves.Metric{Name: found.Metric.Name, Lowest: found.Metric.Lowest, Guessed: found.Metric.Guessed}
	var scores []curves.Entry
	for _, c := range found.Checkpoints {
		if c.Score != nil {
			score := &curves.Score{Metric: metric, Value: metric.Orient(*c.Score)}
			scores = append(scores, curves.Entry{Step: ringleader.Step(c.Step), Time: time.Now(), Score: score})
		}
	}
	if len(scores) > 0 {
		in.record(ctx, heir.Storing, scores)
	}
	return found, nil
}
