package coordinator

import (
	"cmp"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// describeJob returns a job as people see it, from the log and from the leader's own knowledge.
func (l *leadership) describeJob(j *logpb.Job) *rpcpb.JobInfo {
	i := l.summarizeJob(j)
	i.Spec, i.Generations, i.Checkpoints = state.CurrentSpec(j), nil, nil
	for _, g := range j.Generations {
		i.Generations = append(i.Generations, describeGeneration(g))
	}
	for _, c := range j.Checkpoints {
		if c.Refused == "" {
			i.Checkpoints = append(i.Checkpoints, describeCheckpoint(c))
		}
	}
	for _, e := range j.Events {
		i.Events = append(i.Events, &rpcpb.Event{Number: e.Number, TimeMs: e.TimeMs, Text: e.Text})
	}
	return i
}

func describeGeneration(g *logpb.Generation) *rpcpb.GenerationInfo {
	return &rpcpb.GenerationInfo{
		Number: g.Number, FirstStep: g.ResumeStep, Reason: g.Reason, CreatedMs: g.CreatedMs, Members: memberIDs(g),
	}
}

// memberIDs returns the ids of a generation's workers, by rank.
func memberIDs(g *logpb.Generation) (ids []string) {
	for _, m := range g.Members {
		ids = append(ids, m.WorkerId)
	}
	return ids
}

func describeCheckpoint(c *logpb.Checkpoint) *rpcpb.CheckpointInfo {
	return &rpcpb.CheckpointInfo{Step: c.Step, Directory: c.Directory, StateDigest: c.StateDigest,
		ManifestSha256: c.ManifestSha256, Generation: c.Generation, Final: c.Final, Score: c.Score}
}

// summarizeJob returns a job as a list shows it: without spec and events, and with only the newest
// generation and checkpoint.
func (l *leadership) summarizeJob(j *logpb.Job) *rpcpb.JobInfo {
	p := l.public.Load()
	i := &rpcpb.JobInfo{
		Id: j.Id, Name: j.Demand.Name, State: shownState(j), Reason: j.Reason, JobDigest: j.Demand.JobDigest,
		SubmittedMs: j.SubmittedMs, EndedMs: j.EndedMs, Progress: newestProgress(j, p.progress[j.Id]),
		Owner: j.Owner, Key: j.Key,
		MaxWorkers: j.Demand.MaxWorkers,
	}
	i.Steps = cmp.Or(j.Demand.Steps, i.Progress.GetSteps())
	if n := len(j.Events); n > 0 && j.State == logpb.JobState_JOB_STATE_FINISHING &&
		strings.HasPrefix(j.Events[n-1].Text, finalCheckpointPrefix) {
		i.Reason = j.Events[n-1].Text
	}
	if note := p.notes[j.Id]; note != "" && !state.Ended(j) && j.State != logpb.JobState_JOB_STATE_PAUSED {
		i.Reason = note
	}
	switch j.Wish {
	case logpb.JobAction_JOB_ACTION_PAUSE:
		i.Reason = cmp.Or(j.WishReason, "pause requested") + ", with a checkpoint after the step: " + i.Reason
	case logpb.JobAction_JOB_ACTION_CANCEL:
		i.Reason = "cancel requested, after the step: " + i.Reason
	}
	if g := state.Current(j); g != nil {
		i.Generations = append(i.Generations, describeGeneration(g))
	}
	if c := state.NewestCheckpoint(j); c != nil {
		i.Checkpoints = append(i.Checkpoints, describeCheckpoint(c))
	}
	return i
}

// newestProgress returns the newer of the leader's progress and the progress mark in the log.
func newestProgress(j *logpb.Job, fine *rpcpb.Progress) *rpcpb.Progress {
	m := j.Mark
	if m == nil || fine != nil && fine.Generation >= m.Generation {
		return fine
	}
	return &rpcpb.Progress{
		JobId: j.Id, Generation: m.Generation, Step: m.Step, Steps: m.Steps,
		Loss: m.Loss, Users: m.Users, Tokens: m.Tokens, TimeMs: m.TimeMs,
	}
}

// shownState returns the state of the service that has the name of the job's state in the log.
func shownState(j *logpb.Job) rpcpb.JobState {
	return rpcpb.JobState(rpcpb.JobState_value[logpb.JobState_name[int32(j.State)]])
}

// loggedAction returns the action of the log that has the same name. An unknown action becomes the
// unspecified one, which the state refuses.
func loggedAction(a rpcpb.JobAction) logpb.JobAction {
	return logpb.JobAction(logpb.JobAction_value[a.String()])
}
