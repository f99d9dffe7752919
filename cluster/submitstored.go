package cluster

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// readJob reads a job file, or else the job that the checkpoint of Resume stores, and its files.
func (s *Submitter) readJob(ctx context.Context, file, key string, set []string) (spec job.Spec, files *project.Copy, notes []string, err error) {
	if file != "" || s.Resume == "" {
		spec, notes, err = open.ReadJob(file, set)
	} else {
		r := open.StartRequest{StartNames: s.Names, Resume: s.Resume, Fork: s.Fork}
		if spec.How.Store = open.FindAssignedStore(set); spec.NameStore(key, job.StoreID) == nil && IsNamed(spec.How.Store) {
			r.Store = spec.How.Store
		}
		spec, files, notes, err = s.opener().ReadStoredRun(ctx, set, r)
		if err == nil && !slices.ContainsFunc(set, func(a string) bool { return strings.HasPrefix(a, "how.queue=") }) {
			spec.How.Queue = s.followQueue(ctx, spec.How.Queue, key)
		}
	}
	if err != nil {
		err = cmp.Or(s.Missing, err)
	}
	if s.NoStoreFiles {
		files = nil
	}
	return spec, files, notes, err
}

// followQueue returns the queue for a job that continues Resume. A checkpoint has only the queue to
// which its job was submitted, and the job may have been moved since.
func (s *Submitter) followQueue(ctx context.Context, stored, key string) string {
	cl, err := s.Client()
	if err != nil {
		return stored // the submission reports it
	}
	source := s.findJob(ctx, cmp.Or(s.JobsOf[s.Resume], s.readClaimant(ctx)))
	if source == nil || source.Queue == stored || cl.Queue() != "" && cl.Queue() != source.Queue {
		return stored
	}
	if repeated := s.findJob(ctx, key); repeated != nil && repeated.Queue == stored {
		return stored // it was submitted before the move
	}
	return source.Queue
}

// readClaimant returns the id of the job that has claimed the store of Resume, or an empty text.
func (s *Submitter) readClaimant(ctx context.Context) string {
	store, _, err := s.opener().Stores.OpenRun(ctx, s.Resume)
	if err != nil {
		return ""
	}
	defer store.Close()
	claimed, _ := claim.Read(ctx, store) // a local run has no claim
	return claimed.Job
}

// NameJobFile names a job in errors. An empty file stands for the job that --resume has stored.
func NameJobFile(file string) string {
	if file == "" {
		return "the job of --resume"
	}
	return "job file " + file
}

// adoptProject uploads the project of a stored job under the caller's name. The original may be
// another person's, or that of a cluster that is gone.
func (s *Submitter) adoptProject(ctx context.Context, program *job.Program) error {
	cl, err := s.Client()
	if err != nil {
		return err
	}
	folder, name := path.Split(program.Archive)
	url, err := cl.StoreProject(ctx, strings.TrimSuffix(name, path.Ext(name)), func() ([]byte, error) {
		if store, err := s.opener().Stores.OpenStore(ctx, folder); err == nil {
			defer store.Close()
			if content, err := checkpoints.ReadObject(ctx, store, name, project.MaxArchive); err == nil {
				return content, nil
			}
		}
		var content bytes.Buffer
		err := cl.ReadProject(ctx, program.Archive, &content)
		return content.Bytes(), err
	})
	if err != nil {
		return exitcode.WithStatus(fmt.Errorf("what.program.archive %s: %w; want a machine that reads the run's store, "+
			"or a job file with your own copy of the project", program.Archive, err))
	}
	program.Archive = url
	return nil
}
