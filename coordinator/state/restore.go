package state

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A backup does not know the checkpoints that jobs have stored since, and retention may have
// removed those that it knows. So a restore marks the jobs, and their next workers look into the
// stores.

// MarkRestored marks each job that may train again. It is for a state that no log has followed yet.
func (s *State) MarkRestored() {
	for old := range s.view.Jobs() {
		if old.State != logpb.JobState_JOB_STATE_SUCCEEDED && !IsArchived(old) {
			j := proto.CloneOf(old)
			j.Restored = true
			s.view.putJob(old, j)
		}
	}
}

// BeginCluster records the restore that makes this state the first one of a new cluster.
func (s *State) BeginCluster(r *logpb.Restore) { s.view.restore = r }

// LastRestore returns the restore that has begun this cluster, or nil.
func (v View) LastRestore() *logpb.Restore { return v.restore }

// ClusterID returns the id of the cluster, or an empty text if it has none yet.
func (v View) ClusterID() string { return cmp.Or(v.restore.GetClusterId(), v.foundingID) }

// addFindings gives a job the checkpoints and scores that it lacks. Retention sees them at the next
// commit.
func (s *State) addFindings(j *logpb.Job, at stamp, found *logpb.StoreSearched) error {
	if !Live(j) {
		return fmt.Errorf("add what the store has: %w: it is %s", ErrState, StateName(j.State))
	}
	var added []int64
	for _, cp := range found.Checkpoints {
		i, isTaken := checkpointAt(j, cp.Step)
		if isTaken || slices.ContainsFunc(j.Retired, func(r *logpb.Retired) bool { return r.Directory == cp.Directory }) {
			continue
		}
		cp = proto.CloneOf(cp)
		cp.CommittedMs = at.ms
		cp.Score = takeScore(j, cp.Step)
		j.Checkpoints = slices.Insert(j.Checkpoints, i, cp)
		added = append(added, cp.Step)
	}
	if s.view.logVersion < BestStaysVersion {
		s.boundCheckpoints(j) // later versions wait for the scores
	}
	for _, score := range found.Scores {
		if i, isStored := checkpointAt(j, score.Step); !isStored || j.Checkpoints[i].Score == nil {
			placeScore(j, &logpb.JobEvaluated{Step: score.Step, Score: score.Score, Metric: found.Metric, Extreme: true})
		}
	}
	for _, step := range found.Undecided {
		if i, isStored := checkpointAt(j, step); isStored && !HasEvaluation(j, step) {
			j.Checkpoints[i].Found = true
		}
	}
	s.boundCheckpoints(j)
	if len(added) > 0 {
		addEvent(j, at, history.Recalled(slices.Min(added), slices.Max(added)))
	}
	return nil
}

// adoptCheckpoints replaces the checkpoints of a restored job by those in its store. The report of
// a second member changes nothing. An unknown checkpoint before the step that the job had reached
// is that of an earlier run in the store, and retention must not get it.
func adoptCheckpoints(j *logpb.Job, r *Result, at stamp, c *logpb.CheckpointsFound) error {
	if err := requireCurrent(j, c.Generation); err != nil {
		return fmt.Errorf("adopt checkpoints: %w", err)
	}
	if !j.Restored || len(c.Checkpoints) == 0 {
		r.Duplicate = true
		return nil
	}
	known, reached := j.Checkpoints, max(j.ResumeStep, NewestCheckpoint(j).GetStep())
	j.Checkpoints = slices.DeleteFunc(slices.Clone(known), func(cp *logpb.Checkpoint) bool { return !cp.Inherited })
	j.Restored = false
	for _, cp := range lastN(c.Checkpoints, MaxCheckpoints) {
		i, taken := checkpointAt(j, cp.Step)
		if taken || slices.ContainsFunc(j.Retired, func(r *logpb.Retired) bool { return r.Directory == cp.Directory }) {
			continue
		}
		if k := slices.IndexFunc(known, func(old *logpb.Checkpoint) bool { return old.Directory == cp.Directory }); k >= 0 {
			cp = known[k]
		} else if cp.Step <= reached {
			continue
		} else {
			cp = proto.CloneOf(cp)
			cp.Generation, cp.CommittedMs, cp.Score, cp.Found = c.Generation, at.ms, takeScore(j, cp.Step), true
		}
		j.Checkpoints = slices.Insert(j.Checkpoints, i, cp)
	}
	addEvent(j, at, history.Found(NewestCheckpoint(j).GetStep()))
	return nil
}
