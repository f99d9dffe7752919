package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A page has one stream of events, which replaces the parts of the page that have changed. A
// browser keeps only six connections to a host, so pages in hidden tabs close theirs.

// listPause is the time between two looks at a list, or at the logs of a job.
const listPause = 2 * time.Second

// sendParts sends the parts of a page that differ from what was sent before.
func (s *stream) sendParts(parts []part) error {
	s.sending.Lock()
	defer s.sending.Unlock()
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

// reloadPause is the longest time for which a job's page is followed before it loads itself again.
// That brings what only the store has: the other curves, and the outputs.
const reloadPause = 30 * time.Second

// errOutdated ends the stream of a page that has to load itself again.
var errOutdated = errors.New("the page is outdated")

// followJob sends the changes of a job's page, until the page has to load itself again.
func (g *Gateway) followJob(w http.ResponseWriter, r *http.Request, s *session) error {
	j, err := s.Get(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	out := newStream(w)
	defer out.close()
	ctx, cancel := context.WithTimeout(r.Context(), reloadPause)
	var logs sync.WaitGroup
	logs.Go(func() { (&logTail{g: g, s: s, job: api.DescribeJob(j)}).follow(ctx, out) })
	// The job may have changed since the page was drawn.
	shown := cmp.Or(r.URL.Query().Get("shown"), describeMarks(j))
	err = s.WatchEvery(ctx, j.Id, watchPause, func(j *rpcpb.JobInfo) error {
		if api.HasEnded(api.StateName(j.State)) || describeMarks(j) != shown {
			return errOutdated
		}
		return g.sendJob(out, s, j)
	})
	isOutdated := errors.Is(err, errOutdated) || ctx.Err() != nil
	cancel()
	logs.Wait()
	if isOutdated {
		err = errOutdated
	}
	return endStream(r.Context(), out, err)
}

// sendJob sends the parts of a job's page that follow from the leader's description.
func (g *Gateway) sendJob(out *stream, s *session, j *rpcpb.JobInfo) error {
	canSteer := maySteer(s, j)
	drawn, err := g.drawings.draw(j, fmt.Sprint(canSteer), func() any {
		v := newJobView(api.DescribeJob(j), nil, time.Now())
		v.CanSteer = canSteer
		return v
	}, "summary", "lanes", "history")
	if err != nil {
		return err
	}
	if p := j.Progress; p.GetUsersPerS() > 0 {
		point := map[string]any{"step": p.Step, "loss": p.Loss, "users_per_s": p.UsersPerS}
		if err := out.writeEvent("point", "", point); err != nil {
			return err
		}
	}
	return out.sendParts(drawn)
}

// describeMarks differs when a page needs more than new parts and points: the job has begun to
// train and so has curves, or its run, generations, checkpoints or scores have changed.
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
	return fmt.Sprint(j.Progress.GetUsersPerS() > 0, j.Run, generation, checkpoint, scores)
}

// followJobs sends the changes of the list of jobs.
func (g *Gateway) followJobs(w http.ResponseWriter, r *http.Request, s *session) error {
	req, err := readPageRequest(r.URL.Query())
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

// followComparison makes a comparison load itself again when the state of a job has changed. While
// jobs train, it also does so after reloadPause, for their curves and scores.
func (g *Gateway) followComparison(w http.ResponseWriter, r *http.Request, s *session) error {
	began := time.Now()
	return pollParts(w, r, func() ([]part, error) {
		states, isTraining, err := describeCompared(r.Context(), s, r.URL.Query())
		if err == nil && (states != r.URL.Query().Get("shown") || isTraining && time.Since(began) > reloadPause) {
			err = errOutdated
		}
		return nil, err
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
// again, or loads the page again after errOutdated.
func endStream(ctx context.Context, out *stream, err error) error {
	if err == nil || ctx.Err() != nil {
		return nil
	}
	name, detail := "reload", ""
	if !errors.Is(err, errOutdated) {
		name, detail = "problem", describeProblem(err).Detail
	}
	if out.writeEvent(name, "", detail) == nil {
		_ = out.flush() // fails only if the client has gone
	}
	return nil
}
