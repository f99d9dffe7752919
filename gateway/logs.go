package gateway

import (
	"fmt"
	"net/http"
	"time"

	"github.com/ringleader-dev/ringleader/gateway/api"
)

// logPause is the time between two looks at the logs of a job. Workers store new lines within 10
// seconds.
const logPause = 2 * time.Second

// getLogs answers with the log lines of a job's workers. If the query says so, it goes on with new
// lines until the job ends.
func (g *Gateway) getLogs(w http.ResponseWriter, r *http.Request, s *session) error {
	if g.ReadLogs == nil {
		return refuse(http.StatusNotFound,
			"this server cannot read the stores of jobs; ringleader dashboard and ringleader job logs can")
	}
	q := r.URL.Query()
	follow := q.Get("follow") == "true"
	if text := q.Get("follow"); text != "" && text != "true" && text != "false" {
		return refuseValue("follow", text, "true or false")
	}
	var out *stream
	var last time.Time
	for began := false; ; began = true {
		j, err := s.Get(r.Context(), r.PathValue("id"))
		if err != nil {
			return endText(began, err)
		}
		d := api.DescribeJob(j) // before the logs are read: they are complete if the job has ended
		lines, err := g.ReadLogs(r.Context(), d, q.Get("worker"), last)
		if err != nil {
			return endText(began, err)
		}
		if !began {
			out = openStream(w, "text/plain; charset=utf-8", "\n")
			defer out.close()
		}
		for _, l := range lines {
			last = l.Time
			if _, err := fmt.Fprintln(out, l); err != nil {
				return nil // the client has gone
			}
		}
		if !follow || api.HasEnded(d.State) || out.flush() != nil {
			return nil
		}
		select {
		case <-time.After(logPause):
		case <-r.Context().Done():
			return nil
		}
	}
}

// endText returns an error, unless the answer has begun. The text then ends without its last chunk,
// so that the client notices.
func endText(began bool, err error) error {
	if began {
		panic(http.ErrAbortHandler)
	}
	return err
}
