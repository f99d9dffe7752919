package state

import (
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Check returns every violated invariant. proto/logpb states the invariants beside the
// fields.
func (v View) Check() error {
	var errs []error
	want := View{Index: v.Index, workers: v.workers, queues: v.queues}
	for j := range v.Jobs() {
		errs = append(errs, want.checkNext(j)...)
		want.putJob(nil, j)
	}
	if !want.index.equal(v.index) {
		errs = append(errs, errors.New("the index differs from the jobs"))
	}
	if n := v.WorkerCount(); n > MaxWorkers {
		errs = append(errs, fmt.Errorf("%d workers, at most %d", n, MaxWorkers))
	}
	return errors.Join(errs...)
}

// checkNext checks a job that is to follow the jobs of the view.
func (v View) checkNext(j *logpb.Job) (errs []error) {
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("job %s: "+format, append([]any{j.Id}, args...)...))
	}
	if v.Job(j.Id) != nil {
		bad("another job has the same id")
	}
	if other := v.JobOf(j.Owner, j.Key); other != nil {
		bad("job %s has the same key", other.Id)
	}
	for _, m := range gangMembers(j) {
		if other := v.GangOf(m.WorkerId); other != nil {
			bad("worker %s is in the gang of job %s too", m.WorkerId, other.Id)
		}
		if v.Worker(m.WorkerId) == nil {
			bad("worker %s of its gang is not registered", m.WorkerId)
		}
	}
	if !Ended(j) && !v.hasQueue(j.Demand.GetQueue()) {
		bad("its queue %q does not exist", j.Demand.GetQueue())
	}
	for _, err := range checkJob(j) {
		bad("%w", err)
	}
	return errs
}

func checkJob(j *logpb.Job) (errs []error) {
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if j.Demand == nil {
		bad("no demand")
	}
	if j.State == logpb.JobState_JOB_STATE_UNSPECIFIED || j.Reason == "" {
		bad("state %s with reason %q", StateName(j.State), j.Reason)
	}
	if Ended(j) != (j.EndedMs > 0) {
		bad("%s, ended at %d", StateName(j.State), j.EndedMs)
	}
	if j.Deleting && !Ended(j) {
		bad("%s and being deleted", StateName(j.State))
	}
	if Live(j) && Current(j) == nil {
		bad("%s without a generation", StateName(j.State))
	}
	if j.WishReason != "" && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED {
		bad("the reason %q without a wish", j.WishReason)
	}
	if j.Wish != logpb.JobAction_JOB_ACTION_UNSPECIFIED && !Live(j) {
		bad("%s with the wish %s", StateName(j.State), j.Wish)
	}
	if IsArchived(j) && (!Ended(j) || len(j.Spec)+len(j.Events)+len(j.Generations)+len(j.Checkpoints) > 0) {
		bad("%s and archived with spec or histories", StateName(j.State))
	}
	if j.State == logpb.JobState_JOB_STATE_SUCCEEDED && !anyFinal(j) && !IsArchived(j) {
		bad("succeeded without a final checkpoint")
	}
	if len(j.Events) > MaxEvents || len(j.Generations) > MaxGenerations ||
		len(j.Checkpoints) > MaxCheckpoints || len(j.Scores) > MaxScores || len(j.Disputes) > MaxDisputes {
		bad("%d events, %d generations, %d checkpoints, %d scores, %d disputes",
			len(j.Events), len(j.Generations), len(j.Checkpoints), len(j.Scores), len(j.Disputes))
	}
	for i := 1; i < len(j.Events); i++ {
		if j.Events[i].Number != j.Events[i-1].Number+1 {
			bad("event %d after %d", j.Events[i].Number, j.Events[i-1].Number)
		}
	}
	if k := j.Sketch; k != nil && (len(k.Losses) != len(k.Steps) || len(k.UsersPerS) != len(k.Steps)) {
		bad("a sketch with %d steps, %d losses and %d speeds", len(k.Steps), len(k.Losses), len(k.UsersPerS))
	}
	errs = append(errs, checkGenerations(j)...)
	errs = append(errs, checkDisputes(j)...)
	return append(errs, checkCheckpoints(j)...)
}

func anyFinal(j *logpb.Job) bool {
	for _, c := range j.Checkpoints {
		if c.Final {
			return true
		}
	}
	return false
}

func checkGenerations(j *logpb.Job) (errs []error) {
	for i, g := range j.Generations {
		if i > 0 && g.Number != j.Generations[i-1].Number+1 {
			errs = append(errs, fmt.Errorf("generation %d after %d", g.Number, j.Generations[i-1].Number))
		}
		if err := errors.Join(checkShards(g, int(j.Demand.GetShards())), checkAbsences(g)); err != nil {
			errs = append(errs, fmt.Errorf("generation %d: %w", g.Number, err))
		}
		isAlike := numerics.AreAlike(g.NumericsClass, j.NumericsClass, j.Demand.GetProgram())
		if !j.Demand.GetMixed() && g.Number > max(j.MovedAfter, j.BeganAfter) && !isAlike {
			errs = append(errs, fmt.Errorf("generation %d is of numerics class %q, the job of %q",
				g.Number, g.NumericsClass, j.NumericsClass))
		}
	}
	return errs
}

func checkCheckpoints(j *logpb.Job) (errs []error) {
	kept := map[string]bool{}
	for i, c := range j.Checkpoints {
		kept[c.Directory] = true
		if i > 0 && c.Step <= j.Checkpoints[i-1].Step {
			errs = append(errs, fmt.Errorf("checkpoint at step %d after %d", c.Step, j.Checkpoints[i-1].Step))
		}
		if c.Generation > Current(j).GetNumber() {
			errs = append(errs, fmt.Errorf("checkpoint at step %d of generation %d", c.Step, c.Generation))
		}
	}
	for i, s := range j.Scores {
		if _, found := checkpointAt(j, s.Step); found || i > 0 && s.Step <= j.Scores[i-1].Step {
			errs = append(errs, fmt.Errorf("score of step %d: there is a checkpoint, or it is out of order", s.Step))
		}
	}
	for _, r := range j.Retired {
		if kept[r.Directory] {
			errs = append(errs, fmt.Errorf("checkpoint %s is kept and retired", r.Directory))
		}
	}
	return errs
}
