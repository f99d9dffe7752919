package state

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// CurrentSpec returns the spec of a job with the changes since its submission.
func CurrentSpec(j *logpb.Job) []byte {
	if len(j.ChangedSpec) > 0 {
		return j.ChangedSpec
	}
	return j.Spec
}

// changeJob replaces "how" of a job. What decides the bits, the shards and the store stay: gangs
// and checkpoints depend on them.
func (s *State) changeJob(j *logpb.Job, at stamp, c *logpb.JobChanged) error {
	d := c.GetDemand()
	switch {
	case c.HasEnded:
		return s.moveEndedJob(j, at, c)
	case Ended(j):
		return fmt.Errorf("change: %w: it is %s", ErrState, describeState(j))
	case c.Changes != j.Changes:
		return fmt.Errorf("change: %w: another change came first", ErrStale)
	case d.GetJobDigest() != j.Demand.JobDigest || d.Shards != j.Demand.Shards ||
		d.Store != j.Demand.Store || d.Device != j.Demand.Device || d.Mixed != j.Demand.Mixed ||
		d.Unpinned != j.Demand.Unpinned:
		return fmt.Errorf("change: %w: another job digest, store or device", ErrInvalid)
	case !s.view.hasQueue(d.Queue):
		return fmt.Errorf("change: %w", s.view.missingQueue(d.Queue))
	case d.MinWorkers < 1 || d.MaxWorkers < d.MinWorkers || d.Shards < d.MinWorkers || len(c.Spec) > MaxSpec:
		return fmt.Errorf("change: %w: workers %d..%d of %d shards, spec of %d bytes",
			ErrInvalid, d.MinWorkers, d.MaxWorkers, d.Shards, len(c.Spec))
	}
	j.ChangedSpec, j.Demand, j.Changes = c.Spec, proto.CloneOf(d), j.Changes+1
	j.SharesFiles = j.SharesFiles || c.SharesFiles
	addEvent(j, at, history.Changed(c.Person, c.Text))
	return nil
}

// moveEndedJob changes the queue of an ended job, which decides who may read it.
func (s *State) moveEndedJob(j *logpb.Job, at stamp, c *logpb.JobChanged) error {
	queue := c.Demand.GetQueue()
	switch {
	case !Ended(j) || c.Changes != j.Changes:
		return fmt.Errorf("change: %w: another change came first", ErrStale)
	case j.Deleting:
		return fmt.Errorf("change: %w: it is being deleted", ErrState)
	case !s.view.hasQueue(queue):
		return fmt.Errorf("change: %w", s.view.missingQueue(queue))
	}
	j.Demand.Queue = queue
	j.SharesFiles = j.SharesFiles || c.SharesFiles
	j.Changes++
	if !IsArchived(j) {
		j.ChangedSpec = c.Spec
		addEvent(j, at, history.Changed(c.Person, c.Text))
	}
	return nil
}
