package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/curves"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// A job that resumes a run keeps the best checkpoints of that run as its own. Before its first
// checkpoint, rank 0 ranks the run's checkpoints and copies the best into the job's store, unless
// they are there. The leader learns of them with the commit, and its retention ranks them too.

// inheritance belongs to the saver's goroutine, except for storing.
type inheritance struct {
	url     string // of the checkpoint that the job resumes; empty: there is nothing to inherit
	spec    *job.Spec
	rules   rankingRules
	origins *originWriter
	curves  *curves.Recorder
	open    func(ctx context.Context, url string) (checkpoints.Store, error)
	note    func(text string) // adds a line to the job's history

	isDone  bool
	found   *rpcpb.Inheritance // nil: nothing
	storing atomic.Int64       // the step of the newest checkpoint that the generation has begun
}

func newInheritance(g *generation) *inheritance {
	return &inheritance{
		url:     g.assign.InheritUrl,
		spec:    &g.spec,
		rules:   g.ranking,
		origins: &g.origins,
		curves:  &g.agent.curves,
		open:    g.agent.cfg.OpenStore,
		note:    func(text string) { g.replica.note(text) },
	}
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

// inheritBest copies the best checkpoints of a run up to the one in dir, and describes all that the
// job's store then has of that run.
func (in *inheritance) inheritBest(ctx context.Context, from, to checkpoints.Store, dir string) (*rpcpb.Inheritance, error) {
	m, _, err := checkpoints.ReadManifest(ctx, from, dir)
	if err != nil || m.Job != in.spec.What.Digest() {
		return nil, err
	}
	record, errRecord := checkpoints.ReadRecord(ctx, from, dir, m)
	offered, errOffered := listRun(ctx, from, m)
	present, errPresent := listRun(ctx, to, m)
	stores := []checkpoints.Store{from}
	if to.URL() != from.URL() {
		stores = append(stores, to)
	}
	ranking, errRanking := curves.ReadRanking(ctx, in.spec.Metric(), record, m.Step, stores...)
	if errors.Is(errRanking, checkpoints.ErrCorrupt) && ranking.Scores != nil {
		errRanking = nil // checkpoints without a score are kept
	}
	if err := cmp.Or(errRecord, errOffered, errPresent, errRanking); err != nil {
		return nil, err
	}
	maps.Copy(offered, present)
	for _, step := range in.chooseInherited(&ranking, slices.Sorted(maps.Keys(offered))) {
		// The gang itself writes the checkpoint that it is storing.
		if present[step] == nil && int64(step) != in.storing.Load() {
			if err := checkpoints.Copy(ctx, from, to, offered[step].Directory); err != nil {
				return nil, err
			}
			if err := in.origins.writeOrigin(ctx, to, offered[step].Directory, false); err != nil {
				return nil, err
			}
		}
		present[step] = offered[step]
	}
	metric := ranking.Metric
	found := &rpcpb.Inheritance{Metric: &rpcpb.Metric{Name: metric.Name, Lowest: metric.Lowest, Guessed: metric.Guessed}}
	for _, step := range slices.Sorted(maps.Keys(present)) {
		c := present[step]
		if score, known := ranking.Scores[step]; known {
			c.Score = &score
			in.curves.AddEvaluation(curves.Entry{Step: step, Time: time.Now(), Score: &curves.Score{Metric: metric, Value: metric.Orient(score)}})
		} else if in.mayBeBest(&ranking, step) {
			found.Unscored = append(found.Unscored, c.Step)
		}
		found.Checkpoints = append(found.Checkpoints, c)
	}
	return found, nil
}

// listRun returns the complete checkpoints in a store that lead to the last one, by step.
func listRun(ctx context.Context, store checkpoints.Store, last *checkpoints.Manifest) (map[ringleader.Step]*rpcpb.CheckpointInfo, error) {
	all, err := checkpoints.List(ctx, store, "")
	if slices.ContainsFunc(all, func(f checkpoints.Found) bool { return f.Committed && f.Dir == last.Dir() }) {
		all, err = checkpoints.SelectRun(ctx, store, all, last.Dir())
	}
	run := map[ringleader.Step]*rpcpb.CheckpointInfo{}
	for _, f := range all {
		if !f.Committed || path.Base(f.Dir) != f.Dir || f.Step > last.Step {
			continue
		}
		m, sum, err := checkpoints.ReadManifest(ctx, store, f.Dir)
		if checkpoints.IsDamage(err) || errors.Is(err, checkpoints.ErrVersion) {
			continue
		} else if err != nil {
			return nil, err
		}
		if m.Job == last.Job {
			run[f.Step] = &rpcpb.CheckpointInfo{Step: int64(f.Step), Directory: f.Dir, StateDigest: m.State.String(), ManifestSha256: sum}
		}
	}
	return run, err
}

// chooseInherited returns those of some increasing steps that the job's retention would keep as the
// best, and those whose evaluations a stop may have abandoned.
func (in *inheritance) chooseInherited(ranking *curves.Ranking, steps []ringleader.Step) (chosen []ringleader.Step) {
	scored := slices.DeleteFunc(ranking.ListSteps(), func(s ringleader.Step) bool { _, found := slices.BinarySearch(steps, s); return !found })
	n := min(in.spec.CountBest(), len(scored))
	if chosen = slices.Clone(scored[:n]); in.spec.GuessesBest() {
		chosen = append(chosen, scored[len(scored)-n:]...)
	}
	evaluated := slices.Max(append(scored, 0))
	every := ringleader.Step(in.spec.How.Evaluate.Every)
	if i := slices.IndexFunc(steps, func(s ringleader.Step) bool { return s > evaluated && every > 0 && s%every == 0 }); i >= 0 && !in.spec.What.Stops() {
		chosen = append(chosen, steps[i])
	}
	for _, step := range steps {
		if _, isScored := ranking.Scores[step]; !isScored && in.rules.ranksStep(step) && !slices.Contains(chosen, step) {
			chosen = append(chosen, step)
		}
	}
	return chosen
}

// mayBeBest tells whether retention must keep a checkpoint whose score is unknown.
func (in *inheritance) mayBeBest(ranking *curves.Ranking, step ringleader.Step) bool {
	isValidated := in.rules.validatesStep(step)
	switch {
	case in.spec.What.Stops():
		return isValidated && (step >= ranking.Settled || in.spec.CountBest() > 1)
	case len(ranking.Scores) == 0: // the run may have had another metric, at other steps
		return true
	}
	return isValidated || isMultiple(step, ringleader.Step(in.spec.How.Evaluate.Every))
}
