package gateway

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
)

// getLogs answers with the log lines of a job's workers. If the query says so, it goes on with new
// lines until the job ends.
func (g *Gateway) getLogs(w http.ResponseWriter, r *http.Request, s *session) error {
	ctx, q := r.Context(), r.URL.Query()
	follow, err := readSwitch(q, "follow")
	if err != nil {
		return err
	}
	j, err := s.Get(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	read, closeLogs, err := g.openLogs(ctx, s, api.DescribeJob(j), q.Get("worker"))
	if err != nil {
		return err
	}
	defer closeLogs()
	var hasEnded func() (bool, error)
	if follow {
		hasEnded = func() (bool, error) {
			now, err := s.Get(ctx, j.Id)
			return api.HasEnded(api.StateName(now.GetState())), err
		}
	}
	var out *stream
	err = runlog.Follow(ctx, read, hasEnded, func(lines []runlog.Line) error {
		if out == nil {
			out = openStream(w, "text/plain; charset=utf-8", "\n")
		}
		for _, l := range lines {
			if _, err := fmt.Fprintln(out, l); err != nil {
				return err
			}
		}
		return out.flush()
	})
	if out == nil {
		return err
	}
	out.close()
	abortAnswer(err)
	return nil
}

// openLogs returns a function that returns new lines of a job's workers, or of one.
func (g *Gateway) openLogs(
	ctx context.Context, s *session, j api.Job, worker string,
) (readNew func() ([]runlog.Line, error), closeLogs func(), _ error) {
	if g.ReadLogs != nil {
		var last time.Time
		return func() ([]runlog.Line, error) {
			lines, err := g.ReadLogs(ctx, j, worker, last)
			if len(lines) > 0 {
				last = lines[len(lines)-1].Time
			}
			return lines, err
		}, func() {}, nil
	}
	store, err := g.openStore(ctx, s, j.ID)
	if err != nil {
		return nil, nil, err
	}
	reader := runlog.Reader{Only: ringleader.WorkerID(worker), Run: j.Run}
	return func() ([]runlog.Line, error) { return reader.ReadNew(ctx, store) }, store.Close, nil
}

// abortAnswer ends an answer that has begun without its last bytes, if there is an error. So the
// client notices.
func abortAnswer(err error) {
	if err != nil {
		panic(http.ErrAbortHandler)
	}
}
