package state

import (
	"errors"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// newView returns the view that a snapshot contains. A job that violates an invariant costs only
// this job: it fails. A job whose id or place another job has cannot be kept.
func newView(snap *logpb.Snapshot) View {
	v := View{Index: snap.Index, revoked: snap.Revoked, countedMs: snap.CountedMs, logVersion: snap.LogVersion, restore: snap.Restore}
	v.foundingID = snap.FoundingId
	v.forgotten = snap.Forgotten
	for _, w := range snap.Workers {
		if v.WorkerCount() < MaxWorkers {
			v.workers = v.workers.with(w.Id, w)
		}
	}
	for _, q := range snap.Queues {
		v.queues = v.queues.with(q.Name, q)
	}
	for _, s := range snap.Secrets {
		v.secrets = v.secrets.with(keyOfSecret(s), s)
	}
	rows := make([]entry[string, *logpb.Usage], len(snap.Usage))
	for i, u := range snap.Usage {
		rows[i] = entry[string, *logpb.Usage]{usageKey(u), u}
	}
	v.usage = v.usage.withAll(rows...)
	for _, j := range snap.Jobs {
		if _, taken := v.jobs.get(j.SubmittedIndex); taken || v.Job(j.Id) != nil || v.JobOf(j.Owner, j.Key) != nil {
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
const Broken = history.BrokenRecord

// IsBroken reports whether the job has failed because its stored state violated an invariant.
func IsBroken(j *logpb.Job) bool {
	return j.State == logpb.JobState_JOB_STATE_FAILED && history.OfReason(j).Cause == history.CauseBrokenRecord
}

// newBrokenJob returns a failed job in the place of one that violates an invariant.
func newBrokenJob(j *logpb.Job, cause error) *logpb.Job {
	resumeURL := ""
	if c := NewestCheckpoint(j); c != nil {
		resumeURL = CheckpointURL(j, c)
	}
	failed := &logpb.Job{
		Id: j.Id, Key: j.Key, Spec: j.Spec, Demand: j.Demand, ResumeUrl: j.ResumeUrl, ResumeStep: j.ResumeStep,
		SubmittedIndex: j.SubmittedIndex, SubmittedMs: j.SubmittedMs, Owner: j.Owner, Kept: j.Kept,
	}
	if failed.Demand == nil {
		failed.Demand = &logpb.Demand{}
	}
	changeState(failed, stamp{j.SubmittedMs, true}, logpb.JobState_JOB_STATE_FAILED, history.FailedByRecord(resumeURL, cause))
	return failed
}
