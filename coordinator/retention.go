package coordinator

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// listEvaluating returns the steps of the job's present gang whose evaluation may still run. Rank 0
// reports every evaluation, also those that fail or are skipped. An evaluation ends with its gang.
func (l *leadership) listEvaluating(j *logpb.Job) (steps []int64) {
	spec, err := job.FromCanonical(j.Spec)
	if err != nil || spec.How.Evaluate.Every == 0 || j.Demand.KeepBest == 0 {
		return nil
	}
	evaluated := l.partsOf(j).evaluated
	maps.DeleteFunc(evaluated, func(step int64, _ bool) bool {
		return len(j.Checkpoints) > 0 && step < j.Checkpoints[0].Step
	})
	for _, c := range j.Checkpoints {
		if c.Generation == state.Current(j).Number && c.Score == nil && c.Step%spec.How.Evaluate.Every == 0 &&
			!evaluated[c.Step] {
			steps = append(steps, c.Step)
		}
	}
	return steps
}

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

// listInUse returns the directories in the job's store that its retention must spare: those with
// which jobs still have to begin, and those of other people's jobs. An equal job has equal names.
func (l *leadership) listInUse(j *logpb.Job) (directories []string) {
	spared, known := l.listAwaited(), slices.Concat(j.Checkpoints, j.Earlier)
	for _, other := range l.listStoreMates(j) {
		for _, c := range state.ListCheckpoints(other) {
			known = append(known, c)
			spared[c.Directory] = spared[c.Directory] || other.Owner != j.Owner
		}
	}
	for _, r := range j.Retired {
		known = append(known, &logpb.Checkpoint{Directory: r.Directory})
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
// store.
func (l *leadership) listInherited(j *logpb.Job) (inherited []*logpb.Checkpoint) {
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
	run, known := slices.Clone(j.Checkpoints), map[string]bool{}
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
func earlierCheckpoints(r *rpcpb.SubmitJobRequest) (earlier []*logpb.Checkpoint) {
	for _, c := range r.Earlier {
		if checkpoints.IsDir(c.Directory) && path.Base(c.Directory) == c.Directory && c.Step <= r.ResumeStep {
			earlier = append(earlier, &logpb.Checkpoint{Step: c.Step, Directory: c.Directory})
		}
	}
	slices.SortStableFunc(earlier, func(a, b *logpb.Checkpoint) int { return cmp.Compare(a.Step, b.Step) })
	return earlier
}
