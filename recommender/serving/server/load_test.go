package server

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// TestLongQueueIsRefusedAtOnce: the queue has room, but its tasks would take too long.
func TestLongQueueIsRefusedAtOnce(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Queue, o.Deadline = 256, time.Hour })
	s.stopLanes()
	s.lanes.recordTasks(2, 20*time.Minute)
	enqueue := func(left time.Duration) *task {
		ctx, cancel := context.WithTimeout(t.Context(), left)
		t.Cleanup(cancel)
		waiting := &task{ctx: ctx, done: make(chan result, 1)}
		s.queue <- waiting
		return waiting
	}
	late := enqueue(5 * time.Minute)
	for !s.isOverloaded() {
		enqueue(time.Hour)
	}
	if w := send(s, "POST", "/v1/recommend", `{"user": "user000001"}`, nil); w.Code != http.StatusTooManyRequests || len(s.queue) != 10 {
		t.Errorf("status %d with %d waiting tasks; want 429 once each of two lanes has 50 minutes of them", w.Code, len(s.queue))
	}
	if tasks := s.collectTasks([]*task{<-s.queue}); len(tasks) != 0 || (<-late.done).err != errOverloaded {
		t.Errorf("a lane takes %d tasks; want it to give up the one that would be late", len(tasks))
	}
	if tasks := s.collectTasks([]*task{<-s.queue}); len(tasks) != 1 {
		t.Errorf("a lane takes %d tasks of ten minutes together", len(tasks))
	}
	for len(s.queue) > 0 {
		<-s.queue
	}
	enqueue(5 * time.Minute)
	if tasks := s.collectTasks([]*task{<-s.queue}); len(tasks) != 1 {
		t.Error("a lane gives up a task although no other one waits")
	}
}

func TestStalledBodies(t *testing.T) {
	s := newTestServer(t, nil)
	stall := func(r *http.Request) {
		r.Body = io.NopCloser(io.MultiReader(strings.NewReader(`{"user"`), iotest.ErrReader(os.ErrDeadlineExceeded)))
	}
	if w := send(s, "POST", "/v1/actions", "", stall); w.Code != http.StatusRequestTimeout || s.bodyBytes.Load() != 0 {
		t.Errorf("status %d, %s; %d bytes still count", w.Code, w.Body, s.bodyBytes.Load())
	}
	s.bodyBytes.Store(maxBodies)
	refused, metrics := send(s, "POST", "/v1/recommend", `{"user": "user000001"}`, nil), send(s, "GET", "/metrics", "", nil)
	if refused.Code != http.StatusTooManyRequests || metrics.Code != http.StatusOK {
		t.Errorf("while bodies fill the memory, a request has the status %d, and the metrics %d", refused.Code, metrics.Code)
	}
}
