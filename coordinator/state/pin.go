package state

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A caller who cannot read a job's data submits the job without the digest of the data. DataPinned
// then completes the job before its first generation.

// WaitsForPin reports whether the job needs a DataPinned before its first generation.
func WaitsForPin(j *logpb.Job) bool { return j.Demand.GetUnpinned() && !Ended(j) }

// AwaitsFork reports whether the job is a fork that has no checkpoint of its own.
func AwaitsFork(j *logpb.Job) bool { return j.Demand.GetFork() && NewestCheckpoint(j) == nil }

// FailedUnopened reports whether the job has failed before any worker could complete it.
func FailedUnopened(j *logpb.Job) bool {
	return j.GetDemand().GetUnpinned() && j.State == logpb.JobState_JOB_STATE_FAILED
}

// releaseKey takes the key from a job, which then has only its id.
func (s *State) releaseKey(old *logpb.Job) {
	j := proto.CloneOf(old)
	j.Key = ""
	s.view.removeJob(old)
	s.view.putJob(nil, j)
}

// pinData completes a job. The report of a second worker changes nothing.
func (s *State) pinData(j *logpb.Job, r *Result, at stamp, c *logpb.DataPinned) error {
	if !WaitsForPin(j) {
		r.Duplicate = true
		return nil
	}
	if c.Changes != j.Changes {
		return fmt.Errorf("pin data: %w: the job was changed meanwhile", ErrStale)
	}
	d := c.GetDemand()
	if d == nil || d.Unpinned || len(c.Spec) > MaxSpec || c.ResumeStep < 0 {
		return fmt.Errorf("pin data: %w: want a complete spec of at most %d bytes and a step of at least 0",
			ErrInvalid, MaxSpec)
	}
	for other := range s.view.Jobs() {
		if other.Id != j.Id && !Ended(other) && other.Demand.Store == d.Store &&
			other.Demand.JobDigest != d.JobDigest && !other.Demand.Unpinned {
			return fmt.Errorf("pin data: %w: how.store %s belongs to job %s, which has not ended; want a store for each job",
				ErrState, d.Store, other.Id)
		}
	}
	sum := sha256.Sum256(j.Spec)
	j.Request = &logpb.Request{SpecSha256: sum[:], ResumeUrl: j.ResumeUrl}
	j.Spec, j.ChangedSpec, j.Demand, j.ResumeUrl, j.ResumeStep = c.Spec, nil, proto.CloneOf(d), c.ResumeUrl, c.ResumeStep
	if j.Start != nil {
		j.Start.Continues = c.Continues
	}
	addEvent(j, at, history.DataRead(c.WorkerId, d.JobDigest))
	return nil
}

// repeatsRequest reports whether a submission equals the one that a DataPinned has completed.
func repeatsRequest(old *logpb.Job, c *logpb.JobSubmitted) bool {
	if old.Request == nil {
		return false
	}
	sum := sha256.Sum256(c.Spec)
	return bytes.Equal(old.Request.SpecSha256, sum[:]) && old.Request.ResumeUrl == c.ResumeUrl
}
