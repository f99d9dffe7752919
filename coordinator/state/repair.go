package state

import (
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// newView returns the view that a snapshot contains. A job that violates an invariant costs only
// this job: it fails. A job whose id or place another job has cannot be kept.
func newView(snap *logpb.Snapshot) View {
	v := View{Index: snap.Index, revoked: snap.Revoked}
	for _, w := range snap.Workers {
		if v.WorkerCount() < MaxWorkers {
			v.workers = v.workers.with(w.Id, w)
		}
	}
	for _, q := range snap.Queues {
		v.queues = v.queues.with(q.Name, q)
	}
	for _, j := range snap.Jobs {
		if _, taken := v.jobs.get(j.SubmittedIndex); taken || v.Job(j.Id) != nil || v.JobByKey(j.Key) != nil {
			continue
		}
		if errs := v.checkNext(j); len(errs) > 0 {
			j = newBrokenJob(j, errors.Join(errs...))
		}
		v.putJob(nil, j)
	}
	return v
}

// Broken begins the reason of a job that failed because its stored state violated an invariant.
const Broken = "the coordinators' record of this job is inconsistent"

// newBrokenJob returns a failed job in the place of one that violates an invariant.
func newBrokenJob(j *logpb.Job, cause error) *logpb.Job {
	reason := fmt.Sprintf("%s: %v", Broken, cause)
	if c := NewestCheckpoint(j); c != nil {
		reason = fmt.Sprintf("%s: resume from %s; %v", Broken, CheckpointURL(j, c), cause)
	}
	failed := &logpb.Job{
		Id: j.Id, Key: j.Key, Spec: j.Spec, Demand: j.Demand, ResumeUrl: j.ResumeUrl, ResumeStep: j.ResumeStep,
		SubmittedIndex: j.SubmittedIndex, SubmittedMs: j.SubmittedMs,
	}
	if failed.Demand == nil {
		failed.Demand = &logpb.Demand{}
	}
	changeState(failed, j.SubmittedMs, logpb.JobState_JOB_STATE_FAILED, reason)
	return failed
}
