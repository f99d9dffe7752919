package coordinator

import (
	"cmp"
	"maps"
	"math"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// listSpared returns the steps that retention must not delete at a commit: the steps that await a
// score, and the last step without a NaN.
func (l *leadership) listSpared(j *logpb.Job, committed *logpb.Checkpoint) []int64 {
	steps := l.listUndecided(j)
	if c := findLastSound(j); c != nil && committed.Nan {
		steps = append(steps, c.Step)
	}
	return steps
}

// retireEvaluated applies retention after the evaluation of a step that a later commit had to
// spare. It cannot wait for the next commit, for which the store may have no room.
func (l *leadership) retireEvaluated(id string, step int64) error {
	view := l.c.fsm.View()
	j := view.Job(id)
	newest := state.NewestCheckpoint(j)
	if step >= newest.GetStep() || findRankedPeriod(j) == 0 || view.LogVersion() < retireVersion {
		return nil
	}
	applied := &logpb.RetentionApplied{JobId: id, InUse: l.listInUse(j), Evaluating: l.listSpared(j, newest)}
	r, refused, err := l.proposeCommand(&logpb.Command{Command: &logpb.Command_RetentionApplied{RetentionApplied: applied}})
	if err == nil && refused == nil && len(r.Retire) > 0 {
		l.sendToMembers(j, newCommitted(r.Job, newest, l.listDeletable(r.Job, r.Retire)))
	}
	return err
}

// findLastSound returns the job's newest checkpoint without a NaN in its optimizer's state, or nil.
func findLastSound(j *logpb.Job) *logpb.Checkpoint {
	for _, c := range slices.Backward(j.Checkpoints) {
		if !c.Nan && c.Refused == "" {
			return c
		}
	}
	return nil
}

// listUndecided returns the steps that lack a score, and may be the best: their evaluation still
// runs or will be repeated, or no evaluation has returned the job's metric. Rank 0 reports every
// evaluation, also those that fail or are skipped. An evaluation ends with its gang.
func (l *leadership) listUndecided(j *logpb.Job) (steps []int64) {
	spec, err := job.FromCanonical(j.Spec)
	if err != nil || spec.How.Evaluate.Every == 0 || j.Demand.KeepBest == 0 {
		return nil
	}
	evaluated, hasScores := l.partsOf(j).evaluated, state.BestCheckpoint(j) != nil
	maps.DeleteFunc(evaluated, func(step int64, _ bool) bool {
		return len(j.Checkpoints) > 0 && step < j.Checkpoints[0].Step
	})
	for _, c := range j.Checkpoints {
		isRunning := c.Generation == state.Current(j).Number && !evaluated[c.Step]
		if c.Score == nil && c.Step%spec.How.Evaluate.Every == 0 && (isRunning || !hasScores || !hasEvaluation(j, c.Step)) {
			steps = append(steps, c.Step)
		}
	}
	return steps
}

// hasEvaluation tells whether the job's history has an evaluation of a step, with any result.
func hasEvaluation(j *logpb.Job, step int64) bool {
	return slices.ContainsFunc(j.Events, func(e *logpb.Event) bool {
		return e.Detail.GetKind() == history.KindEvaluation && e.Detail.Step == step
	})
}

// findUnevaluated returns the newest checkpoint whose evaluation an earlier gang has abandoned, or
// nil.
func findUnevaluated(j *logpb.Job) *rpcpb.CheckpointInfo {
	spec, err := job.FromCanonical(j.Spec)
	if err != nil || spec.How.Evaluate.Every == 0 {
		return nil
	}
	for _, c := range slices.Backward(state.ListRanked(j)) {
		isEarlier := c.Found || c.Generation > 0 && c.Generation < state.Current(j).GetNumber()
		if isEarlier && c.Score == nil && c.Refused == "" && c.Step%spec.How.Evaluate.Every == 0 && !hasEvaluation(j, c.Step) {
			return describeCheckpoint(c)
		}
	}
	return nil
}

// findInheritURL returns the checkpoint of the run whose best checkpoints the job has yet to
// inherit, or an empty text. A fork begins a ranking of its own.
func findInheritURL(j *logpb.Job) string {
	if d := j.Demand; !d.Inherits || d.Fork || d.KeepBest == 0 || len(j.Checkpoints) > 0 {
		return ""
	}
	return j.ResumeUrl
}

// addInheritance adds to a commit what rank 0 has found in the run that the job resumes.
func addInheritance(c *logpb.CheckpointCommitted, j *logpb.Job, found *rpcpb.Inheritance) {
	if found == nil || findInheritURL(j) == "" {
		return
	}
	c.InheritedMetric = logMetric(found.Metric)
	for _, f := range found.Checkpoints {
		if isOwnDir(f.Directory) && f.Step <= j.ResumeStep && !math.IsNaN(f.GetScore()) {
			c.Inherited = append(c.Inherited, &logpb.Checkpoint{
				Step: f.Step, Directory: f.Directory, StateDigest: f.StateDigest, ManifestSha256: f.ManifestSha256,
				Score: f.Score, Found: slices.Contains(found.Unscored, f.Step),
			})
		}
	}
	slices.SortStableFunc(c.Inherited, func(a, b *logpb.Checkpoint) int { return cmp.Compare(a.Step, b.Step) })
}

// isOwnDir tells whether a name is that of a checkpoint directly below a store.
func isOwnDir(name string) bool { return checkpoints.IsDir(name) && path.Base(name) == name }

// listStoreMates returns the other jobs with the store of a job.
func (l *leadership) listStoreMates(j *logpb.Job) (mates []*logpb.Job) {
	for _, url := range []string{j.Demand.Store, j.Demand.StorePlace} {
		for other := range l.c.fsm.View().JobsAt(place.Of(url), false) {
			if other.Id != j.Id && !slices.Contains(mates, other) {
				mates = append(mates, other)
			}
		}
	}
	return mates
}

// listInUse returns the directories in the job's store that retention must not delete: checkpoints
// that a waiting job will start from, the final checkpoints of the store's earlier jobs, and other
// people's checkpoints. Identical jobs write to the same directory names.
func (l *leadership) listInUse(j *logpb.Job) (directories []string) {
	spared, known := l.listAwaited(), slices.Concat(j.Checkpoints, j.Earlier, j.Inherited)
	for _, other := range l.listStoreMates(j) {
		for _, c := range state.ListCheckpoints(other) {
			known = append(known, c)
			spared[c.Directory] = spared[c.Directory] || other.Owner != j.Owner
		}
	}
	for _, r := range j.Retired {
		known = append(known, &logpb.Checkpoint{Directory: r.Directory})
	}
	if origin, err := checkpoints.DecodeOrigin(j.Start.GetOrigin()); err == nil {
		for _, c := range known {
			if step, ok := checkpoints.StepOfDir(c.Directory); ok && slices.Contains(origin.Kept, int64(step)) {
				spared[c.Directory] = true
			}
		}
	}
	for _, c := range known {
		if spared[c.Directory] {
			directories, spared[c.Directory] = append(directories, c.Directory), false
		}
	}
	return directories
}

// listDeletable returns the directories that rank 0 deletes after a commit, which has retired some.
// It looks for their use again, since a submission may have come during the commit.
func (l *leadership) listDeletable(j *logpb.Job, retired []string) []string {
	inUse := l.listInUse(j)
	retired = slices.DeleteFunc(slices.Clone(retired), func(dir string) bool { return slices.Contains(inUse, dir) })
	return append(retired, l.listOutdated(j, inUse)...)
}

// listInherited returns the checkpoints that earlier submissions of the same run have in the job's
// store, by this cluster's records. A job that has inherited from its store needs none of them.
func (l *leadership) listInherited(j *logpb.Job) (inherited []*logpb.Checkpoint) {
	if len(j.Inherited) > 0 {
		return nil
	}
	for _, other := range l.listStoreMates(j) {
		// Scores of another metric do not say which checkpoints are best.
		ranked := j.Demand.KeepBest == 0 ||
			other.Metric.GetName() == j.Metric.GetName() && other.Metric.GetLowest() == j.Metric.GetLowest()
		if ranked && state.Ended(other) && other.Owner == j.Owner && other.Demand.JobDigest == j.Demand.JobDigest {
			inherited = append(inherited, other.Checkpoints...)
		}
	}
	return inherited
}

// findBest returns the checkpoint that keep_best keeps first, or nil. A resumed job may have it
// from an earlier submission.
func (l *leadership) findBest(j *logpb.Job) *logpb.Checkpoint {
	if j.Demand.KeepBest == 0 || j.ResumeUrl == "" || state.IsArchived(j) {
		return state.BestCheckpoint(j)
	}
	before := slices.DeleteFunc(l.listInherited(j), func(c *logpb.Checkpoint) bool { return c.Step > j.ResumeStep })
	return state.BestCheckpoint(j, before...)
}

// listOutdated returns the directories of checkpoints that earlier submissions of the same run have
// left in the job's store and that the job's retention does not keep. It returns each of them once
// in a generation. Jobs that this cluster has trained have scores. The list of the submission also
// has the checkpoints that another cluster has stored.
func (l *leadership) listOutdated(j *logpb.Job, inUse []string) (directories []string) {
	if findLastSound(j) == nil {
		return nil // one of them is the last without a NaN
	}
	run, known := state.ListRanked(j), map[string]bool{}
	for _, c := range run {
		known[c.Directory] = true
	}
	newest := state.NewestCheckpoint(j).GetStep()
	add := func(c *logpb.Checkpoint) {
		if !known[c.Directory] && c.Step < newest {
			known[c.Directory] = true
			run = append(run, c)
		}
	}
	for _, c := range l.listInherited(j) {
		add(c)
	}
	if j.Demand.KeepBest == 0 { // the list has no scores, and one of them may be the best
		for _, c := range j.Earlier {
			add(c)
		}
	}
	slices.SortStableFunc(run, func(a, b *logpb.Checkpoint) int { return cmp.Compare(a.Step, b.Step) })
	keep := state.StepsToKeep(j.Demand, run)
	for _, c := range run {
		if !keep[c.Step] && !slices.Contains(inUse, c.Directory) && !slices.Contains(j.Checkpoints, c) &&
			!l.partsOf(j).outdated[c.Directory] {
			l.partsOf(j).outdated[c.Directory] = true
			directories = append(directories, c.Directory)
		}
	}
	return directories
}

// earlierCheckpoints returns the checkpoints that a submission lists, by increasing step.
func earlierCheckpoints(listed []*rpcpb.CheckpointInfo, resumeStep int64) (earlier []*logpb.Checkpoint) {
	for _, c := range listed {
		if isOwnDir(c.Directory) && c.Step <= resumeStep {
			earlier = append(earlier, &logpb.Checkpoint{Step: c.Step, Directory: c.Directory})
		}
	}
	slices.SortStableFunc(earlier, func(a, b *logpb.Checkpoint) int { return cmp.Compare(a.Step, b.Step) })
	return earlier
}
