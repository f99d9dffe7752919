package state

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// recordDispute records that members of the current gang had different states at one step and that
// no member was found to be wrong. The job then goes back to its newest checkpoint and repeats the
// step. A random fault does not recur at the same step, so a second dispute between members of one
// numerics class means that they compute different results, and fails the job.
func (s *State) recordDispute(j *logpb.Job, r *Result, at stamp, d *logpb.Dispute) error {
	if err := requireCurrent(j, d.GetGeneration()); err != nil {
		return err
	}
	if n := len(j.Disputes); n > 0 && j.Disputes[n-1].Generation == d.Generation {
		r.Duplicate = true // every member that noticed the dispute reports the dispute
		return nil
	}
	if err := checkDispute(d, Current(j)); err != nil {
		return fmt.Errorf("dispute: %w", err)
	}
	d = proto.CloneOf(d)
	a, b, class := s.findDifference(j, d.Digests)
	members := Current(j).Members
	d.NumericsClass = class
	d.Text = BoundText(history.Digests(members[a].WorkerId, d.Digests[a], members[b].WorkerId, d.Digests[b]))
	first := earlierDispute(j.Disputes, d)
	j.Disputes = lastN(append(j.Disputes, d), MaxDisputes)
	if first == nil {
		addEvent(j, at, history.Dispute(d.Step, d.Text))
		return nil
	}
	changeState(j, at, logpb.JobState_JOB_STATE_FAILED,
		history.FailedByDispute(class, d.Step, d.Text, first.Generation, first.Text))
	return nil
}

// recordDoubts records that the states of some members of a generation are given to no one. It adds
// no event: coordinators of earlier versions refuse the entry, and must number events alike.
func recordDoubts(j *logpb.Job, d *logpb.StatesDiffered) error {
	g := FindGeneration(j, d.Generation)
	if g == nil {
		return fmt.Errorf("doubts: generation %d: %w", d.Generation, ErrNotFound)
	}
	for _, rank := range d.Doubted {
		if rank < 0 || int(rank) >= len(g.Members) {
			return fmt.Errorf("doubts: %w: rank %d of %d members", ErrInvalid, rank, len(g.Members))
		}
	}
	g.Doubted = slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Doubted, d.Doubted))))
	return nil
}

// FindGeneration returns the job's generation with this number, or nil if the job does not have it.
func FindGeneration(j *logpb.Job, number uint64) *logpb.Generation {
	for _, g := range slices.Backward(j.Generations) {
		if g.Number == number {
			return g
		}
	}
	return nil
}

// IsDisputed reports whether the states of all members of a generation are doubted.
func IsDisputed(j *logpb.Job, g *logpb.Generation) bool {
	return len(g.Doubted) == len(g.Members) ||
		slices.ContainsFunc(j.Disputes, func(d *logpb.Dispute) bool { return d.Generation == g.Number })
}

// findDifference returns the ranks of the first two members of one numerics class whose digests
// differ, and the class. If members differ only between classes, it returns two such members and no
// class.
func (s *State) findDifference(j *logpb.Job, digests []string) (a, b int, class string) {
	firsts := map[string]int{}
	for rank, m := range Current(j).Members {
		c := s.view.ClassFor(j, s.view.Worker(m.WorkerId).GetNumericsClass())
		first, found := firsts[c]
		switch {
		case !found:
			firsts[c] = rank
		case digests[first] != digests[rank]:
			return first, rank, c
		}
		if b == 0 && digests[rank] != digests[0] {
			b = rank
		}
	}
	return 0, b, ""
}

// earlierDispute returns the dispute about the same step in the same class, or nil.
func earlierDispute(list []*logpb.Dispute, d *logpb.Dispute) *logpb.Dispute {
	for _, old := range list {
		if old.Step == d.Step && old.NumericsClass == d.NumericsClass && d.NumericsClass != "" {
			return old
		}
	}
	return nil
}

// checkDispute returns an error if members of the generation cannot have found this dispute.
func checkDispute(d *logpb.Dispute, g *logpb.Generation) error {
	if d.Step < g.ResumeStep {
		return fmt.Errorf("%w: step %d, generation %d began at step %d", ErrInvalid, d.Step, g.Number, g.ResumeStep)
	}
	if len(d.Digests) != len(g.Members) {
		return fmt.Errorf("%w: %d digests of %d members", ErrInvalid, len(d.Digests), len(g.Members))
	}
	unlike := false
	for rank, digest := range d.Digests {
		if len(digest) != 16 {
			return fmt.Errorf("%w: digest %q of rank %d, want 16 hex digits", ErrInvalid, digest, rank)
		}
		unlike = unlike || digest != d.Digests[0]
	}
	if !unlike {
		return fmt.Errorf("%w: all members have digest %s at step %d", ErrInvalid, d.Digests[0], d.Step)
	}
	return nil
}

// checkDisputes checks the invariants of a job's disputes.
func checkDisputes(j *logpb.Job) (errs []error) {
	for i, d := range j.Disputes {
		if d.Generation > Current(j).GetNumber() || i > 0 && d.Generation <= j.Disputes[i-1].Generation {
			errs = append(errs, fmt.Errorf("dispute about step %d: generation %d is out of order", d.Step, d.Generation))
		}
		for _, g := range j.Generations {
			if g.Number != d.Generation {
				continue
			}
			if err := checkDispute(d, g); err != nil {
				errs = append(errs, fmt.Errorf("dispute of generation %d: %w", d.Generation, err))
			}
		}
		if old := earlierDispute(j.Disputes[:i], d); old != nil && j.State != logpb.JobState_JOB_STATE_FAILED {
			errs = append(errs, fmt.Errorf("%s after disputes about step %d in generations %d and %d",
				StateName(j.State), d.Step, old.Generation, d.Generation))
		}
	}
	return errs
}
