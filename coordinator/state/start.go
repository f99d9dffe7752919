package state

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// AwaitsStart reports whether a worker should look into the job's store before its first
// generation.
func AwaitsStart(j *logpb.Job) bool {
	return j.GetStart().GetPending() && !j.Demand.Unpinned && len(j.Generations) == 0 && !Ended(j)
}

// recordStart records where a job starts. The answer of a second worker changes nothing.
func (s *State) recordStart(j *logpb.Job, r *Result, c *logpb.StartChosen) error {
	if !AwaitsStart(j) {
		r.Duplicate = true
		return nil
	}
	if c.Continues {
		if c.ResumeUrl == "" || c.ResumeStep < 0 {
			return fmt.Errorf("choose start: %w: checkpoint %q at step %d; want a URL and a step of at least 0", ErrInvalid, c.ResumeUrl, c.ResumeStep)
		}
		j.ResumeUrl, j.ResumeStep, j.Start.Continues, j.Demand.Fork = c.ResumeUrl, c.ResumeStep, true, false
		j.Changes++ // a JobChanged that was made before would bring Demand.fork back
	}
	if (j.Start.Continues || s.view.logVersion >= RunsVersion) && !j.Demand.Admission.GetGuest() {
		j.Earlier = lastN(c.Earlier, MaxCheckpoints)
	}
	j.Start.Pending, j.Start.Origin = false, c.Origin
	return nil
}

// archivedStart keeps what the leader needs to recognise a repeated submission.
func archivedStart(s *logpb.Start) *logpb.Start {
	if s.GetResumeName() == "" && !s.GetContinues() {
		return nil
	}
	return &logpb.Start{ResumeName: s.ResumeName, Continues: s.Continues}
}
