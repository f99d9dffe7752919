package open

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Replayable is what a replay needs to know about a run. The run may have failed before its first
// checkpoint.
type Replayable struct {
	Store       checkpoints.Store // the caller closes it
	Number      int               // see Run
	Job         job.Spec
	Origin      *checkpoints.Origin // nil: unknown
	Checkpoints []checkpoints.Found // only those that the run has written, the highest step first
	Numerics    string              // the class of the first readable one; empty: unknown
	HostProbe   string              // of that checkpoint, see training.Model; empty: unknown
	IsComplete  bool                // it has trained to its end

	// What the run's last command has submitted; zero: unknown.
	submitted    job.StoredFiles
	submittedJob []byte
}

// FindReplayable is FindRun for a replay. A directory means the last run that it has begun, even if
// only an earlier one has checkpoints. named is the job that the user has named, or nil.
func (s Stores) FindReplayable(ctx context.Context, runURL string, named *rpcpb.JobInfo, warn io.Writer) (*Replayable, error) {
	found, err := s.Names().Resolve(ctx, runstore.Request{Name: runURL, Job: named, Purpose: runstore.ToReplay, Warn: warn})
	if err != nil {
		return nil, err
	}
	r := &Replayable{Store: found.Store, Number: found.Number}
	submitted := named.GetSpec()
	r.submitted = project.DecodeRecord(named.GetStoredFiles())
	if trained := runstore.ReadTrained(runURL); trained != nil && named.GetRun() == 0 {
		r.Origin = &trained[0].Origin
		r.submitted = locateRecord(r.Store, r.Origin.Files)
		submitted = runstore.ReadJobFile(runURL)
	}
	r.submittedJob = submitted
	if run := found.Run; run != nil {
		r.Origin = run.Origin
		r.IsComplete = run.IsComplete()
		for _, c := range run.Checkpoints {
			r.Checkpoints = append(r.Checkpoints, c.Found)
		}
	}
	if err := s.readReplayedJob(ctx, r, submitted); err != nil {
		r.Store.Close()
		return nil, fmt.Errorf("run %s: %w", runURL, err)
	}
	return r, nil
}

// readReplayedJob reads the job of a run from its checkpoints, or else decodes the submitted job.
func (s Stores) readReplayedJob(ctx context.Context, r *Replayable, submitted []byte) error {
	for _, f := range r.Checkpoints {
		c, err := s.PeekCheckpoint(ctx, JoinURL(r.Store.URL(), f.Dir))
		if checkpoints.IsDamage(err) {
			continue
		} else if err != nil {
			return err
		}
		s.preferProjectCopy(ctx, c)
		r.Job = c.Job
		r.Numerics = c.Manifest.Numerics
		r.HostProbe = c.Manifest.Libraries[hostprobe.ManifestKey]
		return nil
	}
	if len(submitted) == 0 {
		return exitcode.With(exitcode.Input, errors.New("no checkpoint of a run records its job; want the run's directory, or the id of its job"))
	}
	spec, err := job.FromCanonical(submitted)
	if err != nil {
		return exitcode.With(exitcode.Input, err)
	}
	r.Job = spec
	return nil
}
