package runs

import (
	"context"
	"regexp"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// raisedAt matches the place of an exception in a job's error.
var raisedAt = regexp.MustCompile(` line \d+ in \S+: `)

// HasTraceback reports whether a job has failed because its program has raised an exception.
func HasTraceback(j *rpcpb.JobInfo) bool {
	return j.GetState() == rpcpb.JobState_JOB_STATE_FAILED && raisedAt.MatchString(j.Reason)
}

// Workers store their last lines just after their job has ended.
const (
	tracebackLimit = 2 * time.Second
	tracebackPause = 200 * time.Millisecond
)

// ReadTraceback returns the traceback of such a job from the logs in its store, or nil if they do
// not have it soon.
func ReadTraceback(ctx context.Context, stores open.Stores, storeURL string, j *rpcpb.JobInfo) []string {
	ctx, cancel := context.WithTimeout(ctx, tracebackLimit)
	defer cancel()
	store, err := stores.OpenStore(ctx, storeURL)
	if err != nil {
		return nil
	}
	defer store.Close()
	for {
		lines, err := runlog.Read(ctx, store, "", time.Time{})
		if found := runlog.FindTraceback(lines, j.Id, j.Reason); found != nil || err != nil {
			return found
		}
		select {
		case <-time.After(tracebackPause):
		case <-ctx.Done():
			return nil
		}
	}
}
