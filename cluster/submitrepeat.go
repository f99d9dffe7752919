package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// dataFilesLimit is how long a submission waits for the list of a run's data files.
const dataFilesLimit = 3 * time.Second

// checkRepeat objects to the files that have changed since the job of a repeated key was submitted.
// No worker opens that job again, so this machine compares the files that it sees.
func (s *Submitter) checkRepeat(ctx context.Context, cl *client.Client, old *rpcpb.JobInfo, request *preparedJob) error {
	var edited []string
	if now := request.files.copy; now != nil {
		var err error
		if edited, err = listEditedSince(ctx, cl, old, now); err != nil {
			s.printNotes([]string{fmt.Sprintf("today's files cannot be compared with those of the job with this key: %v", err)})
		}
	}
	changes, written := s.compareDataFiles(ctx, cl, old)
	found := project.ObjectToEdits(edited, old.Id)
	found = append(found, checkpoints.ObjectToDataChanges(changes, &request.program, project.AdviseOnEdits(old.Id))...)
	first, _ := job.FromCanonical(old.Spec) // an archived job may have none
	now := request.program
	if opened := request.files.opened; opened != nil && !request.onWorker {
		found = append(found, opened.CompareInputs(&first.What.Program, project.WordForRun(old.Id))...)
		now.Numerics, now.DataSample = opened.Numerics(), opened.DataSample
		written = append(written, opened.Made...)
	}
	s.written = append(s.written, written...)
	found = s.written.Excuse(found, &first.What.Program, &now, old.State == rpcpb.JobState_JOB_STATE_SUCCEEDED)
	if err := request.program.Waivers().Check(found...); err != nil {
		return fmt.Errorf("--key %s is that of job %s, which keeps the files of its submission: %w", printable.Escape(request.Key), old.Id, err)
	}
	if warning := checkpoints.WarnOfDataChanges(s.written.DropChanges(changes, &now)); warning != "" {
		s.printNotes([]string{warning})
	}
	return nil
}

// compareDataFiles returns the data files of a job that differ on this machine, and those that it
// has written.
func (s *Submitter) compareDataFiles(ctx context.Context, cl *client.Client, j *rpcpb.JobInfo) (_ []checkpoints.DataChange, written checkpoints.Written) {
	spec, _ := job.FromCanonical(j.Spec) // an archived job may have none
	if !spec.What.HasProgram() && len(j.Checkpoints) == 0 || s.hasSlowStore {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, dataFilesLimit)
	defer cancel()
	var recorded []checkpoints.DataFile
	if relayed, err := cl.OpenStore(ctx, j.Id); err == nil {
		recorded, written = readDataFiles(ctx, relayed, j)
		relayed.Close()
	}
	// The coordinators do not reach every store.
	if len(recorded)+len(written) == 0 && spec.How.Store != "" {
		if store, _, err := s.opener().Stores.OpenRun(ctx, spec.How.Store); err == nil {
			recorded, written = readDataFiles(ctx, store, j)
			store.Close()
		}
	}
	s.hasSlowStore = ctx.Err() != nil
	// The jobs of a sweep have the same files, which may be large.
	if !slices.Equal(recorded, s.dataFiles.recorded) {
		s.dataFiles.recorded, s.dataFiles.present = recorded, checkpoints.DescribeDataFiles(recorded)
	}
	return checkpoints.CompareDataFiles(recorded, s.dataFiles.present), written
}

// readDataFiles returns the data files of a job, and those that it has written. It returns none
// after an error, since a submitter needs no access to the job's store.
func readDataFiles(ctx context.Context, store checkpoints.Store, j *rpcpb.JobInfo) (files []checkpoints.DataFile, written checkpoints.Written) {
	written, _ = checkpoints.ReadWritten(ctx, store)
	if len(j.Checkpoints) == 0 {
		return nil, written
	}
	if j.Run != 0 {
		files, _ = checkpoints.ReadDataFiles(ctx, store, int(j.Run))
	} else {
		files, _ = checkpoints.ReadDataFilesAt(ctx, store, j.Checkpoints[len(j.Checkpoints)-1].Directory)
	}
	return files, written
}
