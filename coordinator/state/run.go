package state

import (
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// RunsVersion is the version of the log from which Job.checkpoints is the one list of a job's run.
// Job.earlier and Job.inherited then only hold the workers' reports until the job's first commit.
const RunsVersion = 9

// FindInheritURL returns the checkpoint of the run whose best checkpoints the job has yet to
// inherit, or an empty text.
func FindInheritURL(j *logpb.Job) string {
	if !InheritsBest(j) || len(j.Checkpoints) > 0 {
		return ""
	}
	return j.ResumeUrl
}

// InheritsBest reports whether a job ranks the checkpoints of a run that it resumes with its own. A
// fork begins a ranking of its own.
func InheritsBest(j *logpb.Job) bool {
	d := j.Demand
	return j.ResumeUrl != "" && d.Inherits && !d.Fork && d.KeepBest != 0
}

// joinRun moves the checkpoints that earlier jobs of the run have stored into the job's list, where
// retention counts them. Call it with a commit that has no NaN: until then, any of them may be the
// run's last usable state.
func joinRun(j *logpb.Job) {
	before := j.Inherited
	// Job.earlier has no scores, so any of them may be the best. And if it lacks the resumed
	// checkpoint, then version 0.9 has listed another run.
	isResumed := func(c *logpb.Checkpoint) bool { return c.Directory == path.Base(j.ResumeUrl) }
	if j.Demand.KeepBest == 0 && slices.ContainsFunc(j.Earlier, isResumed) {
		before = j.Earlier
	}
	j.Inherited = nil
	j.Earlier = nil
	for _, c := range before {
		i, isTaken := checkpointAt(j, c.Step)
		if isTaken || slices.ContainsFunc(j.Retired, func(r *logpb.Retired) bool { return r.Directory == c.Directory }) {
			continue
		}
		c.Inherited = true
		if score := takeScore(j, c.Step); score != nil {
			c.Score = score
		}
		j.Checkpoints = slices.Insert(j.Checkpoints, i, c)
	}
}

// recentEvaluations is the number of steps that Job.evaluated keeps without a checkpoint. It
// exceeds the number of reports that a worker repeats to a new leader.
const recentEvaluations = 64

// HasEvaluation reports whether a step has been evaluated, with any result. The answer holds for
// the job's checkpoints and for its recent steps.
func HasEvaluation(j *logpb.Job, step int64) bool { return slices.Contains(listEvaluated(j), step) }

func listEvaluated(j *logpb.Job) (steps []int64) {
	if len(j.Evaluated) > 0 {
		return j.Evaluated
	}
	for _, e := range j.Events { // before RunsVersion, only the history tells
		if e.Detail.GetKind() == history.KindEvaluation {
			steps = append(steps, e.Detail.Step)
		}
	}
	return steps
}

// markEvaluated adds the step of an event to Job.evaluated, if the event is an evaluation.
func (s *State) markEvaluated(j *logpb.Job, event *logpb.Detail) {
	if s.view.logVersion < RunsVersion || event.GetKind() != history.KindEvaluation {
		return
	}
	steps := slices.DeleteFunc(listEvaluated(j), func(step int64) bool { return step == event.Step })
	steps = append(steps, event.Step)
	j.Evaluated = nil
	for i, step := range steps {
		if _, isStored := checkpointAt(j, step); isStored || i >= len(steps)-recentEvaluations {
			j.Evaluated = append(j.Evaluated, step)
		}
	}
}
