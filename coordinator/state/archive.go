package state

import (
	"bytes"
	"crypto/sha256"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A job that ended long ago is archived: the state keeps its key, so that the same submission does
// not train again, and its outcome, but not its spec and its histories.

// IsArchived reports whether the state has only the key, the id and the outcome of the job.
func IsArchived(j *logpb.Job) bool { return len(j.SpecSha256) > 0 }

// HasSpec reports whether the job was submitted with this spec.
func HasSpec(j *logpb.Job, spec []byte) bool {
	if !IsArchived(j) {
		return bytes.Equal(j.Spec, spec)
	}
	sum := sha256.Sum256(spec)
	return bytes.Equal(j.SpecSha256, sum[:])
}

// archiveLimit is MaxArchived, except in a test.
var archiveLimit = MaxArchived

// archiveOldJobs archives the oldest ended jobs above MaxEndedJobs. A job without a key is
// forgotten instead.
func (s *State) archiveOldJobs() {
	v := &s.view
	for j := range v.Jobs() {
		switch {
		case v.JobCount()-v.unfinished-v.archived <= MaxEndedJobs:
			return
		case !Ended(j) || IsArchived(j):
		case j.Key == "":
			v.removeJob(j)
		default:
			v.putJob(j, archivedJob(j))
		}
	}
}

// forgetOldJobs forgets the oldest archived jobs above archiveLimit.
func (s *State) forgetOldJobs() {
	for j := range s.view.Jobs() {
		if s.view.archived <= archiveLimit {
			return
		}
		if IsArchived(j) {
			s.view.removeJob(j)
		}
	}
}

func archivedJob(j *logpb.Job) *logpb.Job {
	sum := sha256.Sum256(j.Spec)
	return &logpb.Job{
		Id: j.Id, Key: j.Key, SpecSha256: sum[:], ResumeUrl: j.ResumeUrl, ResumeStep: j.ResumeStep,
		Owner: j.Owner, Request: j.Request,
		Demand: &logpb.Demand{
			Name: j.Demand.Name, JobDigest: j.Demand.JobDigest, Store: j.Demand.Store, Steps: j.Demand.Steps,
		},
		SubmittedIndex: j.SubmittedIndex, SubmittedMs: j.SubmittedMs, EndedMs: j.EndedMs, State: j.State, Reason: j.Reason,
	}
}
