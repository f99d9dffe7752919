package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// WatchInterval is how often a leader repeats the last message of a watch if nothing has changed.
const WatchInterval = 2 * time.Second

// Watch calls changed with the present state of the job and after every change, until the job has
// ended, changed returns an error, or no leader is found for Options.Timeout. Quick successive
// changes are combined.
func (c *Client) Watch(ctx context.Context, id string, changed func(*rpcpb.JobInfo) error) error {
	return c.WatchEvery(ctx, id, 0, changed)
}

// WatchEvery is Watch with a shortest time between two changes. Many who watch a job cost the
// leader less with a longer one. 0: the leader's own.
func (c *Client) WatchEvery(
	ctx context.Context, id string, pause time.Duration, changed func(*rpcpb.JobInfo) error,
) error {
	w := watch{
		c: c, request: &rpcpb.WatchJobRequest{Id: id, PauseMs: int32(pause.Milliseconds())},
		changed: changed, search: c.newLeaderSearch(),
	}
	lost := time.Now()
	for {
		addr := w.search.nextAddress()
		heard, err := w.followAt(ctx, addr)
		if err == nil || errors.As(err, new(callbackError)) {
			return err
		}
		if heard {
			lost = time.Now()
		}
		if ctx.Err() != nil {
			return fmt.Errorf("watch job %s: %w", id, ctx.Err())
		}
		if err := w.search.handleFailure(ctx, addr, err); err != nil {
			return fmt.Errorf("watch job %s: %w", id, err)
		}
		if time.Since(lost) > c.o.Timeout {
			return fmt.Errorf("watch job %s: %w", id, w.search.failureReport())
		}
	}
}

// callbackError is an error of the caller's function, which Watch returns unchanged.
type callbackError struct{ error }

func (e callbackError) Unwrap() error { return e.error }

type watch struct {
	c       *Client
	request *rpcpb.WatchJobRequest
	changed func(*rpcpb.JobInfo) error
	search  *leaderSearch
	last    *rpcpb.JobInfo
}

// followAt watches the job at one coordinator and returns nil when the job has ended. heard reports
// whether the coordinator leads.
func (w *watch) followAt(ctx context.Context, addr string) (heard bool, err error) {
	conn, err := w.c.connectionTo(addr)
	if err != nil {
		return false, err
	}
	ctx, silence, stop := boundSilence(ctx, w.c.o.Attempt)
	defer stop()
	stream, err := rpcpb.NewCoordinatorServiceClient(conn).WatchJob(ctx, w.request)
	if err != nil {
		return false, cmp.Or(context.Cause(ctx), explainError(err))
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			return heard, cmp.Or(context.Cause(ctx), readAnswer(err, stream.Trailer()))
		}
		silence.Reset(3 * WatchInterval)
		w.c.learnMembers(m.Coordinators)
		if !heard {
			heard = true
			w.search.rememberLeader(addr)
		}
		if !proto.Equal(m.Job, w.last) {
			w.last = m.Job
			if err := w.changed(m.Job); err != nil {
				return true, callbackError{err}
			}
		}
		if hasEnded(m.Job.GetState()) {
			return true, nil
		}
	}
}

func hasEnded(s rpcpb.JobState) bool {
	switch s {
	case rpcpb.JobState_JOB_STATE_SUCCEEDED, rpcpb.JobState_JOB_STATE_FAILED, rpcpb.JobState_JOB_STATE_CANCELLED:
		return true
	}
	return false
}
