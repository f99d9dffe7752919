package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/sweep"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// sweepJob is a job of a sweep on its way to the coordinators.
type sweepJob struct {
	sweep.Point
	set      []string // all its assignments
	prepared *preparedJob
	tried    bool          // the coordinators may have it, also if they have not answered
	exists   bool          // before this command
	sent     *submittedJob // nil until the coordinators have answered
}

// blame adds the job's values to an error.
func (j *sweepJob) blame(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the job with %.500s: %w", strings.Join(j.Assignments, " "), err)
}

// submitSweep submits the grid of --sweep. It checks all jobs before it submits a new one.
func (s *submitter) submitSweep(cmd *cobra.Command, file string) error {
	ctx, key := cmd.Context(), s.key
	if key == "" {
		key = "sweep-" + strings.ToLower(rand.Text()[:10])
	}
	jobs, err := s.planSweep(key)
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	s.warn = &onceWriter{s.warn, map[string]bool{}}
	if err := s.checkSweep(ctx, file, jobs); err != nil {
		return fmt.Errorf("%w\nnothing was submitted", err)
	}
	ids := cmd.OutOrStdout()
	if s.waiting.asJSON {
		ids = io.Discard
	}
	if err := s.sendSweep(ctx, jobs, ids); err != nil {
		sent := countJobs(jobs, func(j *sweepJob) bool { return j.sent != nil })
		if ctx.Err() != nil {
			err = exitcode.With(exitcode.Interrupted, errors.New("interrupted"))
		}
		err = fmt.Errorf("%w\nthe sweep stopped after %d of %d jobs; the same command with --key %s submits the others", err, sent, len(jobs), key)
		return s.waiting.abandonSweep(ctx, s.dialed, jobs, err)
	}
	fmt.Fprintf(s.warn, "sweep %s: %d jobs, %d of them new; `ringleader job list --sweep %[1]s` lists them\n",
		key, len(jobs), countJobs(jobs, func(j *sweepJob) bool { return !j.exists }))
	if !s.wait {
		return nil
	}
	return s.waiting.waitForSweep(cmd, s.dialed, jobs)
}

func countJobs(jobs []*sweepJob, counts func(*sweepJob) bool) (n int) {
	for _, j := range jobs {
		if counts(j) {
			n++
		}
	}
	return n
}

// planSweep returns the jobs that the flags ask for.
func (s *submitter) planSweep(key string) (jobs []*sweepJob, _ error) {
	var axes []sweep.Axis
	for _, text := range s.sweep {
		a, err := sweep.ParseAxis(text)
		if err != nil {
			return nil, fmt.Errorf("--sweep %.200s: %w", text, err)
		}
		for _, assignment := range slices.Concat(s.set, s.startSet) {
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
		jobs = append(jobs, &sweepJob{Point: p, set: slices.Concat(s.set, p.Assignments)})
	}
	return jobs, nil
}

// openingPause is the time between two lines about the progress of checking a sweep.
const openingPause = 10 * time.Second

// checkSweep makes the request of each job, and finds what the coordinators would refuse. The quick
// checks of all jobs come first, since opening a program takes seconds.
func (s *submitter) checkSweep(ctx context.Context, file string, jobs []*sweepJob) error {
	for _, j := range jobs {
		if err := j.readFile(file, s.startSet); err != nil {
			return j.blame(err)
		}
	}
	cl, err := s.client()
	if err != nil {
		return err
	}
	told := time.Now()
	for i, j := range jobs {
		if time.Since(told) > openingPause {
			told = time.Now()
			fmt.Fprintf(s.warn, "checked %d of %d jobs\n", i, len(jobs))
		}
		if j.prepared, err = s.prepareJob(ctx, file, j.set, j.Key); err != nil {
			return j.blame(err)
		}
		s.onWorker = jobs[0].prepared.onWorker // a failing attempt here may take seconds
		old, err := cl.Check(ctx, j.prepared.SubmitJobRequest)
		if err != nil {
			return j.blame(exitcode.WithStatus(err))
		}
		// A job that no worker could open leaves its key to the new one.
		if j.exists = old != nil && (old.State != rpcpb.JobState_JOB_STATE_FAILED || !isUnopened(old)); j.exists {
			j.sent = &submittedJob{JobInfo: old}
		}
	}
	return nil
}

// readFile checks the fields of a job, and gives it a store of its own below how.store.
func (j *sweepJob) readFile(file string, startSet []string) error {
	spec, _, err := backends.ReadJob(file, slices.Concat(j.set, startSet))
	if err != nil {
		return err
	}
	if store := spec.How.Store; store != "" && !strings.Contains(store, "{key}") && !strings.Contains(store, job.StoreID) {
		j.set = append(j.set, "how.store="+strings.TrimRight(store, "/")+"/{key}")
	}
	return nil
}

// sendSweep submits the jobs, and prints their ids in the order of the grid. If workers have to
// open jobs, one of these goes ahead and must open: most errors are those of all jobs.
func (s *submitter) sendSweep(ctx context.Context, jobs []*sweepJob, ids io.Writer) error {
	send := func(j *sweepJob) error {
		sent, err := s.sendJob(ctx, j.prepared)
		if err == nil {
			j.sent = sent
		}
		// After a refusal, the key may be that of another job.
		j.tried = exitcode.Of(ctx, err) != exitcode.Input
		return j.blame(err)
	}
	if i := slices.IndexFunc(jobs, func(j *sweepJob) bool { return !j.exists && j.prepared.onWorker }); i >= 0 {
		if err := send(jobs[i]); err != nil {
			return err
		}
		if err := s.awaitOpening(ctx, jobs[i].sent); err != nil {
			return jobs[i].blame(err)
		}
	}
	for _, j := range jobs {
		if j.sent == nil || j.exists && s.retry {
			if err := send(j); err != nil {
				return err
			}
		}
		fmt.Fprintln(ids, j.sent.Id)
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
