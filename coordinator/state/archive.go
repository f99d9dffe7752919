package state

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"slices"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A job that ended long ago is archived: the state keeps its key, so that the same submission does
// not train again, and its outcome, but not its spec and its histories. The leader first stores
// these as the job's record, and then proposes JobsArchived.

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

// maxUnarchived bounds the ended jobs that wait for a leader who cannot store their records.
const maxUnarchived = 5 * MaxEndedJobs

// JobsToArchive returns the ended jobs above MaxEndedJobs, in the order in which they ended.
func (v View) JobsToArchive() []*logpb.Job { return v.listFirstEnded(false, MaxEndedJobs) }

// listFirstEnded returns the archived jobs, or the other ended ones, without the keep jobs that
// ended last. It leaves out jobs that are being deleted.
func (v View) listFirstEnded(archived bool, keep int) (jobs []*logpb.Job) {
	if archived && v.archived <= keep || !archived && v.JobCount()-v.unfinished-v.archived <= keep {
		return nil
	}
	for j := range v.Jobs() {
		if Ended(j) && IsArchived(j) == archived && !j.Deleting {
			jobs = append(jobs, j)
		}
	}
	slices.SortStableFunc(jobs, func(a, b *logpb.Job) int { return cmp.Compare(a.EndedMs, b.EndedMs) })
	return jobs[:max(0, len(jobs)-keep)]
}

func (s *State) archiveJobs(c *logpb.JobsArchived) (Result, error) {
	for j := range s.view.Jobs() {
		if ended, named := c.EndedMs[j.Id]; named && Ended(j) && j.EndedMs == ended && !IsArchived(j) && !j.Deleting {
			s.archiveJob(j)
		}
	}
	s.boundEndedJobs()
	return Result{}, nil
}

// boundEndedJobs archives and forgets the jobs for which the state has no room.
func (s *State) boundEndedJobs() {
	if !s.view.HasUpkeep() {
		s.archiveOldJobs()
		s.forgetOldJobs()
		return
	}
	for _, j := range s.view.listFirstEnded(false, maxUnarchived) {
		s.archiveJob(j)
	}
	for _, j := range s.view.listFirstEnded(true, archiveLimit) {
		s.view.removeJob(j)
	}
}

func (s *State) archiveJob(j *logpb.Job) {
	a := Archived(j)
	if s.view.logVersion >= JobUsageVersion {
		a.EarlierDeviceMs = DeviceMs(j, j.EndedMs)
	}
	s.view.putJob(j, a)
}

// Archived returns what the state keeps of an ended job.
func Archived(j *logpb.Job) *logpb.Job {
	a := archivedJob(j)
	a.Demand.Admission, a.Kept, a.Extremes = j.Demand.Admission, j.Kept, j.Extremes
	a.Demand.Queue, a.Demand.StorePlace, a.Mark, a.Metric = j.Demand.Queue, j.Demand.StorePlace, j.Mark, j.Metric
	a.Pruned = j.Pruned
	a.SharesFiles = j.SharesFiles
	a.Moves = j.Moves
	a.Demand.Inherits = j.Demand.Inherits
	a.Demand.StoredFiles = j.Demand.StoredFiles
	a.Outcome = &logpb.Outcome{Newest: NewestCheckpoint(j), Best: BestCheckpoint(j), Archive: ProjectOf(j)}
	return a
}

// ListCheckpoints returns the job's own checkpoints by increasing step. Of an archived job it
// returns the best and the newest one.
func ListCheckpoints(j *logpb.Job) []*logpb.Checkpoint {
	switch o := j.Outcome; {
	case o.GetNewest() == nil:
		return slices.DeleteFunc(slices.Clone(j.Checkpoints), (*logpb.Checkpoint).GetInherited)
	case o.Best == nil || o.Best.Step == o.Newest.Step:
		return []*logpb.Checkpoint{o.Newest}
	default:
		return []*logpb.Checkpoint{o.Best, o.Newest}
	}
}

// ProjectOf returns the job's what.program.archive, or the archive of its stored files. It is empty
// without either, and if an earlier version has archived the job.
func ProjectOf(j *logpb.Job) string {
	var spec struct {
		What struct{ Program struct{ Archive string } }
	}
	_ = json.Unmarshal(j.Spec, &spec) // an archived job has no spec
	return cmp.Or(spec.What.Program.Archive, j.Demand.GetStoredFiles().GetArchive(), j.Outcome.GetArchive())
}

// archiveOldJobs is the rule before UpkeepBegan. It archives the ended jobs above MaxEndedJobs that
// were submitted first. A job without a key is forgotten instead.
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

// forgetOldJobs is the rule before UpkeepBegan. It forgets the archived jobs above archiveLimit
// that were submitted first.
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
		Owner: j.Owner, Request: j.Request, Start: archivedStart(j.Start),
		Demand: &logpb.Demand{
			Name: j.Demand.Name, JobDigest: j.Demand.JobDigest, Store: j.Demand.Store, Steps: j.Demand.Steps,
		},
		SubmittedIndex: j.SubmittedIndex, SubmittedMs: j.SubmittedMs, EndedMs: j.EndedMs, State: j.State, Reason: j.Reason,
	}
}
