package gateway

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
)

// logTail keeps the newest lines of a job's logs for its page.
type logTail struct {
	g   *Gateway
	s   *session
	job api.Job

	view     filesView // without outputs
	isDenied bool      // the caller may not read the job's files

	readNew   func() ([]runlog.Line, error) // nil until the logs are open
	closeLogs func()
}

// update adds the lines that workers have stored since the last call. All calls have the same ctx.
// A job's store may not exist until a worker has opened the job, so each call tries to open it.
func (t *logTail) update(ctx context.Context) {
	var lines []runlog.Line
	var err error
	if t.readNew == nil {
		t.readNew, t.closeLogs, err = t.g.openLogs(ctx, t.s, t.job, "")
		t.isDenied = status.Code(err) == codes.PermissionDenied && !isOwner(t.s, t.job.Owner)
	}
	if err == nil {
		t.view.HasLogs, t.view.HasWeights = true, t.g.ReadLogs == nil
		lines, err = t.readNew()
	}
	switch {
	case t.isDenied:
		t.view.Problem = "Logs, weights and outputs are for the job's owner, for administrators, and for a queue that shares its jobs."
	case err != nil:
		t.view.Problem = describeProblem(err).Detail
	default:
		t.view.Problem = ""
	}
	lines = lines[max(0, len(lines)-shownLines):]
	for _, l := range lines {
		if l.Fields["job"] == t.job.ID {
			delete(l.Fields, "job") // the page says it
		}
	}
	lines = slices.Concat(t.view.Lines, lines)
	slices.SortStableFunc(lines, func(a, b runlog.Line) int { return a.Time.Compare(b.Time) })
	t.view.Lines = lines[max(0, len(lines)-shownLines):]
}

func (t *logTail) close() {
	if t.closeLogs != nil {
		t.closeLogs()
	}
}

// follow sends the logs of a page whenever they change, until ctx ends or the reader has gone.
func (t *logTail) follow(ctx context.Context, out *stream) {
	defer t.close()
	for {
		if t.update(ctx); t.isDenied || ctx.Err() != nil {
			return
		}
		drawn, err := drawParts(&jobView{Job: t.job, Files: t.view}, "logs")
		if err != nil || out.sendParts(drawn) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(listPause):
		}
	}
}
