package coordinator

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// readSpec reads the spec of a submission. Only an unpinned one may lack the digest of its data.
func readSpec(text []byte, unpinned bool) (job.Spec, error) {
	if len(text) > state.MaxSpec {
		return job.Spec{}, fmt.Errorf("spec of %d bytes, at most %d are allowed", len(text), state.MaxSpec)
	}
	s, err := job.FromCanonical(text)
	if err != nil {
		return job.Spec{}, err
	}
	if s.What.DataDigest == "" && !unpinned {
		return job.Spec{}, errors.New("what.data_digest is empty: a submitted job needs the digest of its data")
	}
	if s.What.HasProgram() && s.What.Program.Source == "" {
		return job.Spec{}, errors.New("what.program.source is empty; want the text of the program, because workers do not have its file")
	}
	return s, nil
}

// demandOf returns the part of a job's spec that the scheduler and the state need.
func demandOf(s *job.Spec) *logpb.Demand {
	w := s.How.Workers
	d := &logpb.Demand{
		Name: s.Name, JobDigest: s.What.Digest().String(), Store: s.How.Store, Device: s.How.Device,
		Mixed:  s.What.Mixed == "allow",
		Shards: int32(s.What.Shards), MinWorkers: int32(w.Min), MaxWorkers: int32(w.Max),
		Priority: int32(s.How.Priority), MaxRestarts: int32(s.How.MaxRestarts),
		Steps: s.What.KnownSteps(), StopAt: s.How.StopAt, HolderMs: time.Duration(s.How.Deadlines.Holder).Milliseconds(),
		KeepCheckpoints: int32(s.How.Checkpoint.Keep), KeepEvery: s.How.Checkpoint.KeepEvery,
		KeepBest: int32(s.CountBest()),
		Unpinned: s.What.DataDigest == "", Pausable: s.How.Preempt == job.PreemptPause,
		Queue: s.How.Queue, TimeLimitMs: time.Duration(s.How.TimeLimit).Milliseconds(),
		Where: s.How.Where.Map(), Program: s.What.HasProgram(), Builds: s.What.Program.Environment != "",
		Secrets: s.How.Secrets.List(), Precision: s.What.Precision,
	}
	release.RecordNeed(d, s)
	return d
}
