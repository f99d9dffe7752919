package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// isUnopened reports whether no worker has opened a job that needs that.
func isUnopened(j *rpcpb.JobInfo) bool {
	if j.Unpinned {
		return true
	}
	spec, err := job.FromCanonical(j.Spec) // coordinators of earlier versions do not say
	return err == nil && spec.What.DataDigest == ""
}

// waitGrace is how long a job may wait for a worker before job submit stops waiting with it. The
// workers of a job that has just ended are free a moment later.
const waitGrace = time.Second

var (
	errOpened   = errors.New("a worker has opened the job")
	errNoWorker = errors.New("no worker is free")
)

// awaitOpening waits until a worker has opened a job that this machine has not, and returns the
// error of a worker that cannot. If no worker is free, it says so and returns.
func (s *submitter) awaitOpening(ctx context.Context, submitted *submittedJob) error {
	cl, err := s.client()
	if err != nil || !submitted.unchecked {
		return err
	}
	watching, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var grace *time.Timer // runs while the job waits for a worker
	j, opening := submitted.JobInfo, ""
	err = cl.Watch(watching, j.Id, func(now *rpcpb.JobInfo) error {
		if j = now; !isUnopened(j) {
			return errOpened
		}
		reason := j.GetReasonDetail()
		waits := j.State == rpcpb.JobState_JOB_STATE_PAUSED ||
			reason.GetKind() == history.KindWaiting && reason.GetCause() != history.CauseData
		switch {
		case waits && grace == nil:
			grace = time.AfterFunc(waitGrace, func() { stop(errNoWorker) })
		case !waits && grace != nil:
			grace.Stop()
			grace = nil
		}
		if w := reason.GetWorker(); reason.GetCause() == history.CauseData && w != opening {
			opening = w
			fmt.Fprintf(s.warn, "worker %s opens job %s\n", printable.Escape(w), j.Id)
		}
		return nil
	})
	switch {
	case errors.Is(err, errOpened):
		for _, e := range j.Events {
			if e.GetDetail().GetKind() == history.KindNote {
				fmt.Fprintln(s.warn, printable.Escape(e.Text))
			}
		}
		return nil
	case ctx.Err() != nil:
		return exitcode.With(exitcode.Interrupted, fmt.Errorf("interrupted; job %s continues", j.Id))
	case err == nil:
		return explainUnopened(j, judgeJob(j, j.Id))
	case context.Cause(watching) != errNoWorker:
		return exitcode.WithStatus(fmt.Errorf("job %s is submitted, and the worker's answer is unknown: %w", j.Id, err))
	}
	if refusal := findRefusal(j); refusal != "" {
		return exitcode.With(exitcode.Input, fmt.Errorf("job %s: %s; the job waits for another worker, and `ringleader job cancel %[1]s` ends it",
			j.Id, refusal))
	}
	fmt.Fprintf(s.warn, "note: job %s waits, and no worker has opened it yet: %s\nnote: `ringleader job watch %[1]s` shows the worker's answer\n",
		j.Id, j.Reason)
	return nil
}

// findRefusal returns why a worker has not opened the job since it was last queued, or an empty
// text.
func findRefusal(j *rpcpb.JobInfo) (refusal string) {
	for _, e := range j.Events {
		switch e.GetDetail().GetKind() {
		case history.KindWorkerUnable:
			refusal = e.Text
		case history.KindQueued:
			refusal = ""
		}
	}
	if refusal == "" && j.GetReasonDetail().GetCause() == history.CauseUnable {
		return j.Reason // the history does not repeat a refusal after a retry
	}
	return refusal
}

// explainUnopened gives the error of a job that no worker could open the exit code that the job
// would have had on this machine.
func explainUnopened(j *rpcpb.JobInfo, err error) error {
	if err == nil || j.GetState() != rpcpb.JobState_JOB_STATE_FAILED || !isUnopened(j) {
		return err
	}
	return exitcode.With(exitcode.Input, fmt.Errorf("%w; `ringleader job logs %s` shows what the worker has logged", err, j.Id))
}

// waitForEnd shows the progress of a submitted job until it ends, as --wait does.
func (s *submitter) waitForEnd(cmd *cobra.Command, j *submittedJob) error {
	cl, err := s.client()
	if err != nil {
		return err
	}
	err = s.waiting.waitForJob(cmd, cl, j.Id)
	if !j.unchecked || exitcode.Of(cmd.Context(), err) != exitcode.Failed {
		return err
	}
	ended, _ := cl.Get(cmd.Context(), j.Id) // without an answer, the error stays as it is
	return explainUnopened(ended, err)
}
