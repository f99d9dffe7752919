package cluster

import (
	"context"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// dataFilesLimit is how long a submission waits for the list of a run's data files.
const dataFilesLimit = 3 * time.Second

// warnOfDataFiles names the changed data files of the job that a repeated key has returned. No
// worker opens that job again, so this machine compares the files that it sees.
func (s *Submitter) warnOfDataFiles(ctx context.Context, cl *client.Client, j *rpcpb.JobInfo) {
	spec, err := job.FromCanonical(j.Spec) // an archived job may have none
	if len(j.Checkpoints) == 0 || err == nil && !spec.What.HasProgram() || s.hasSlowStore {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dataFilesLimit)
	defer cancel()
	var recorded []checkpoints.DataFile
	if relayed, err := cl.OpenStore(ctx, j.Id); err == nil {
		recorded = readDataFiles(ctx, relayed, j)
		relayed.Close()
	}
	if len(recorded) == 0 && spec.How.Store != "" { // the coordinators do not reach every store
		if store, _, err := s.opener().Stores.OpenRun(ctx, spec.How.Store); err == nil {
			recorded = readDataFiles(ctx, store, j)
			store.Close()
		}
	}
	s.hasSlowStore = ctx.Err() != nil
	if warning := checkpoints.WarnOfDataFiles(recorded, checkpoints.StatDataFiles(recorded)); warning != "" {
		s.printNotes([]string{warning})
	}
}

// readDataFiles returns the data files of a job with a checkpoint. It returns none after an error,
// since a submitter needs no access to the job's store.
func readDataFiles(ctx context.Context, store checkpoints.Store, j *rpcpb.JobInfo) (files []checkpoints.DataFile) {
	if j.Run != 0 {
		files, _ = checkpoints.ReadDataFiles(ctx, store, int(j.Run))
	} else {
		files, _ = checkpoints.ReadDataFilesAt(ctx, store, j.Checkpoints[len(j.Checkpoints)-1].Directory)
	}
	return files
}
