package faulthttp

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/bits"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/url"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// objectServer is a server with one object.
type objectServer struct {
	mu   sync.Mutex
	body []byte
	puts chan bool // whether an upload was complete
}

func (s *objectServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method == http.MethodPut {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			s.body = body
		}
		s.puts <- err == nil
		return
	}
	w.Header().Set("ETag", `"tag"`)
	w.Header().Set("Content-Length", strconv.Itoa(len(s.body)))
	_, _ = w.Write(s.body)
}

// startProxy starts a server and its proxy, and returns functions that upload and download the
// object.
func startProxy(t *testing.T) (p *Proxy, s *objectServer, put func(context.Context, []byte) (int, error), get func() ([]byte, error)) {
	t.Helper()
	s = &objectServer{puts: make(chan bool, 1)}
	server := httptest.NewServer(s)
	target, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	if p, err = New(target); err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		server.Close()
		client.CloseIdleConnections()
	})
	put = func(ctx context.Context, body []byte) (int, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPut, p.URL(), bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		a, err := client.Do(r)
		if err != nil {
			return 0, err
		}
		return a.StatusCode, a.Body.Close()
	}
	get = func() ([]byte, error) {
		a, err := client.Get(p.URL())
		if err != nil {
			return nil, err
		}
		defer a.Body.Close()
		return io.ReadAll(a.Body)
	}
	return p, s, put, get
}

// makeBody returns a body of 20,000 bytes.
func makeBody(seed byte) []byte { return bytes.Repeat([]byte{seed, 1, 2, 3}, 5000) }

// countFlips returns the number of bits in which a and b differ, and -1 if their lengths differ.
func countFlips(a, b []byte) (n int) {
	if len(a) != len(b) {
		return -1
	}
	for i := range a {
		n += bits.OnesCount8(a[i] ^ b[i])
	}
	return n
}

// TestOnce: a fault for one request does not affect the next request.
func TestOnce(t *testing.T) {
	p, s, put, get := startProxy(t)
	if status, err := put(t.Context(), makeBody(7)); status != 200 || err != nil || !<-s.puts {
		t.Fatalf("put without a fault: %d, %v", status, err)
	}
	if body, err := get(); err != nil || !bytes.Equal(body, makeBody(7)) {
		t.Fatalf("got %d bytes, %v", len(body), err)
	}
	t.Run("CutUpload", func(t *testing.T) {
		f := p.Inject(CutUpload, 8*9000)
		if _, err := put(t.Context(), makeBody(8)); err == nil || <-s.puts {
			t.Error("an upload that was cut succeeded")
		}
		if status, err := put(t.Context(), makeBody(8)); status != 200 || err != nil || !<-s.puts || f.RequestCount() != 1 {
			t.Errorf("the next one: %d, %v, %d met the fault", status, err, f.RequestCount())
		}
	})
	t.Run("FlipUpload", func(t *testing.T) {
		p.Inject(FlipUpload, 1234567)
		if status, err := put(t.Context(), makeBody(9)); status != 200 || err != nil || !<-s.puts || countFlips(s.body, makeBody(9)) != 1 {
			t.Errorf("put: %d, %v, %d bits differ; want one", status, err, countFlips(s.body, makeBody(9)))
		}
	})
	t.Run("LoseAnswer", func(t *testing.T) {
		p.Inject(LoseAnswer, 0)
		if _, err := put(t.Context(), makeBody(10)); err == nil || !<-s.puts || !bytes.Equal(s.body, makeBody(10)) {
			t.Errorf("put: %v; want it to be done, and an error", err)
		}
	})
	t.Run("CutDownload", func(t *testing.T) {
		p.Inject(CutDownload, 8*9000)
		if body, err := get(); err == nil || len(body) > 9001 {
			t.Errorf("got %d bytes, %v", len(body), err)
		}
	})
	t.Run("FlipDownload", func(t *testing.T) {
		p.Inject(FlipDownload, 77777)
		if body, err := get(); err != nil || countFlips(body, makeBody(10)) != 1 {
			t.Errorf("got %d bytes, %v, %d bits differ; want one", len(body), err, countFlips(body, makeBody(10)))
		}
		if body, err := get(); err != nil || !bytes.Equal(body, makeBody(10)) {
			t.Errorf("the next time: %d bytes, %v", len(body), err)
		}
	})
}

// TestRefuse: requests fail with both status codes until the end of the fault.
func TestRefuse(t *testing.T) {
	p, s, put, _ := startProxy(t)
	f := p.Inject(Refuse, 0)
	for _, want := range []int{503, 500, 503} {
		if status, err := put(t.Context(), makeBody(7)); status != want || err != nil {
			t.Errorf("%d, %v; want %d", status, err, want)
		}
	}
	f.End()
	if status, err := put(t.Context(), makeBody(7)); status != 200 || err != nil || !<-s.puts || f.RequestCount() != 3 {
		t.Errorf("%d, %v; %d met the fault", status, err, f.RequestCount())
	}
}

// TestHang: the server receives no request during the fault. Afterwards it executes the requests,
// also that of a client that has given up.
func TestHang(t *testing.T) {
	p, s, put, _ := startProxy(t)
	f := p.Inject(Hang, 0)
	ctx, giveUp := context.WithCancel(t.Context())
	gone := make(chan error, 1)
	sent := make(chan struct{})
	trace := &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { close(sent) }}
	go func() { _, err := put(httptrace.WithClientTrace(ctx, trace), makeBody(7)); gone <- err }()
	<-sent // a client that gives up earlier has not sent the whole body
	for f.RequestCount() == 0 {
		if ctx.Err() != nil {
			t.Fatal(ctx.Err())
		}
		runtime.Gosched()
	}
	giveUp()
	if err := <-gone; !errors.Is(err, context.Canceled) {
		t.Errorf("the client that gave up: %v", err)
	}
	select {
	case <-s.puts:
		t.Error("the server saw the upload while it hung")
	default:
	}
	f.End()
	if !<-s.puts || !bytes.Equal(s.body, makeBody(7)) {
		t.Error("the upload is not done after the end")
	}
}

// TestCloseWhileHanging: Close ends requests that wait.
func TestCloseWhileHanging(t *testing.T) {
	p, _, _, get := startProxy(t)
	f := p.Inject(Hang, 0)
	gone := make(chan error, 1)
	go func() { _, err := get(); gone <- err }()
	for f.RequestCount() == 0 {
		if t.Context().Err() != nil {
			t.Fatal("no request arrived")
		}
		runtime.Gosched()
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	if err := <-gone; err == nil {
		t.Error("the request was answered")
	}
}

// TestSlowAndEndAll: a slow server executes all requests, and EndAll ends all faults.
func TestSlowAndEndAll(t *testing.T) {
	p, s, put, get := startProxy(t)
	slow := p.Inject(Slow, 0)
	if status, err := put(t.Context(), makeBody(7)); status != 200 || err != nil || !<-s.puts || slow.RequestCount() != 1 {
		t.Errorf("slow: %d, %v", status, err)
	}
	for _, k := range []Kind{Refuse, CutDownload, FlipDownload} {
		p.Inject(k, 0)
	}
	p.EndAll()
	if body, err := get(); err != nil || !bytes.Equal(body, makeBody(7)) || slow.RequestCount() != 1 {
		t.Errorf("after all faults: %d bytes, %v", len(body), err)
	}
}
