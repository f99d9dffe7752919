package coordinator

import (
	"cmp"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/history"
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
	fillGenerationEnds(i.Generations, j)
	own := state.ListCheckpoints(j)
	if i.Best != nil && !slices.ContainsFunc(own, func(c *logpb.Checkpoint) bool { return c.Step == i.Best.Step }) {
		i.Checkpoints = append(i.Checkpoints, i.Best) // inherited, and so older than the others
	}
	for _, c := range own {
		if c.Refused == "" {
			i.Checkpoints = append(i.Checkpoints, describeCheckpoint(c))
		}
	}
	for _, e := range j.Events {
		i.Events = append(i.Events, &rpcpb.Event{
			Number: e.Number, TimeMs: e.TimeMs, Text: e.Text, Detail: describeDetail(history.OfEvent(e.Detail, e.Text)),
		})
	}
	return i
}

func describeGeneration(g *logpb.Generation) *rpcpb.GenerationInfo {
	i := &rpcpb.GenerationInfo{
		Number: g.Number, FirstStep: g.ResumeStep, Reason: g.Reason, CreatedMs: g.CreatedMs, Members: memberIDs(g),
		EndedMs: g.EndedMs,
	}
	for _, a := range g.Absent {
		i.Absent = append(i.Absent, &rpcpb.AbsentMember{Worker: g.Members[a.Rank].WorkerId, SinceMs: a.SinceMs, Drained: a.Drained})
	}
	if state.ExchangesGradients(g) {
		i.RingTransport = client.NameRingTransport(g.RingGrpc)
	}
	for _, cause := range history.CausesOf(g.Causes, g.Reason) {
		i.Causes = append(i.Causes, describeDetail(cause))
	}
	return i
}

// fillGenerationEnds gives an end to each past generation for which the log records none. It ends
// when the next one begins. Before version 0.14, only the history says that it ended earlier.
func fillGenerationEnds(generations []*rpcpb.GenerationInfo, j *logpb.Job) {
	stops := map[uint64]int64{} // by generation
	var current uint64
	for _, e := range j.Events {
		switch d := history.OfEvent(e.Detail, e.Text); d.Kind {
		case history.KindGeneration:
			current = d.Generation
		case history.KindQueued, history.KindPaused, history.KindSucceeded, history.KindFailed, history.KindCancelled:
			number := cmp.Or(d.Generation, current)
			stops[number] = cmp.Or(stops[number], e.TimeMs)
		}
	}
	next := j.EndedMs
	for _, g := range slices.Backward(generations) {
		g.EndedMs = cmp.Or(g.EndedMs, stops[g.Number], next)
		next = g.CreatedMs
	}
}

func describeDetail(d history.Detail) *rpcpb.Detail {
	return &rpcpb.Detail{
		Kind: d.Kind, Cause: d.Cause, Worker: d.Worker, Job: d.Job, Step: d.Step, Generation: d.Generation, Result: d.Result,
		Objections: d.Objections,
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
		Id: j.Id, Name: j.Demand.Name, State: shownState(j), JobDigest: j.Demand.JobDigest,
		SubmittedMs: j.SubmittedMs, EndedMs: j.EndedMs, Progress: p.findProgress(j),
		Owner: j.Owner, Key: j.Key, Queue: j.Demand.Queue,
		MaxWorkers: j.Demand.MaxWorkers, Unpinned: j.Demand.Unpinned,
		Archived: state.IsArchived(j), Deleting: j.Deleting, Kept: j.Kept, ExpiresMs: l.findExpiry(j),
		Run: int32(readRunNumber(j)), StoredFiles: describeStoredFiles(j),
		DeviceMs: state.DeviceMs(j, l.c.cfg.Now().UnixMilli()),
	}
	if m := j.Metric; m != nil {
		i.Metric = &rpcpb.Metric{Name: m.Name, Lowest: m.Lowest, Guessed: m.Guessed}
	}
	if c := state.BestCheckpoint(j); c != nil {
		i.Best = describeCheckpoint(c)
	}
	// A resumed job may have a better checkpoint than all its own evaluations.
	if c, s := i.Best, j.Extremes.GetHighest(); s != nil && (c == nil || s.Score > c.GetScore()) {
		i.BestEvaluation = &rpcpb.Evaluation{Step: s.Step, Score: s.Score}
	} else if c != nil {
		i.BestEvaluation = &rpcpb.Evaluation{Step: c.Step, Score: c.GetScore()}
	}
	i.Steps = cmp.Or(j.Demand.Steps, i.Progress.GetSteps())
	reason := p.explainState(j)
	i.Reason, i.ReasonDetail = reason.Text, describeDetail(reason.Detail)
	if j.Pruned {
		i.Pruned = true
		i.Reason += "; it was pruned, so its checkpoints are gone, unless another run shares them"
	}
	if g := state.Current(j); g != nil {
		i.Generations = append(i.Generations, describeGeneration(g))
	}
	if c := state.NewestCheckpoint(j); c != nil {
		i.Checkpoints = append(i.Checkpoints, describeCheckpoint(c))
	}
	return i
}

// readRunNumber returns the number of a job's run in its store, or 0 if the job records none.
func readRunNumber(j *logpb.Job) int {
	origin, err := checkpoints.DecodeOrigin(findOrigin(j))
	if err != nil {
		return 0
	}
	return origin.Run
}

// explainState says why a job is in its state, or what it waits for.
func (k *knowledge) explainState(j *logpb.Job) history.Line {
	reason := history.Line{Detail: history.OfReason(j), Text: j.Reason}
	if n := len(j.Events); n > 0 && j.State == logpb.JobState_JOB_STATE_FINISHING {
		last := j.Events[n-1]
		if d := history.OfEvent(last.Detail, last.Text); d.Cause == history.CauseFinal {
			reason = history.Line{Detail: d, Text: last.Text}
		}
	}
	if w := k.halts[j.Id]; w != nil && j.State == logpb.JobState_JOB_STATE_RUNNING && w.Generation == state.Current(j).Number {
		reason = history.GangWaits(w.Cause, w.Step, w.Generation, reason)
	}
	if state.IsStalled(j) {
		step := reason.Step
		reason = history.WaitsAfterLoss()
		reason.Step, reason.Generation = step, state.Current(j).Number
	}
	if note := k.notes[j.Id]; note != "" && !state.Ended(j) && j.State != logpb.JobState_JOB_STATE_PAUSED {
		w := k.waits[j.Id]
		reason = history.Line{Text: note, Detail: history.Detail{
			Kind: history.KindWaiting, Cause: w.Cause, Worker: w.Worker, Job: w.Job,
			Step: reason.Step, Generation: state.Current(j).GetNumber(),
		}}
	}
	if j.Deleting {
		reason.Text = "being deleted; " + reason.Text
	}
	switch j.Wish {
	case logpb.JobAction_JOB_ACTION_PAUSE:
		return history.Pausing(j.WishReason, reason)
	case logpb.JobAction_JOB_ACTION_CANCEL:
		return history.Cancelling(reason)
	}
	return reason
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
