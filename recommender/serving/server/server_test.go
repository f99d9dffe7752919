package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/internal/testkit/valkeytest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/training"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(valkeytest.Lingering{M: m}) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newTestServer returns a server with an untrained model.
func newTestServer(t *testing.T, change func(*Options)) *server {
	t.Helper()
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 40, Items: 60, Dim: 8, Actions: 20, Requests: 6})
	noError(t, err)
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, d.Close()) })
	dev, err := cpu.Open(cpu.Options{Lanes: 2})
	noError(t, err)
	t.Cleanup(func() { noError(t, dev.Close()) })
	o := Options{Data: d, Device: dev, Model: newUntrainedModel(t, d), AsOfMS: d.Meta().LastMS, Queue: 4, Deadline: time.Minute, Log: slog.New(slog.DiscardHandler)}
	if change != nil {
		change(&o)
	}
	s, err := newServer(t.Context(), &o)
	noError(t, err)
	t.Cleanup(func() { noError(t, s.close()) })
	return s
}

func newUntrainedModel(t *testing.T, d *dataset.Dataset) *Model {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	m, err := model.New(spec.What, d.Meta())
	noError(t, err)
	return initialModel(t, m, spec.What)
}

// initialModel returns a network with its parameters at the start of a training.
func initialModel(t *testing.T, m training.Trainable, what job.What) *Model {
	t.Helper()
	flat := make([]float32, m.Size())
	noError(t, m.Init(flat))
	trained := &Model{Job: what, State: 0xFEED, Step: 7}
	for _, p := range m.Tensors() {
		trained.Params = append(trained.Params, checkpoints.Tensor{Name: p.Name, Shape: p.Shape, Data: flat[p.Offset : p.Offset+p.Len()]})
	}
	return trained
}

// send sends a request to the server's handler, as from this machine.
func send(s *server, method, target, body string, change func(*http.Request)) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "http://localhost"+target, strings.NewReader(body))
	if change != nil {
		change(r)
	}
	w := httptest.NewRecorder()
	s.newHandler().ServeHTTP(w, r)
	return w
}

func mustRecommend(t *testing.T, s *server, r Request) (answer Response) {
	t.Helper()
	body, err := json.Marshal(r)
	noError(t, err)
	w := send(s, "POST", "/v1/recommend", string(body), nil)
	if w.Code != http.StatusOK {
		t.Fatalf("%s: status %d, %s", body, w.Code, w.Body)
	}
	noError(t, json.Unmarshal(w.Body.Bytes(), &answer))
	return answer
}

// TestOverload fills the queue of a server whose pool has stopped. The next request is refused at
// once, and the waiting one is refused at its deadline.
func TestOverload(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Queue, o.Deadline = 1, 50*time.Millisecond })
	s.stopLanes()
	const body = `{"user": "user000001"}`
	if w := send(s, "POST", "/v1/recommend", body, nil); w.Code != http.StatusGatewayTimeout || !strings.Contains(w.Body.String(), "no answer within the deadline of 50ms") {
		t.Errorf("without a pool: status %d, %s", w.Code, w.Body)
	}
	if w := send(s, "POST", "/v1/recommend", body, nil); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") != "1" {
		t.Errorf("with a full queue: status %d, %v, %s", w.Code, w.Header(), w.Body)
	}
	metrics := send(s, "GET", "/metrics", "", nil).Body.String()
	if problems, err := testutil.GatherAndLint(s.metrics.registry); err != nil || len(problems) > 0 {
		t.Errorf("the linter of Prometheus finds %v, %v", problems, err)
	}
	for _, want := range []string{`ringleader_requests_total{code="429"} 1`, `ringleader_requests_total{code="504"} 1`, "ringleader_queue_length 1\n", `{quantile="0.99"} NaN`} {
		if !strings.Contains(metrics, want) {
			t.Errorf("metrics have no %q:\n%s", want, metrics)
		}
	}
}

// TestRequestLimit sends a request while another one is answered.
func TestRequestLimit(t *testing.T) {
	s := newTestServer(t, nil)
	for most, want := range map[int]int{1: http.StatusTooManyRequests, 2: http.StatusOK} {
		var limited http.Handler
		second := httptest.NewRecorder()
		limited = s.limitRequests(most, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/first" {
				limited.ServeHTTP(second, httptest.NewRequest("GET", "/second", nil))
			}
		}))
		limited.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/first", nil))
		if second.Code != want {
			t.Errorf("limit %d: the second request has status %d, want %d", most, second.Code, want)
		}
	}
}

func TestRefusedRequests(t *testing.T) {
	s := newTestServer(t, nil)
	action := func(fields string) string {
		return fmt.Sprintf(`{"actions": [{"item": "item00001", "action": %q, "surface": %q, %s}]}`, s.Data.Meta().Types[0], s.catalogue.firstSurface(), fields)
	}
	for _, c := range []struct {
		body   string
		status int
		want   string
	}{
		{`{`, 400, "body: unexpected EOF"},
		{`{"users": "user000001"}`, 400, `unknown field \"users\"`},
		{``, 400, "body: it is empty"},
		{`[]`, 400, "body: request: got array, want a JSON object"},
		{`{"user": 7}`, 400, "body: user: got number, want a string"},
		{`{"user": "user000001", "count": 1e30}`, 400, "body: count: got number 1e30, want a whole number"},
		{`{"actions": [{"item": "x", "duration": "long"}]}`, 400, "duration: got string, want a number"},
		{`{"user": "user000001"} {}`, 400, "invalid character '{' after top-level value, at byte 23"},
		{`{"user": "user000001"}}`, 400, "invalid character '}' after top-level value, at byte 22"},
		{`{}`, 400, "no user and no actions"},
		{`{"user": "nobody"}`, 404, `user \"nobody\" is not in the data set`},
		{`{"user": "user000001", "count": 1001}`, 400, "count is 1001: want 1 to 1000"},
		{`{"actions": [{"item": "x", "action": "steal"}]}`, 400, `actions[0]: action is \"steal\": want one of`},
		{action(`"time_ms": 1704067200`), 400, "actions[0]: time_ms is 1704067200, which is in 1970: want milliseconds since 1970, not seconds"},
		{action(`"time_ms": 1704067200000000`), 400, "time_ms is 1704067200000000: want milliseconds since 1970, up to tomorrow"},
		{action(`"time_ms": 9223372036854775807`), 400, "up to tomorrow"},
		{action(`"time_ms": -1`), 400, "time_ms is -1"},
		{action(`"duration": -1`), 400, "duration is -1: want seconds"},
		{`{"user": "` + strings.Repeat("x", maxBody) + `"}`, 413, "more than 67108864 bytes"},
	} {
		w := send(s, "POST", "/v1/recommend", c.body, nil)
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%.60s: status %d, %s; want %d, %s", c.body, w.Code, w.Body, c.status, c.want)
		}
	}
}

func TestCallers(t *testing.T) {
	open := newTestServer(t, nil)
	locked := newTestServer(t, func(o *Options) { o.Password = "correct horse battery" })
	const path = "/v1/recommend"
	for _, c := range []struct {
		name   string
		server *server
		change func(*http.Request)
		status int
	}{
		{"localhost", open, nil, 200},
		{"IPv6", open, func(r *http.Request) { r.Host = "[::1]:7700" }, 200},
		{"a name that leads to this machine", open, func(r *http.Request) { r.Host = "evil.example:7700" }, 403},
		{"a page of another site", open, func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }, 403},
		{"no password", locked, nil, 401},
		{"wrong password", locked, func(r *http.Request) { r.SetBasicAuth("x", "correct horse") }, 401},
		{"password, any host", locked, func(r *http.Request) {
			r.Host = "shop.example"
			r.SetBasicAuth("x", "correct horse battery")
		}, 200},
	} {
		if w := send(c.server, "POST", path, `{"user": "user000001"}`, c.change); w.Code != c.status {
			t.Errorf("%s: status %d, %s; want %d", c.name, w.Code, w.Body, c.status)
		}
	}
	if w := send(locked, "GET", "/healthz", "", nil); w.Code != 200 {
		t.Errorf("health without a password: status %d", w.Code)
	}
}

// TestDrain: a server that stops still answers, but sends clients and load balancers away.
func TestDrain(t *testing.T) {
	s := newTestServer(t, nil)
	stopping, stop := context.WithCancel(t.Context())
	defer stop()
	s.stopping = stopping
	for _, want := range []struct {
		health     int
		connection string
	}{{200, ""}, {503, "close"}} {
		health, w := send(s, "GET", "/healthz", "", nil), send(s, "POST", "/v1/recommend", `{"user": "user000001"}`, nil)
		if health.Code != want.health || w.Code != 200 || w.Header().Get("Connection") != want.connection {
			t.Errorf("health %d, request %d, Connection: %q; want %+v", health.Code, w.Code, w.Header().Get("Connection"), want)
		}
		stop()
	}
}

// fullDevice is a device without free memory while full is set.
type fullDevice struct {
	device.Device
	full bool
}

func (d *fullDevice) Malloc(bytes int) (uintptr, error) {
	if d.full {
		return 0, &device.OutOfMemory{Device: d.Name(), Asked: bytes}
	}
	return d.Device.Malloc(bytes)
}

// TestReloadWaitsForMemory: a newer model that does not fit into the device's memory is tried
// again, although NextModel returns the model only once.
func TestReloadWaitsForMemory(t *testing.T) {
	dev := &fullDevice{}
	s := newTestServer(t, func(o *Options) { dev.Device, o.Device = o.Device, dev })
	next := *s.Model
	next.Step = 8
	found := []*Model{&next, nil, nil}
	s.NextModel = func(context.Context) (m *Model, err error) {
		m, found = found[0], found[1:]
		return m, nil
	}
	for _, full := range []bool{true, true, false} {
		dev.full = full
		if err := s.loadNextModels(t.Context()); (err != nil) != full {
			t.Errorf("full %v: error %v", full, err)
		}
	}
	if r := mustRecommend(t, s, Request{User: "user000001"}); r.Step != 8 {
		t.Errorf("found by the model of step %d, want 8", r.Step)
	}
}

// TestSwitchStopsNoLane: while one lane has not delivered an answer of the old model, the other one
// answers with the new model. The old one is closed only after that answer.
func TestSwitchStopsNoLane(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		s := newTestServer(t, func(o *Options) { o.Log = daemonlog.New(&log) })
		first, next := s.Model, *s.Model
		next.Step, next.Name = 8, "runs/next"
		s.NextModel = func(context.Context) (*Model, error) { return &next, nil }
		request := Request{User: "user000001"}
		q, err := s.pool.Load().checkRequest(&request, recall{})
		noError(t, err)
		earlier := make(chan result) // holds its lane until the test receives the answer
		s.queue <- &task{ctx: t.Context(), request: &request, query: q, checked: s.pool.Load(), done: earlier}
		synctest.Wait()
		switched := make(chan error, 1)
		go func() { switched <- s.loadNextModels(t.Context()) }()
		synctest.Wait()
		if later := mustRecommend(t, s, request); later.Step != 8 || len(switched) > 0 {
			t.Errorf("a later request has the step %d, want 8; the old model is closed: %t", later.Step, len(switched) > 0)
		}
		if answer := <-earlier; answer.err != nil || answer.response.Step != 7 {
			t.Errorf("the earlier request has %+v, want the step 7", answer)
		}
		noError(t, <-switched)
		for _, m := range []*Model{first, &next} {
			s.NextModel = func(context.Context) (*Model, error) { return m, nil }
			noError(t, s.loadNextModels(t.Context()))
		}
		if strings.Count(log.String(), "switched") != 3 || strings.Count(log.String(), "model=runs/next") != 2 {
			t.Errorf("after three switches, the log is\n%s", &log)
		}
	})
}

// TestPage follows the links of the page: an added action appears in the history, and changes the
// list.
func TestPage(t *testing.T) {
	s := newTestServer(t, nil)
	first := send(s, "GET", "/", "", nil)
	if first.Code != 200 || !strings.Contains(first.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Fatalf("status %d, %v", first.Code, first.Header())
	}
	_, link, _ := strings.Cut(first.Body.String(), `<ol class="ranked">`)
	_, link, _ = strings.Cut(link, `<a href="`)
	link, _, _ = strings.Cut(link, `"`)
	next := send(s, "GET", strings.ReplaceAll(link, "&amp;", "&"), "", nil)
	if next.Code != 200 || !strings.Contains(next.Body.String(), `<li class="added">`) || !strings.Contains(next.Body.String(), `<span class="change `) {
		t.Errorf("%s: status %d, %s", link, next.Code, next.Body)
	}
	if w := send(s, "GET", "/?user=%3Cb%3E", "", nil); w.Code != 404 || !bytes.Contains(w.Body.Bytes(), []byte("&lt;b&gt;")) {
		t.Errorf("unknown user: status %d, %s", w.Code, w.Body)
	}
	if w := send(s, "GET", "/?"+strings.Repeat("add=x&", mostAdded+1), "", nil); w.Code != 400 || !strings.Contains(w.Body.String(), "51 actions were added: want at most 50") {
		t.Errorf("many added actions: status %d, %s", w.Code, w.Body)
	}
	short := newTestServer(t, func(o *Options) { o.AsOfMS = o.Data.Meta().FirstMS })
	if w := send(short, "GET", "/", "", nil); w.Code != 200 {
		t.Errorf("users with one action: status %d, %s", w.Code, w.Body)
	}
	if w := send(s, "GET", "/?find=no+such+thing", "", nil); !strings.Contains(w.Body.String(), "No item has these words.") {
		t.Errorf("search without a result: %s", w.Body)
	}
}

// TestOnlyWord: a log without types of actions gives all actions one type.
func TestOnlyWord(t *testing.T) {
	if i, err := findWord("action", "", []string{"action"}); i != 0 || err != nil {
		t.Errorf("no word: %d, %v", i, err)
	}
	if _, err := findWord("action", "buy", []string{"action"}); err == nil || !strings.Contains(err.Error(), `action is "buy": want none, or "action"`) {
		t.Errorf("another word: %v", err)
	}
}
