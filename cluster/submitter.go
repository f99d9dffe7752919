package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Submitter submits job files to a running cluster, as `ringleader job submit` does. The fields are
// named after the flags of that command, and errors name the flags. All jobs of a Submitter get the
// same files of a project, and the same checkpoint of a run that still trains. A Submitter is for
// one goroutine.
type Submitter struct {
	// Client connects to the coordinators. It is called when they are needed, so that a mistake in
	// a job file is reported without them.
	Client func() (*client.Client, error)
	Opener backends.Opener
	Warn   io.Writer // gets notes

	Set    []string          // assignments to fields of each job: FIELD=VALUE
	Resume string            // path or URL of the run or checkpoint to continue from; empty: none
	JobsOf map[string]string // by URL: the id of the job whose checkpoint stands for that run

	Fork         bool // Resume may be of a job with another "what"
	Retry        bool // continue a job with the same key if it has failed or was cancelled
	OpenOnWorker bool // do not open the job on this machine

	sources  map[place.Place]*source
	projects map[job.Program]uploadedProject // by the fields that select the files
}

// Submitted is a job that the coordinators have.
type Submitted struct {
	*rpcpb.JobInfo
	unchecked bool             // a worker opens it, and this machine has not
	project   *project.Project // that has travelled with it; may be nil
}

// Submit submits a job file under a key, which may be empty. A worker opens the job if this machine
// cannot: AwaitOpening returns its answer.
func (s *Submitter) Submit(ctx context.Context, file, key string) (*Submitted, error) {
	prepared, err := s.prepareJob(ctx, file, s.Set, key)
	if err != nil {
		return nil, err
	}
	return s.sendJob(ctx, prepared)
}

// preparedJob is a job that is ready to be submitted.
type preparedJob struct {
	*rpcpb.SubmitJobRequest
	onWorker bool             // this machine has not opened it
	project  *project.Project // may be nil
}

// prepareJob checks a job as far as this machine can, and submits nothing.
func (s *Submitter) prepareJob(ctx context.Context, file string, set []string, key string) (*preparedJob, error) {
	spec, notes, err := backends.ReadJob(file, set)
	if err != nil {
		return nil, err
	}
	s.printNotes(notes)
	if err := spec.NameStore(key, job.StoreID); err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("job file %s: %w", file, err))
	}
	program := &spec.What.Program
	var files *project.Project
	if program.Project != "" {
		if files, err = s.sendProject(ctx, program); err != nil {
			return nil, fmt.Errorf("job file %s: %w", file, err)
		}
	}
	if err := s.chooseSources(ctx, key, s.Resume, spec.What.Start.From); err != nil {
		return nil, err
	}
	onWorker := s.OpenOnWorker || program.HasProject() || program.Environment != "" || spec.How.Secrets != ""
	var request *rpcpb.SubmitJobRequest
	if !onWorker {
		request, err = s.openHere(ctx, file, key, spec)
		if onWorker = errors.As(err, new(outOfReach)) && ctx.Err() == nil; onWorker {
			fmt.Fprintf(s.Warn, "note: a worker opens the job, since this machine cannot: %v\n", err)
		}
	}
	if onWorker {
		request, err = s.leaveToWorker(spec)
	}
	if err != nil {
		return nil, err
	}
	request.Key, request.Retry, request.Reopen, request.Fork = key, s.Retry, true, s.Fork && s.Resume != ""
	request.Sources = s.listSources(s.Resume, spec.What.Start.From)
	return &preparedJob{request, onWorker, files}, nil
}

func (s *Submitter) printNotes(notes []string) {
	for _, note := range notes {
		fmt.Fprintf(s.Warn, "note: %s\n", note)
	}
}

// sendJob submits a job, and does not wait for a worker.
func (s *Submitter) sendJob(ctx context.Context, request *preparedJob) (*Submitted, error) {
	cl, err := s.Client()
	if err != nil {
		return nil, err
	}
	if request.Fork && request.Unpinned {
		if err := cl.CheckForks(ctx); err != nil {
			return nil, exitcode.WithStatus(err)
		}
	}
	j, err := cl.Submit(ctx, request.SubmitJobRequest)
	if err != nil {
		return nil, exitcode.WithStatus(err)
	}
	// A job that no worker could open before is opened again, also if this machine has opened it.
	return &Submitted{j, isUnopened(j) && (request.onWorker || !request.Unpinned), request.project}, nil
}

// outOfReach is an error that a worker may not have.
type outOfReach struct{ error }

func (e outOfReach) Unwrap() error { return e.error }

func markOutOfReach(err error) error {
	if backends.IsOutOfReach(err) {
		return outOfReach{err}
	}
	return err
}

// openHere checks the job, its data, its store and the checkpoint to resume from on this machine.
func (s *Submitter) openHere(ctx context.Context, file, key string, spec job.Spec) (*rpcpb.SubmitJobRequest, error) {
	start, resume := s.sourceOf(spec.What.Start.From), s.sourceOf(s.Resume)
	spec.What.Start.From = cmp.Or(start.checkpoint, spec.What.Start.From)
	resuming, unopened := s.Opener, spec
	resuming.Resumed, resuming.Forks = cmp.Or(resume.checkpoint, s.Resume), s.Fork
	resuming.Impatient = true
	m, err := resuming.PinData(ctx, &spec)
	if err != nil {
		return nil, markOutOfReach(fmt.Errorf("job file %s: %w", file, err))
	}
	s.printNotes(m.Notes())
	if start.run != "" { // else the job has taken it from the run that it resumes
		start.checkpoint = spec.What.Start.From
	}
	if spec.What.DataDigest == "" {
		return s.leaveToWorker(spec) // only a machine with a GPU opens the program as it is trained
	}
	resumed, err := s.Opener.FindResume(ctx, spec, cmp.Or(resume.checkpoint, s.Resume), s.Fork, s.Warn)
	if err != nil && place.IsAbsolute(s.Resume) {
		return nil, markOutOfReach(err)
	} else if err != nil {
		return nil, err
	}
	resume.checkpoint = resumed.URL
	if IsNamed(spec.How.Store) {
		if err := s.Opener.CheckRemoteStore(ctx, spec, s.Warn); err != nil {
			return nil, err
		}
	}
	if spec.What.Program.Stream && (backends.DescribeProgram(m).NeedsParts() || s.hasJob(ctx, key)) {
		// Only a worker writes to the store. And a retry has the parts of the first submission.
		return s.leaveToWorker(unopened)
	}
	return NewSubmission(ctx, s.Opener, spec, resumed)
}

// hasJob tells whether the coordinators have a job under a key.
func (s *Submitter) hasJob(ctx context.Context, key string) bool {
	if key == "" {
		return false
	}
	cl, err := s.Client()
	if err == nil {
		_, err = cl.Get(ctx, key)
	}
	return err == nil
}

// leaveToWorker returns the request for a job that a worker has to complete.
func (s *Submitter) leaveToWorker(spec job.Spec) (*rpcpb.SubmitJobRequest, error) {
	if s.Resume != "" && !place.IsAbsolute(s.Resume) {
		run := s.Resume
		if checkpoints.IsDir(run) { // the directory of a local run has it in its store
			run = filepath.Dir(filepath.Clean(run))
		}
		if _, err := os.Stat(run); err != nil {
			return nil, exitcode.With(exitcode.Input, fmt.Errorf("--resume %s: no job was found under this id or key, and %w", s.Resume, err))
		}
	}
	canonical, err := job.Canonical(spec)
	return &rpcpb.SubmitJobRequest{Spec: canonical, Unpinned: true, ResumeUrl: s.sourceOf(s.Resume).run}, err
}

// uploadedProject is a project that the coordinators have stored.
type uploadedProject struct {
	*project.Project
	url string
}

// sendProject uploads the project of a program, and makes the program refer to the upload.
func (s *Submitter) sendProject(ctx context.Context, program *job.Program) (*project.Project, error) {
	selection := job.Program{File: program.File, Project: program.Project, Include: program.Include, Environment: program.Environment}
	uploaded, known := s.projects[selection]
	if !known {
		files, err := project.Collect(selection)
		if err != nil {
			return nil, exitcode.With(exitcode.Input, err)
		}
		s.printNotes(files.Notes)
		cl, err := s.Client()
		if err != nil {
			return nil, err
		}
		url, err := cl.StoreProject(ctx, files.Digest(), func() ([]byte, error) {
			count, size := files.Size()
			fmt.Fprintf(s.Warn, "uploading the project: %d files, %d KiB\n", count, (size+1023)>>10)
			return files.Pack()
		})
		if err != nil {
			return nil, exitcode.WithStatus(err)
		}
		uploaded = uploadedProject{files, url}
		if s.projects == nil {
			s.projects = map[job.Program]uploadedProject{}
		}
		s.projects[selection] = uploaded
	}
	uploaded.Attach(program, uploaded.url)
	return uploaded.Project, nil
}
