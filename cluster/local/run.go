package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/app/divergence"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Hook takes part in a run: lab/chaos injects faults through it. The goroutine that owns the
// cluster calls all methods.
type Hook interface {
	// WorkerFlags returns additional flags for the workers that start with the run.
	WorkerFlags() []string
	// HandleMessage is called for each message of a process, after the run has evaluated the
	// message. An error ends the run.
	HandleMessage(context.Context, *Cluster, Message) error
	// FinishRun completes the report when the run has ended. An error fails a run that succeeded.
	FinishRun(report *Report, succeeded bool) error
}

// Run runs the job to its end and stops the cluster. hook may be nil. The directory of the run then
// has the checkpoints (unless the job names another store), the processes' logs, the loss of each
// step and a page that shows the run. The report is never nil; after an error it is incomplete.
func (p *Plan) Run(ctx context.Context, hook Hook) (*Report, error) {
	r := &run{plan: p, hook: hook, show: p.Show, report: NewReport(), restarts: map[string]restartCount{}}
	r.report.Notes, r.report.warnings = slices.Clone(p.Notes), slices.Clone(p.start.Warnings)
	if p.Program != nil {
		r.report.warnings = append(r.report.warnings, p.Program.Warnings...)
	}
	if err := p.claimDir(); err != nil {
		return r.report, err
	}
	release, err := lockDir(p.Dir)
	if err != nil {
		return r.report, err
	}
	defer release()
	if err := p.prepareStore(ctx); err != nil {
		return r.report, err
	}
	for _, note := range p.Notes {
		p.Show.Note(history.NotePrefix + note)
	}
	if err := p.Opener.Stores.StoreParts(ctx, p.Job, p.Program); err != nil {
		return r.report, err
	}
	if err := p.Opener.Stores.RecordMade(ctx, p.Job.How.Store, p.Program); err != nil {
		return r.report, err
	}
	submission, err := cluster.NewSubmission(ctx, p.Opener.Stores, p.Job, p.Resumed)
	if err != nil {
		return r.report, err
	}
	submission.Key, submission.Local, submission.Fork = "local", true, p.Fork && !p.start.Continues
	if p.Program != nil {
		submission.HostProbe = p.Program.HostProbe
	}
	submission.StoredFiles = project.EncodeRecord(r.storeFiles(ctx))
	if submission.Start, err = cluster.DescribeStart(p.start); err != nil {
		return r.report, err
	}
	if err := p.recordAttempt(); err != nil {
		return r.report, err
	}
	text := slices.Concat(submission.Spec, []byte("\n"))
	if err := atomicfile.WriteFile(filepath.Join(p.Dir, open.RunJob), text, 0o666); err != nil {
		return r.report, err
	}
	if r.losses, err = runs.OpenLossLog(p.Dir); err != nil {
		return r.report, err
	}
	r.report.Losses = r.losses.Name()
	began, state := writeState(p.Dir, "running"), "succeeded"
	if err = r.runCluster(ctx, submission); err != nil {
		if r.report.Error, state = err.Error(), "failed"; ctx.Err() != nil {
			state = "cancelled"
		}
	} else if err := open.RecordResult(p.Dir, r.report.Checkpoint); err != nil {
		p.Show.Note(err.Error()) // the store records the result too
	}
	if r.job != nil && ctx.Err() == nil {
		r.report.curves = readCurves(ctx, p.Opener.Stores, p.Job.How, r.job, p.start.URL == "" || p.start.Forked)
	}
	for _, e := range []error{began, writeState(p.Dir, state), r.losses.Close(), r.report.writePageFile(p.Dir)} {
		if e != nil {
			p.Show.Note(e.Error()) // the run is complete without these files
		}
	}
	p.Show.Done()
	if runs.HasTraceback(r.job) {
		for _, line := range runs.ReadTraceback(ctx, p.Opener.Stores, p.Job.How.Store, r.job) {
			p.Show.Note(line)
		}
	}
	return r.report, err
}

// StateFile is the file in the directory of a run that has one word: running, succeeded, failed or
// cancelled. A run that was killed has failed, but stays running if its coordinators died with it.
const StateFile = runstore.RunState

func writeState(dir, state string) error {
	return atomicfile.WriteFile(filepath.Join(dir, StateFile), []byte(state+"\n"), 0o666)
}

// failOrphan records the death of the process that ran a job in a directory, unless that process
// has recorded an end.
func failOrphan(dir string) {
	if state, _ := os.ReadFile(filepath.Join(dir, StateFile)); string(state) == "running\n" {
		_ = writeState(dir, "failed") // no one is left to tell
	}
}

// run is a run in progress. All fields belong to the goroutine that called Plan.Run.
type run struct {
	plan    *Plan
	hook    Hook // may be nil
	show    *progress.Display
	report  *Report
	losses  *runs.LossLog
	cluster *Cluster

	job       *rpcpb.JobInfo // newest description; nil: not submitted yet
	submitted time.Time
	events    history.SeenEvents
	shown     progress.State

	dead     []*Process              // workers that have died, and were not restarted
	restarts map[string]restartCount // by name of the process
}

// runCluster starts a cluster, runs the job, and stops the cluster.
func (r *run) runCluster(ctx context.Context, submission *rpcpb.SubmitJobRequest) (err error) {
	p := r.plan
	r.cluster, err = New(Config{Dir: filepath.Join(p.Dir, "cluster"), Logs: filepath.Join(p.Dir, "logs"),
		Device: p.Job.How.Device, GPUs: p.Opener.CountGPUs(), ISA: p.Job.What.ISA, RaftHeartbeat: p.RaftHeartbeat,
		Lanes: p.Lanes, RingClear: p.RingClear, RingTransport: p.RingTransport, Environment: p.Environment, Lab: r.hook != nil,
		OnlyPrograms: p.Job.What.HasProgram(), NeedsKernels: !p.Job.What.HasProgram(), Run: p.Dir,
		Hang: time.Duration(p.Job.How.Deadlines.Hang), Lender: p.Lender})
	if err != nil {
		return err
	}
	err = r.runJob(ctx, submission)
	r.report.Addresses = r.cluster.Addresses
	seconds := time.Since(r.submitted).Seconds()
	r.stopWorkers()
	if r.summarizeJob(); err == nil {
		r.report.Seconds = roundTo(seconds, 1e3) // without the time that the workers took to end
		r.recallLoss(ctx)
	}
	var hookErr error
	if r.hook != nil {
		hookErr = r.hook.FinishRun(r.report, err == nil)
	}
	stopErr := r.cluster.Stop()
	switch { // workers may store a checkpoint while they stop
	case errors.Is(err, errInterrupted):
		err = p.explainInterruption(ctx, r.report)
	case errors.Is(err, errKeepsDying), errors.Is(err, errPaused):
		err = p.addLastCheckpoint(ctx, r.report, err)
	}
	for _, p := range slices.Concat(r.cluster.Workers, r.cluster.Coordinators) {
		if p.Killed {
			r.report.Killed = append(r.report.Killed, p.Name)
		}
	}
	return errors.Join(err, hookErr, stopErr)
}

func (r *run) runJob(ctx context.Context, submission *rpcpb.SubmitJobRequest) (err error) {
	var flags []string
	if r.hook != nil {
		flags = r.hook.WorkerFlags()
	}
	if err := r.cluster.Start(ctx, r.plan.Coordinators, r.plan.Workers, flags...); err != nil {
		return err
	}
	r.plan.Lender.Serve(r.plan.Job)
	if err := r.setSecrets(ctx); err != nil {
		return err
	}
	r.submitted = time.Now()
	r.job, err = r.cluster.Client.Submit(ctx, submission)
	if err != nil {
		return err
	}
	if r.plan.LivePage {
		defer r.serveLivePage(ctx)()
	}
	return r.followJob(ctx)
}

// setSecrets gives the cluster the job's secrets, from the environment of this process.
func (r *run) setSecrets(ctx context.Context) error {
	secrets, err := job.ReadSecrets(r.plan.Job.How.Secrets, r.plan.Opener.Environment)
	if err != nil {
		return exitcode.With(exitcode.Input, err)
	}
	for name, value := range secrets.Map() {
		if _, err := r.cluster.Client.SetSecret(ctx, &rpcpb.SetSecretRequest{Name: name, Value: []byte(value)}); err != nil {
			return err
		}
	}
	return nil
}

// followJob handles the messages of the processes and the changes of the job until the job ends.
func (r *run) followJob(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	updates, watched, id := make(chan *rpcpb.JobInfo, 1), make(chan error, 1), r.job.Id
	watching.Go(func() { watched <- r.watchJob(ctx, id, updates) })
	for {
		var err error
		select {
		case <-ctx.Done():
			r.cancelFinishing(ctx)
			return errInterrupted
		case err = <-watched:
			if err != nil {
				err = exitcode.With(exitcode.Unreachable, fmt.Errorf("watch job: %w", err))
			}
			watched = nil
		case r.job = <-updates:
			r.showJob()
			if r.job.State == rpcpb.JobState_JOB_STATE_SUCCEEDED {
				return nil
			}
			if r.job.State == rpcpb.JobState_JOB_STATE_PAUSED && r.job.ReasonDetail.GetCause() == history.CauseTimeLimit {
				return fmt.Errorf("%s; %w", r.job.Reason, errPaused)
			}
			if cannotSucceed(r.job) {
				return exitcode.WithReason(r.job.Reason, fmt.Errorf("job %s: %s", r.job.Id, divergence.AddAdvice(r.job.Reason, r.job.Spec, r.plan.Dir)))
			}
			err = r.restartNeededWorkers()
		case m := <-r.cluster.messages:
			err = r.handleMessage(ctx, m)
		case call := <-r.cluster.calls:
			err = call(ctx)
		}
		// An interruption also makes these calls fail, and select may pick their error first.
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// errPaused ends a run at its how.time_limit, since no one is there to resume the job.
var errPaused = errors.New("the same command continues the run")

// cannotSucceed reports whether a job has failed, or waits for workers of other machines, which a
// local run does not have: no worker of this machine could make the first step.
func cannotSucceed(j *rpcpb.JobInfo) bool {
	switch j.State {
	case rpcpb.JobState_JOB_STATE_FAILED, rpcpb.JobState_JOB_STATE_CANCELLED:
		return true
	case rpcpb.JobState_JOB_STATE_QUEUED:
		return len(j.Generations) > 0 && j.Progress == nil && len(j.Checkpoints) == 0
	}
	return false
}

// watchJob sends the newest description of a job whenever the job changes. It runs in a goroutine
// of its own.
func (r *run) watchJob(ctx context.Context, id string, updates chan *rpcpb.JobInfo) error {
	return r.cluster.Client.Watch(ctx, id, func(j *rpcpb.JobInfo) error {
		select {
		case <-updates: // replaces an older description
		default:
		}
		updates <- j
		return nil
	})
}

// handleMessage records completed steps, and handles the end of a process.
func (r *run) handleMessage(ctx context.Context, m Message) error {
	if m.Ended {
		if err := r.handleEnd(ctx, m.From); err != nil {
			return err
		}
	}
	if r.recordStep(m) {
		r.shown.Step, r.shown.Loss = m.Step, m.Loss
		r.show.Update(r.shown)
	}
	if r.hook == nil {
		return nil
	}
	return r.hook.HandleMessage(ctx, r.cluster, m)
}

// showJob shows the new events and the state of the job.
func (r *run) showJob() {
	for _, e := range r.events.SelectNew(r.job.Events) {
		if !history.RepeatsError(r.job, e) {
			r.showEvent(e)
		}
	}
	s := progress.DescribeJob(r.job)
	s.Steps, s.ExampleNoun = cmp.Or(r.plan.Job.LastStep(), s.Steps), r.plan.Job.What.ExampleNoun()
	// The job may have ended before this run.
	s.Step, s.Loss = max(r.shown.Step, s.Checkpoint, r.plan.Resumed.Step), r.shown.Loss
	if s.UsersPerSecond == 0 { // a new leader has no report yet, and an ended job no speed
		s.UsersPerSecond, s.TokensPerSecond = r.shown.UsersPerSecond, r.shown.TokensPerSecond
	}
	r.shown = s
	r.show.Update(r.shown)
}

// showEvent shows an event. A worker's note also goes into the report, unless that has it already.
func (r *run) showEvent(e *rpcpb.Event) {
	if e.GetDetail().GetKind() == history.KindNote {
		note := strings.TrimPrefix(e.Text, history.NotePrefix)
		if e.Detail.Cause == history.CauseFiles {
			r.report.warnings = append(r.report.warnings, note)
		}
		if slices.Contains(r.report.Notes, note) {
			return
		}
		r.report.Notes = append(r.report.Notes, note)
		r.report.workerNotes++
	}
	r.show.Note(e.Text)
}

// Run checks the options and runs the job without a hook.
func Run(ctx context.Context, opener open.Opener, o Options, show *progress.Display) (*Report, error) {
	p, err := NewPlan(ctx, opener, o, show)
	if err != nil {
		return NewReport(), err
	}
	return p.Run(ctx, nil)
}
