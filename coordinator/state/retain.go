package state

import (
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/retention"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// retireCheckpoints moves the checkpoints that retention does not keep to the job's retired list.
// The list also repeats the directories that the previous commit retired, in case that the worker
// which deletes them missed the message. Directories in use stay in the list until a commit finds
// them unused. The steps that the leader names stay too: their scores may turn out to be the best,
// for example.
func (s *State) retireCheckpoints(j *logpb.Job, committed *logpb.Checkpoint, inUse []string, evaluating []int64) {
	last := int64(-1)
	if n := len(j.Retired); n > 0 {
		last = j.Retired[n-1].ByStep
	}
	var used []*logpb.Retired
	j.Retired = slices.DeleteFunc(j.Retired, func(r *logpb.Retired) bool {
		if r.Directory != committed.Directory && slices.Contains(inUse, r.Directory) {
			used = append(used, &logpb.Retired{Directory: r.Directory, ByStep: committed.Step})
			return true
		}
		return r.ByStep != last || r.Directory == committed.Directory
	})
	keep := StepsToKeep(j.Demand, ListRanked(j))
	// After a return to an older step, a commit can be older than other checkpoints and would
	// retire itself. It stays until the next commit.
	keep[committed.Step] = true
	for _, step := range evaluating {
		keep[step] = true
	}
	stay := j.Checkpoints[:0:0]
	for _, c := range j.Checkpoints {
		if keep[c.Step] {
			stay = append(stay, c)
		} else {
			j.Retired = append(j.Retired, &logpb.Retired{Directory: c.Directory, ByStep: committed.Step})
		}
	}
	j.Checkpoints = stay
	s.boundCheckpoints(j)
	j.Retired = append(j.Retired, used...)
}

// BestStaysVersion is the version of the log from which boundCheckpoints spares the best ones.
const BestStaysVersion = 12

// boundCheckpoints drops the oldest checkpoints from a job's record if it has too many. They stay
// in the store. The best ones stay on record, in up to half of the places.
func (s *State) boundCheckpoints(j *logpb.Job) {
	surplus := len(j.Checkpoints) - MaxCheckpoints
	if surplus <= 0 {
		return
	}
	var best []int64
	if s.view.logVersion >= BestStaysVersion {
		policy := readPolicy(j.Demand)
		policy.Best = min(max(policy.Best, 1), MaxCheckpoints/4)
		best = policy.ListBest(describeRun(j.Checkpoints))
	}
	j.Checkpoints = slices.DeleteFunc(j.Checkpoints, func(c *logpb.Checkpoint) bool {
		if surplus == 0 || slices.Contains(best, c.Step) {
			return false
		}
		surplus--
		return true
	})
}

// applyRetention repeats the retention of the newest commit with the scores that have come since.
func (s *State) applyRetention(j *logpb.Job, r *Result, c *logpb.RetentionApplied) error {
	if newest := NewestCheckpoint(j); newest != nil && !Ended(j) {
		s.retireCheckpoints(j, newest, c.InUse, c.Evaluating)
		r.Retire = listDeletable(j, c.InUse)
	}
	return nil
}

// listDeletable returns the directories of retired checkpoints, without those in use.
func listDeletable(j *logpb.Job, inUse []string) (directories []string) {
	for _, r := range j.Retired {
		if !slices.Contains(inUse, r.Directory) {
			directories = append(directories, r.Directory)
		}
	}
	return directories
}

// StepsToKeep returns which of the checkpoints, by increasing step, stay by a job's settings.
func StepsToKeep(d *logpb.Demand, all []*logpb.Checkpoint) map[int64]bool {
	return readPolicy(d).Keep(describeRun(all))
}

func readPolicy(d *logpb.Demand) retention.Policy {
	return retention.Policy{
		Recent: int(d.GetKeepCheckpoints()), Every: d.GetKeepEvery(), Best: int(d.GetKeepBest()),
		BothEnds: d.GetKeepExtremes(), LaterWinsTies: !d.GetInherits(),
	}
}

func describeRun(all []*logpb.Checkpoint) []retention.Checkpoint {
	run := make([]retention.Checkpoint, len(all))
	for i, c := range all {
		run[i] = retention.Checkpoint{Step: c.Step, Score: c.Score, MayBeBest: c.Found, IsDamaged: c.Refused != ""}
	}
	return run
}
