package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// SweepJob is a job of a sweep on its way to the coordinators.
type SweepJob struct {
	Key         string
	Assignments []string   // of the swept fields: FIELD=VALUE
	Tried       bool       // the coordinators may have it, also if they have not answered
	Existed     bool       // before PlanSweep
	Sent        *Submitted // nil until the coordinators have answered

	set      []string // all its assignments
	prepared *preparedJob
	refusal  error // of this machine, or of the leader
}

// blame adds the job's values to an error.
func (j *SweepJob) blame(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the job with %.500s: %w", strings.Join(j.Assignments, " "), err)
}

// PlanSweep returns a checked job for each combination of the values of some axes, which have the
// form FIELD=VALUE,... It submits none of them. key names the sweep.
func (s *Submitter) PlanSweep(ctx context.Context, file, key string, axes []string) ([]*SweepJob, error) {
	jobs, err := s.listGrid(key, axes)
	if err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	defer func(warn io.Writer, onWorker bool) { s.Warn, s.OpenOnWorker = warn, onWorker }(s.Warn, s.OpenOnWorker)
	s.Warn = &onceWriter{s.Warn, map[string]bool{}}
	s.copies = map[job.Program]*project.Copy{}
	defer func() { s.copies = nil }()
	if err := s.checkSweep(ctx, file, jobs); err != nil {
		return nil, fmt.Errorf("%w\nnothing was submitted", err)
	}
	return jobs, nil
}

func (s *Submitter) listGrid(key string, texts []string) (jobs []*SweepJob, _ error) {
	var axes []sweep.Axis
	for _, text := range texts {
		a, err := sweep.ParseAxis(text)
		if err != nil {
			return nil, fmt.Errorf("--sweep %.200s: %w", text, err)
		}
		for _, assignment := range s.Set {
			if field, _, _ := strings.Cut(assignment, "="); field == a.Field {
				return nil, fmt.Errorf("--sweep %.200s: --set or --start-from sets the field too; want one of them", text)
			}
		}
		axes = append(axes, a)
	}
	points, err := sweep.Grid(key, axes)
	if err != nil {
		return nil, fmt.Errorf("--sweep: %w", err)
	}
	for _, p := range points {
		jobs = append(jobs, &SweepJob{Key: p.Key, Assignments: p.Assignments, set: slices.Concat(s.Set, p.Assignments)})
	}
	return jobs, nil
}

// openingPause is the time between two lines about the progress of checking a sweep.
const openingPause = 10 * time.Second

// maxChecks is the number of jobs that the leader is asked about at once.
const maxChecks = 4

// checkSweep makes the request of each job, and finds what the coordinators would refuse. The quick
// checks of all jobs come first, since opening a program takes seconds.
func (s *Submitter) checkSweep(ctx context.Context, file string, jobs []*SweepJob) error {
	for _, j := range jobs {
		if err := j.readFile(ctx, s, file); err != nil {
			return j.blame(err)
		}
	}
	cl, err := s.Client()
	if err != nil {
		return err
	}
	// The leader checks a job while this machine prepares the next ones.
	checks, checking := errgroup.WithContext(ctx)
	checks.SetLimit(maxChecks)
	told := time.Now()
	for i, j := range jobs {
		if time.Since(told) > openingPause {
			told = time.Now()
			fmt.Fprintf(s.Warn, "checked %d of %d jobs\n", i, len(jobs))
		}
		if j.prepared, err = s.prepareJob(ctx, file, j.set, j.Key); err != nil {
			j.refusal = err
			break
		}
		s.OpenOnWorker = jobs[0].prepared.onWorker // a failing attempt here may take seconds
		if checks.Go(func() error { return j.askLeader(ctx, cl) }); checking.Err() != nil {
			break
		}
	}
	_ = checks.Wait() // the error is that of the first job, not of the first answer
	var doubted []int // a later job may have written the file that differs
	for i, j := range jobs {
		if j.refusal != nil {
			return j.blame(j.refusal)
		}
		if j.Existed && j.prepared.hasProgram() && s.checkRepeat(ctx, cl, j.Sent.JobInfo, j.prepared) != nil {
			doubted = append(doubted, i)
		}
	}
	for _, i := range doubted {
		j := jobs[i]
		if err := s.checkRepeat(ctx, cl, j.Sent.JobInfo, j.prepared); err != nil {
			return j.blame(err)
		}
	}
	return ctx.Err()
}

// askLeader finds out whether the coordinators would refuse a job, or have it already.
func (j *SweepJob) askLeader(ctx context.Context, cl *client.Client) error {
	old, err := cl.Check(ctx, j.prepared.SubmitJobRequest)
	if j.Existed = keepsKey(old); j.Existed {
		j.Sent = &Submitted{JobInfo: old}
	}
	j.refusal = exitcode.WithStatus(err)
	return j.refusal
}

// keepsKey is false for nil, and for a job that no worker could open, whose key is free again.
func keepsKey(j *rpcpb.JobInfo) bool {
	return j != nil && (j.State != rpcpb.JobState_JOB_STATE_FAILED || !isUnopened(j))
}

// readFile checks the fields of a job, and gives it a store of its own below how.store.
func (j *SweepJob) readFile(ctx context.Context, s *Submitter, file string) error {
	spec, _, _, err := s.readJob(ctx, file, "", j.set)
	if err != nil {
		return err
	}
	if store := spec.How.Store; store != "" && !strings.Contains(store, "{key}") && !strings.Contains(store, job.StoreID) {
		j.set = append(j.set, "how.store="+strings.TrimRight(store, "/")+"/{key}")
	}
	return nil
}

// SendSweep submits the jobs of PlanSweep, and prints their ids in the order of the grid. If
// workers have to open jobs, one of these goes ahead and must open: most errors are those of all
// jobs.
func (s *Submitter) SendSweep(ctx context.Context, jobs []*SweepJob, ids io.Writer) error {
	defer func(warn io.Writer) { s.Warn = warn }(s.Warn)
	s.Warn = &onceWriter{s.Warn, map[string]bool{}}
	send := func(j *SweepJob) error {
		sent, err := s.sendJob(ctx, j.prepared)
		if err == nil {
			j.Sent = sent
		}
		// After a refusal, the key may be that of another job.
		j.Tried = exitcode.Of(ctx, err) != exitcode.Input
		return j.blame(err)
	}
	if i := slices.IndexFunc(jobs, func(j *SweepJob) bool { return !j.Existed && j.prepared.onWorker }); i >= 0 {
		if err := send(jobs[i]); err != nil {
			return err
		}
		if err := s.AwaitOpening(ctx, jobs[i].Sent); err != nil {
			return jobs[i].blame(err)
		}
	}
	for _, j := range jobs {
		if j.Sent == nil || j.Existed && s.Retry {
			if err := send(j); err != nil {
				return err
			}
		}
		fmt.Fprintln(ids, j.Sent.Id)
	}
	return nil
}

// onceWriter drops a text that it has written before. The jobs of a sweep have the same notes.
type onceWriter struct {
	io.Writer
	written map[string]bool
}

func (w *onceWriter) Write(text []byte) (int, error) {
	if w.written[string(text)] {
		return len(text), nil
	}
	w.written[string(text)] = true
	return w.Writer.Write(text)
}
