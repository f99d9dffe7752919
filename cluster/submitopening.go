package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/app/divergence"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// isUnopened reports whether no worker has opened a job that needs that.
func isUnopened(j *rpcpb.JobInfo) bool {
	if j.Unpinned {
		return true
	}
	spec, err := job.FromCanonical(j.Spec)
	return err == nil && spec.What.DataDigest == ""
}

// waitGrace is how long a job may wait for a worker before job submit stops waiting with it. The
// workers of a job that has just ended are free a moment later.
const waitGrace = time.Second

var (
	errOpened   = errors.New("a worker has opened the job")
	errNoWorker = errors.New("no worker is free")
)

// AwaitOpening waits until a worker has opened a job that this machine has not, and returns the
// error of a worker that cannot. If no worker is free, it says so on Warn and returns.
func (s *Submitter) AwaitOpening(ctx context.Context, submitted *Submitted) error {
	cl, err := s.Client()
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
			fmt.Fprintf(s.Warn, "worker %s opens job %s\n", printable.Escape(w), j.Id)
		}
		return nil
	})
	switch {
	case errors.Is(err, errOpened):
		for _, e := range j.Events {
			if e.GetDetail().GetKind() == history.KindNote {
				fmt.Fprintln(s.Warn, printable.Escape(e.Text))
			}
		}
		return nil
	case ctx.Err() != nil:
		return exitcode.With(exitcode.Interrupted, fmt.Errorf("interrupted; job %s continues", j.Id))
	case err == nil && j.State == rpcpb.JobState_JOB_STATE_CANCELLED:
		return fmt.Errorf("job %s was cancelled before a worker opened it", j.Id)
	case err == nil:
		return submitted.ExplainEnd(j, fmt.Errorf("job %s failed: %s", j.Id, divergence.AddAdvice(j.Reason, j.Spec, j.Id)))
	case context.Cause(watching) != errNoWorker:
		return exitcode.WithStatus(fmt.Errorf("job %s is submitted, and the worker's answer is unknown: %w", j.Id, err))
	}
	if refusal := findRefusal(j); refusal != "" {
		return exitcode.With(exitcode.Input, fmt.Errorf("job %s: %s; the job waits for another worker, and `ringleader job cancel %[1]s` ends it",
			j.Id, refusal))
	}
	fmt.Fprintf(s.Warn, "note: job %s waits, and no worker has opened it yet: %s\nnote: `ringleader job watch %[1]s` shows the worker's answer\n",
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

// ExplainEnd completes the error of a job that has ended as given. If no worker could open the job,
// the error gets the exit code that it would have had on this machine.
func (s *Submitted) ExplainEnd(ended *rpcpb.JobInfo, err error) error {
	if err == nil || ended.GetState() != rpcpb.JobState_JOB_STATE_FAILED {
		return err
	}
	if raised := objection.Decode(ended.GetReasonDetail().GetObjections()); raised != nil {
		return fmt.Errorf("job %s failed: %w", ended.Id, raised) // its reason may have been cut off
	}
	if s.unchecked && isUnopened(ended) {
		err = exitcode.With(exitcode.Input, err)
	}
	if s.project != nil {
		if note := s.project.ExplainFailure(ended.Reason); note != "" {
			err = fmt.Errorf("%w; %s", err, note)
		}
	}
	return err
}
