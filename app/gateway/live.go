package gateway

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A page has one stream of events, which replaces the parts of the page that have changed. A
// browser keeps only six connections to a host, so pages in hidden tabs close theirs.

// listPause is the time between two looks at a list.
const listPause = 2 * time.Second

// sendParts sends the parts of a page that differ from what was sent before.
func (s *stream) sendParts(parts []part) error {
	for _, p := range parts {
		if bytes.Equal(p.event, s.sent[p.name]) {
			continue
		}
		s.sent[p.name] = p.event
		if _, err := s.Write(p.event); err != nil {
			return err
		}
	}
	return s.flush()
}

// followJob sends the changes of a job's page until the job ends. Then the page loads itself again.
func (g *Gateway) followJob(w http.ResponseWriter, r *http.Request, s *session) error {
	j, err := s.Get(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	out := newStream(w)
	defer out.close()
	shown := describeMarks(j)
	err = s.WatchEvery(r.Context(), j.Id, watchPause, func(j *rpcpb.JobInfo) error {
		if api.HasEnded(api.StateName(j.State)) || describeMarks(j) != shown {
			if err := out.writeEvent("reload", "", nil); err != nil {
				return err
			}
			return out.flush()
		}
		canSteer := maySteer(s, j)
		drawn, err := g.drawings.draw(j, fmt.Sprint(canSteer), func() any {
			v := newJobView(api.DescribeJob(j), nil, time.Now())
			v.CanSteer = canSteer
			return v
		}, "summary", "lanes", "history")
		if err != nil {
			return err
		}
		if p := j.Progress; p != nil {
			point := map[string]any{"step": p.Step, "loss": p.Loss, "users_per_s": p.UsersPerS}
			if err := out.writeEvent("point", "", point); err != nil {
				return err
			}
		}
		return out.sendParts(drawn)
	})
	return endStream(r.Context(), out, err)
}

// describeMarks differs when the generations or the scores in a page's pictures have changed.
func describeMarks(j *rpcpb.JobInfo) string {
	scores := 0
	for _, c := range j.Checkpoints {
		if c.Score != nil {
			scores++
		}
	}
	generation, checkpoint := uint64(0), int64(0)
	if n := len(j.Generations); n > 0 {
		generation = j.Generations[n-1].Number
	}
	if n := len(j.Checkpoints); n > 0 {
		checkpoint = j.Checkpoints[n-1].Step
	}
	return fmt.Sprint(generation, checkpoint, scores)
}

// followJobs sends the changes of the list of jobs.
func (g *Gateway) followJobs(w http.ResponseWriter, r *http.Request, s *session) error {
	req, err := readListRequest(r.URL.Query())
	if err != nil {
		return err
	}
	return pollParts(w, r, func() ([]part, error) {
		list, err := s.ListPage(r.Context(), req)
		if err != nil {
			return nil, err
		}
		f := g.newFrame(s, "", "")
		return g.drawings.draw(list, fmt.Sprint(f.CanSteer, " ", r.URL.RawQuery), func() any {
			v := newJobsView(r.URL.Query(), req, list)
			v.CanSteer = f.CanSteer
			return v
		}, "filter", "list")
	})
}

// followCluster sends the changes of the page of the cluster.
func (g *Gateway) followCluster(w http.ResponseWriter, r *http.Request, s *session) error {
	return pollParts(w, r, func() ([]part, error) {
		v, err := g.viewCluster(r, s)
		if err != nil {
			return nil, err
		}
		return drawParts(v, "counts", "demand", "queues", "workers", "coordinators")
	})
}

func pollParts(w http.ResponseWriter, r *http.Request, look func() ([]part, error)) error {
	out := newStream(w)
	defer out.close()
	tick := time.NewTicker(listPause)
	defer tick.Stop()
	for {
		drawn, err := look()
		if err == nil {
			err = out.sendParts(drawn)
		}
		if err != nil {
			return endStream(r.Context(), out, err)
		}
		select {
		case <-r.Context().Done():
			return nil
		case <-tick.C:
		}
	}
}

// endStream tells the page why its stream ends, unless the reader has gone. The browser connects
// again.
func endStream(ctx context.Context, out *stream, err error) error {
	if err == nil || ctx.Err() != nil {
		return nil
	}
	if out.writeEvent("problem", "", describeProblem(err).Detail) == nil {
		_ = out.flush() // fails only if the client has gone
	}
	return nil
}
