package worker

import (
	"errors"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/saver"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// assignment is the leader's message as this member reads it. It never changes, so all parts of a
// generation share it.
type assignment struct {
	*rpcpb.Assign
	rank    ringleader.Rank
	size    int
	shards  []ringleader.Shard
	spec    job.Spec
	specErr error               // of parsing the spec
	class   string              // the numerics class in which this worker computes the job
	origin  *checkpoints.Origin // of the run; nil: the leader knows none
}

func readAssignment(m *rpcpb.Assign, rank ringleader.Rank, deviceClass string) *assignment {
	as := &assignment{Assign: m, rank: rank, size: len(m.Members)}
	as.shards = as.shardsOf(0)
	as.spec, as.specErr = job.FromCanonical(m.Spec)
	as.class = numerics.OfJob(deviceClass, as.spec.What.HasProgram())
	as.origin, _ = checkpoints.DecodeOrigin(m.Origin) // the leader has checked it, if there is one
	return as
}

// isHolder tells whether the leader names this member as one that has the state.
func (as *assignment) isHolder() bool { return slices.Contains(as.Holders, int32(as.rank)) }

// store returns the job's store, for use with its deadline.
func (as *assignment) store(open storeOpener) saver.Store {
	return saver.Store{URL: as.spec.How.Store, Open: open, Limit: as.storeLimit()}
}

func (as *assignment) storeLimit() time.Duration { return time.Duration(as.spec.How.Deadlines.Store) }

// runNumber returns the number of the job's run in its store, or 0 if the leader knows none.
func (as *assignment) runNumber() int {
	if as.origin == nil {
		return 0
	}
	return as.origin.Run
}

func (as *assignment) membership() Membership {
	return Membership{
		Job:        ringleader.JobID(as.JobId),
		Generation: ringleader.Generation(as.Generation),
		Rank:       as.rank,
		Size:       as.size,
		Step:       ringleader.Step(as.ResumeStep),
	}
}

// neededShards returns the shards of this member, and the shards that the member verifies. A
// generation that only stores the state needs none.
func (as *assignment) neededShards() []ringleader.Shard {
	if as.StoreOnly {
		return nil
	}
	if as.spec.How.Verify.Every == 0 || as.size == 1 {
		return as.shards
	}
	return slices.Concat(as.shards, as.shardsOf(1))
}

// shardsOf returns the shards of the member that is `before` ranks before this one.
func (as *assignment) shardsOf(before int) []ringleader.Shard {
	return convertShards(as.Members[(int(as.rank)+before*(as.size-1))%as.size].Shards)
}

// convertShards returns the shards of a message.
func convertShards(numbers []int32) []ringleader.Shard {
	shards := make([]ringleader.Shard, len(numbers))
	for i, n := range numbers {
		shards[i] = ringleader.Shard(n)
	}
	return shards
}

// hasClassOf reports whether a checkpoint of the job was computed in this worker's class.
func (as *assignment) hasClassOf(m *checkpoints.Manifest) bool {
	return numerics.AreAlike(m.Numerics, as.class, as.spec.What.HasProgram())
}

// blameSelf makes an error of this member a fault that names the member. The coordinator then gives
// the job to other workers, and fails the job if no worker can train it.
func (as *assignment) blameSelf(err error) error {
	if training.IsJobError(err) || errors.As(err, new(*allreduce.Fault)) {
		return err
	}
	fault := &allreduce.Fault{Culprit: as.rank, HasCulprit: true, How: "gave up", Err: err}
	if changed, ok := errors.AsType[*engine.ChangedError](err); ok {
		// The other members have a good state, and must not get this one.
		fault.How, fault.Err, fault.Diverged = changed.Error(), nil, []ringleader.Rank{as.rank}
	}
	return fault
}

// verifiesStep tells whether two members compute each shard of a step. All members get the same
// answer.
func (as *assignment) verifiesStep(step ringleader.Step) bool {
	every := ringleader.Step(as.spec.How.Verify.Every)
	return every > 0 && as.size > 1 && step%every == 0
}
