package coordinator

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Earlier versions archived a job without a record, and kept neither its checkpoints nor its
// project. Its store still has both.

// lacksOutcome reports whether an earlier version has archived the job.
func lacksOutcome(j *logpb.Job) bool { return state.IsArchived(j) && j.Outcome == nil }

// findOldCheckpoint returns the newest checkpoint in a job's store that has the job's digest, and
// the spec in it. Without one, the error is damage: see checkpoints.IsDamage.
func (c *Coordinator) findOldCheckpoint(ctx context.Context, j *logpb.Job) (found *logpb.Checkpoint, spec []byte, err error) {
	at := c.locateStore(j.Demand.Store)
	if !c.managesStore(at) {
		return nil, nil, fmt.Errorf("store %s: %w", at, checkpoints.ErrDenied)
	}
	err = c.useStore(ctx, at, func(store checkpoints.Store) error {
		_, err := checkpoints.ReadNewest(ctx, store, "", func(dir string) error {
			m, sum, err := checkpoints.ReadManifest(ctx, store, dir)
			if err != nil {
				return err
			}
			if m.Job.String() != j.Demand.JobDigest || !checkpoints.IsDir(dir) || strings.Contains(dir, "/") {
				return checkpoints.ErrNotExist // of another job, or of a store inside
			}
			found = &logpb.Checkpoint{Step: int64(m.Step), Directory: dir, StateDigest: m.State.String(), ManifestSha256: sum}
			spec, err = checkpoints.ReadJob(ctx, store, dir, m)
			return err
		})
		return err
	})
	return found, spec, err
}

// recallOldJob returns a job that lacks its outcome with its newest checkpoint, if one is found.
func (c *Coordinator) recallOldJob(ctx context.Context, j *logpb.Job) *logpb.Job {
	ctx, cancel := context.WithTimeout(ctx, recordLimit)
	defer cancel()
	newest, _, err := c.findOldCheckpoint(ctx, j)
	if err != nil {
		return j
	}
	j = proto.CloneOf(j)
	j.Outcome = &logpb.Outcome{Newest: newest}
	return j
}
