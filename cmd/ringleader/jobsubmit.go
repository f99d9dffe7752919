package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// submitFlags are the flags of job submit.
type submitFlags struct {
	cluster            clusterFlags
	set, sweep         []string
	key, resume, start string
	fork, retry        bool
	onWorker, dryRun   bool
	wait               bool
	waiting            waitFlags
}

func jobSubmit() *cobra.Command {
	var s submitFlags
	cmd := &cobra.Command{
		Use: "submit FILE", Short: "Submit a job, and print its id",
		Long: `
The command opens the job to check it. If this machine lacks Python, a module, the
data or the run to resume, a worker opens the job, and the command shows its answer.
--resume and --start-from also take the id or key of a job.

With --key, the command can be repeated: a second job with the same key is not
created, and the id of the first one is printed. If that job has failed or was
cancelled, --retry continues it from its newest checkpoint.

With --sweep, the command submits a job for each combination of the values, and
prints all ids. --key then names the sweep.`,
		Example: "  ringleader job submit job.yaml --key nightly-2022-09-18 --retry --wait\n" +
			"  ringleader job submit job.yaml --resume job-abcdefghij --fork --set what.optimizer.lr=0.003\n" +
			"  ringleader job submit job.yaml --sweep what.optimizer.lr=0.01,0.003 --sweep what.seed=1,2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.checkFlags(); err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			if s.dryRun {
				return s.listTravellingFiles(cmd, args[0])
			}
			to, err := s.newSubmitter(cmd.Context(), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			defer to.close()
			if len(s.sweep) > 0 {
				return to.submitSweep(cmd, args[0])
			}
			j, err := to.submitJob(cmd.Context(), args[0], s.set, s.key)
			if j != nil && !s.waiting.asJSON {
				fmt.Fprintln(cmd.OutOrStdout(), j.Id)
			}
			if err != nil || !s.wait {
				return err
			}
			return to.waitForEnd(cmd, j)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&s.wait, "wait", false, "show the job's progress until the job ends")
	s.waiting.registerFlags(f)
	f.StringVar(&s.key, "key", "", "NAME: unique name of the job, which makes a repeated submission harmless")
	f.BoolVar(&s.retry, "retry", false, "continue the job with this --key if it has failed or was cancelled")
	f.BoolVar(&s.onWorker, "open-on-worker", false, "let a worker open the job even if this machine could, for example with other versions of Python's packages")
	f.BoolVar(&s.dryRun, "dry-run", false, "list the files that would travel with the job, and submit nothing")
	addSetFlag(cmd, &s.set)
	f.StringArrayVar(&s.sweep, "sweep", nil, "FIELD=VALUE,...: submit a job for each value; commas in brackets or quotes belong to the value (repeatable)")
	f.StringVar(&s.start, "start-from", "", startUsage)
	addResumeFlags(cmd, &s.resume, &s.fork)
	s.cluster.registerFlags(cmd)
	return cmd
}

func (s *submitFlags) checkFlags() error {
	if s.retry && s.key == "" {
		return errors.New("--retry: want the --key of the job")
	}
	if s.waiting != (waitFlags{}) && !s.wait {
		return errors.New("--timeout, --json, --cancel-on-exit: want --wait, too")
	}
	return s.waiting.check()
}

// submitter submits jobs with the flags of one command.
type submitter struct {
	*submitFlags
	*connection
	warn io.Writer

	resumeURL string   // of --resume, or empty
	startSet  []string // the assignment of --start-from, or none
	sources   map[place.Place]*source
	// Only the coordinators and the workers can read the job that --resume or --start-from names.
	relayed bool

	projects map[job.Program]uploadedProject // by the fields that select the files
}

// newSubmitter finds the runs that the flags name. The caller closes the submitter.
func (s *submitFlags) newSubmitter(ctx context.Context, warn io.Writer) (*submitter, error) {
	to := &submitter{submitFlags: s, connection: s.cluster.connect(), warn: warn, projects: map[job.Program]uploadedProject{}}
	resumed, err := to.findRun(ctx, s.resume)
	if err != nil {
		to.close()
		return nil, fmt.Errorf("--resume %s: %w", s.resume, err)
	}
	first, err := to.findRun(ctx, s.start)
	if err == nil && s.start != "" {
		err = appendStart(&to.startSet, first.url)
	}
	if err != nil {
		to.close()
		return nil, fmt.Errorf("--start-from %s: %w", s.start, err)
	}
	to.resumeURL, to.relayed = resumed.url, resumed.isRelayed() || first.isRelayed()
	to.sources = map[place.Place]*source{}
	for _, run := range []foundRun{first, resumed} {
		to.sourceOf(run.url).job = run.job.GetId()
	}
	return to, nil
}

// submittedJob is a job that the coordinators have.
type submittedJob struct {
	*rpcpb.JobInfo
	unchecked bool // a worker opens it, and this machine has not
}

// submitJob makes a job of a file and assignments as in --set, and submits it under a key, which
// may be empty. If a worker opens the job, submitJob awaits its answer, unless the command waits
// for the job anyway. If the job exists, it is returned also with an error.
func (s *submitter) submitJob(ctx context.Context, file string, set []string, key string) (*submittedJob, error) {
	prepared, err := s.prepareJob(ctx, file, set, key)
	if err != nil {
		return nil, err
	}
	j, err := s.sendJob(ctx, prepared)
	if err != nil || s.wait {
		return j, err
	}
	return j, s.awaitOpening(ctx, j)
}

// preparedJob is a job that is ready to be submitted.
type preparedJob struct {
	*rpcpb.SubmitJobRequest
	onWorker bool // this machine has not opened it
}

// prepareJob checks a job as far as this machine can, and submits nothing.
func (s *submitter) prepareJob(ctx context.Context, file string, set []string, key string) (*preparedJob, error) {
	spec, notes, err := backends.ReadJob(file, slices.Concat(set, s.startSet))
	if err != nil {
		return nil, err
	}
	printNotes(s.warn, notes)
	if err := spec.NameStore(key, job.StoreID); err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("job file %s: %w", file, err))
	}
	program := &spec.What.Program
	if program.Project != "" {
		if err := s.sendProject(ctx, program); err != nil {
			return nil, fmt.Errorf("job file %s: %w", file, err)
		}
	}
	if err := s.chooseSources(ctx, key, s.resumeURL, spec.What.Start.From); err != nil {
		return nil, err
	}
	onWorker := s.onWorker || s.relayed || program.HasProject() || program.Environment != ""
	var request *rpcpb.SubmitJobRequest
	if !onWorker {
		request, err = s.openHere(ctx, file, spec)
		if onWorker = errors.As(err, new(outOfReach)) && ctx.Err() == nil; onWorker {
			fmt.Fprintf(s.warn, "note: a worker opens the job, since this machine cannot: %v\n", err)
		}
	}
	if onWorker {
		request, err = s.leaveToWorker(spec)
	}
	if err != nil {
		return nil, err
	}
	request.Key, request.Retry, request.Reopen, request.Fork = key, s.retry, true, s.fork && s.resumeURL != ""
	request.Sources = s.listSources(s.resumeURL, spec.What.Start.From)
	return &preparedJob{request, onWorker}, nil
}

// sendJob submits a job, and does not wait for a worker.
func (s *submitter) sendJob(ctx context.Context, request *preparedJob) (*submittedJob, error) {
	cl, err := s.client()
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
	return &submittedJob{j, isUnopened(j) && (request.onWorker || !request.Unpinned)}, nil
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
func (s *submitter) openHere(ctx context.Context, file string, spec job.Spec) (*rpcpb.SubmitJobRequest, error) {
	start, resume := s.sourceOf(spec.What.Start.From), s.sourceOf(s.resumeURL)
	spec.What.Start.From = cmp.Or(start.checkpoint, spec.What.Start.From)
	m, err := opener.PinData(ctx, &spec)
	if err != nil {
		return nil, markOutOfReach(fmt.Errorf("job file %s: %w", file, err))
	}
	printNotes(s.warn, m.Notes())
	start.checkpoint = spec.What.Start.From
	if spec.What.DataDigest == "" {
		return s.leaveToWorker(spec) // only a machine with a GPU opens the program as it is trained
	}
	resumed, err := opener.FindResume(ctx, spec, cmp.Or(resume.checkpoint, s.resumeURL), s.fork, s.warn)
	if err != nil && place.IsAbsolute(s.resumeURL) {
		return nil, markOutOfReach(err)
	} else if err != nil {
		return nil, err
	}
	resume.checkpoint = resumed.URL
	if cluster.IsNamed(spec.How.Store) {
		if err := opener.CheckRemoteStore(ctx, spec, s.warn); err != nil {
			return nil, err
		}
	}
	return cluster.NewSubmission(ctx, opener, spec, resumed)
}

// leaveToWorker returns the request for a job that a worker has to complete.
func (s *submitter) leaveToWorker(spec job.Spec) (*rpcpb.SubmitJobRequest, error) {
	if s.resumeURL != "" && !place.IsAbsolute(s.resumeURL) {
		if _, err := os.Stat(s.resumeURL); err != nil {
			return nil, exitcode.With(exitcode.Input, fmt.Errorf("--resume %s: no job was found under this id or key, and %w", s.resumeURL, err))
		}
	}
	canonical, err := job.Canonical(spec)
	return &rpcpb.SubmitJobRequest{Spec: canonical, Unpinned: true, ResumeUrl: s.sourceOf(s.resumeURL).run}, err
}
