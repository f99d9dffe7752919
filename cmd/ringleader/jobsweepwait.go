package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// sweepPause is the time between two looks at the jobs of a sweep. One list costs the leader less
// than a watch of each job, which it would compare after every step.
const sweepPause = 500 * time.Millisecond

// maxFailures is the number of failed jobs whose reasons an error has.
const maxFailures = 5

func hasEnded(j *cluster.SweepJob) bool { return api.HasEnded(api.StateName(j.Sent.State)) }

func countJobs(jobs []*cluster.SweepJob, counts func(*cluster.SweepJob) bool) (n int) {
	for _, j := range jobs {
		if counts(j) {
			n++
		}
	}
	return n
}

// waitForSweep shows the changes of the jobs' states until all jobs have ended. It returns an error
// unless all succeed.
func (w *waitFlags) waitForSweep(cmd *cobra.Command, cl *client.Client, jobs []*cluster.SweepJob) error {
	ctx, stop := cmd.Context(), func() {}
	if w.timeout > 0 {
		ctx, stop = context.WithTimeout(ctx, w.timeout)
	}
	defer stop()
	err := followSweep(ctx, cl, jobs, w.newSweepDisplay(cmd, jobs))
	switch left := len(jobs) - countJobs(jobs, hasEnded); {
	case err == nil:
		w.showRanking(cmd, jobs)
		printNotes(cmd.ErrOrStderr(), noteIdleFields(jobs))
		return judgeSweep(jobs)
	case cmd.Context().Err() != nil:
		err = exitcode.With(exitcode.Interrupted, fmt.Errorf("interrupted; %d of %d jobs have not ended", left, len(jobs)))
	case ctx.Err() != nil:
		err = exitcode.With(exitcode.Unreachable, fmt.Errorf("%d of %d jobs have not ended after %v (--timeout)", left, len(jobs), w.timeout))
	default:
		err = exitcode.WithStatus(err)
	}
	return w.abandonSweep(ctx, cl, jobs, err)
}

// followSweep calls show for each job, and again after each change of its state, until all jobs
// have ended.
func followSweep(ctx context.Context, cl *client.Client, jobs []*cluster.SweepJob, show func(*cluster.SweepJob) error) error {
	for _, j := range jobs {
		if err := show(j); err != nil {
			return err
		}
	}
	unended := &rpcpb.ListJobsRequest{States: []rpcpb.JobState{
		rpcpb.JobState_JOB_STATE_QUEUED, rpcpb.JobState_JOB_STATE_RUNNING,
		rpcpb.JobState_JOB_STATE_PAUSED, rpcpb.JobState_JOB_STATE_FINISHING,
	}}
	for countJobs(jobs, hasEnded) < len(jobs) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(sweepPause):
		}
		list, err := cl.ListPage(ctx, unended)
		if err != nil {
			return err
		}
		states := map[string]rpcpb.JobState{}
		for _, j := range list.Jobs {
			states[j.Id] = j.State
		}
		for _, j := range jobs {
			// A job that has ended is listed again if somebody retries it.
			if state, listed := states[j.Sent.Id]; state == j.Sent.State || !listed && hasEnded(j) {
				continue
			}
			now, err := cl.Get(ctx, j.Sent.Id)
			if err != nil {
				return err
			}
			j.Sent.JobInfo = now
			if err := show(j); err != nil {
				return err
			}
		}
	}
	return nil
}

// newSweepDisplay returns a function that prints a line about a job. A line of JSON has only the
// events since the job's line before, and no spec.
func (w *waitFlags) newSweepDisplay(cmd *cobra.Command, jobs []*cluster.SweepJob) func(*cluster.SweepJob) error {
	shown, out := map[string]uint64{}, json.NewEncoder(cmd.OutOrStdout())
	return func(j *cluster.SweepJob) error {
		d := api.DescribeJob(j.Sent.JobInfo)
		last, again := shown[d.ID]
		d.Spec, d.Events = nil, slices.DeleteFunc(d.Events, func(e api.Event) bool { return e.Number <= last })
		if n := len(d.Events); n > 0 {
			shown[d.ID] = d.Events[n-1].Number
		}
		switch {
		case w.asJSON:
			return out.Encode(d)
		case d.State == "queued" && !again, d.State == "finishing":
			return nil
		}
		outcome := ""
		if d.State == "succeeded" && d.Progress != nil {
			outcome = fmt.Sprintf(", loss %.4g", d.Progress.Loss)
			if best := d.FormatBest(); best != "" {
				outcome += ", " + best
			}
			if d.ReasonDetail.Cause != "" {
				outcome += ": " + d.Reason
			}
		} else if d.State != "running" {
			outcome = ": " + d.Reason
		}
		_, err := fmt.Fprintf(cmd.ErrOrStderr(), "%d/%d ended  %s  %s  %s%s\n",
			countJobs(jobs, hasEnded), len(jobs), d.ID, j.Key, d.State, outcome)
		return err
	}
}

// showRanking prints the ranked table of a sweep that has ended, for people.
func (w *waitFlags) showRanking(cmd *cobra.Command, jobs []*cluster.SweepJob) {
	if w.asJSON {
		return
	}
	var ended []*rpcpb.JobInfo
	for _, j := range jobs {
		ended = append(ended, j.Sent.JobInfo)
	}
	_ = printSweep(cmd.ErrOrStderr(), ended) // the exit code is that of the jobs
}

// noteIdleFields names the swept fields of "what" that seem to change nothing.
func noteIdleFields(jobs []*cluster.SweepJob) (notes []string) {
	var results []sweep.Result
	for _, j := range jobs {
		// State digests differ between jobs in any case.
		if p := j.Sent.Progress; j.Sent.State == rpcpb.JobState_JOB_STATE_SUCCEEDED && p != nil {
			outcome := fmt.Sprint(p.Step, p.Users, p.Loss, j.Sent.Best.GetScore())
			results = append(results, sweep.Result{Assignments: j.Assignments, Outcome: outcome})
		}
	}
	for _, field := range sweep.FindIdleFields(results) {
		notes = append(notes, field+" seems to change nothing: jobs that differ only in this field have ended with the same loss, bit for bit")
	}
	return notes
}

// judgeSweep returns an error unless all jobs have succeeded.
func judgeSweep(jobs []*cluster.SweepJob) error {
	var failures []error
	for _, j := range jobs {
		if err := judgeJob(j.Sent.JobInfo, j.Key); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d jobs have not succeeded; --retry continues them\n%w",
		len(failures), len(jobs), errors.Join(failures[:min(len(failures), maxFailures)]...))
}

// abandonSweep returns the error that ends a command before its sweep. With --cancel-on-exit, it
// cancels the jobs first. It begins with the last job, so that none gets the workers of another.
func (w *waitFlags) abandonSweep(ctx context.Context, cl *client.Client, jobs []*cluster.SweepJob, cause error) error {
	if !w.cancelOnExit {
		return cause
	}
	for _, j := range slices.Backward(jobs) {
		if !j.Tried && (j.Sent == nil || hasEnded(j)) {
			continue
		}
		last, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelTime)
		_, err := cl.Control(last, j.Key, rpcpb.JobAction_JOB_ACTION_CANCEL)
		stop()
		// The job may have ended, or its submission may not have arrived.
		if code := status.Code(err); err != nil && code != codes.FailedPrecondition && code != codes.NotFound {
			return fmt.Errorf("%w\nnot all jobs are cancelled: %v", cause, err)
		}
	}
	return fmt.Errorf("%w\nthe jobs that had not ended are cancelled", cause)
}
