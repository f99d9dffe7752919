package coordinator

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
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

// listOutdated returns the directories of checkpoints that earlier submissions of the same run have
// left in the job's store and that the job's retention does not keep. It returns each of them once
// in a generation. Jobs that this cluster has trained have scores. The list of the submission also
// has the checkpoints that another cluster has stored.
func (l *leadership) listOutdated(j *logpb.Job) (directories []string) {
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
	for other := range l.c.fsm.View().Jobs() {
		if other.Id != j.Id && state.Ended(other) && state.SameStore(other.Demand, j.Demand) &&
			other.Demand.JobDigest == j.Demand.JobDigest {
			for _, c := range other.Checkpoints {
				add(c)
			}
		}
	}
	if j.Demand.KeepBest == 0 { // the list has no scores, and one of them may be the best
		for _, c := range j.Earlier {
			add(c)
		}
	}
	slices.SortStableFunc(run, func(a, b *logpb.Checkpoint) int { return cmp.Compare(a.Step, b.Step) })
	keep, inUse := state.StepsToKeep(j.Demand, run), l.listInUse(j)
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
