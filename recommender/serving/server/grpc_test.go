package server

import (
	"context"
	"encoding/base64"
	"net"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
)

// startServer serves a test server's options on a free port, and returns a gRPC connection to it.
// stop ends the server, and waits for its end.
func startServer(t *testing.T, s *server, options ...grpc.DialOption) (c *grpc.ClientConn, stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Serve(ctx, l, *s.Options, func() {}) }()
	c, err = grpc.NewClient(l.Addr().String(), append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	noError(t, err)
	stop = sync.OnceFunc(func() {
		cancel()
		noError(t, <-ended)
	})
	t.Cleanup(func() {
		noError(t, c.Close())
		stop()
	})
	return c, stop
}

func dialServer(t *testing.T, s *server, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	c, _ := startServer(t, s, options...)
	return c
}

// TestCalls compares the answers to gRPC calls with those over HTTP.
func TestCalls(t *testing.T) {
	s := newTestServer(t, nil)
	c := dialServer(t, s)
	client := servingpb.NewRecommendServiceClient(c)
	found := mustRecommend(t, s, Request{User: "user000001"})
	all := found.itemIDs()
	kind := s.Data.Meta().Types[0]
	got, err := client.Recommend(t.Context(), &servingpb.RecommendRequest{
		User: "user000001", Count: 3, Explain: true, Allowed: &servingpb.ItemList{Items: all[2:]}, Blocked: all[3:4],
		Actions: []*servingpb.Action{{Item: all[0], Action: kind, Surface: s.catalogue.firstSurface()}, {Item: "new", Action: kind, Surface: s.catalogue.firstSurface()}},
	})
	noError(t, err)
	want := mustRecommend(t, s, Request{
		User: "user000001", Count: 3, Explain: true, Allowed: all[2:], Blocked: all[3:4],
		Actions: []Action{{Item: all[0], Action: kind, Surface: s.catalogue.firstSurface()}, {Item: "new", Action: kind, Surface: s.catalogue.firstSurface()}},
	})
	if answer := writeCall(&want); got.String() != answer.String() || len(got.Items) != 3 || !slices.Equal(got.UnknownItems, []string{"new"}) {
		t.Errorf("%v\nwant %v", got, answer)
	}
	none, err := client.Recommend(t.Context(), &servingpb.RecommendRequest{User: "user000001", Allowed: &servingpb.ItemList{}})
	if err != nil || len(none.Items) != 0 {
		t.Errorf("no allowed items: %v, %v", none, err)
	}
	health, err := grpc_health_v1.NewHealthClient(c).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: "ringleader.serving.v1.RecommendService"})
	if err != nil || health.Status != grpc_health_v1.HealthCheckResponse_SERVING {
		t.Errorf("health %v, %v", health, err)
	}
}

// TestWatchHealth watches a server until it stops. The server does not wait for the client.
func TestWatchHealth(t *testing.T) {
	c, stop := startServer(t, newTestServer(t, nil))
	w, err := grpc_health_v1.NewHealthClient(c).Watch(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: "ringleader.serving.v1.RecommendService"})
	noError(t, err)
	if r, err := w.Recv(); err != nil || r.Status != grpc_health_v1.HealthCheckResponse_SERVING {
		t.Errorf("health %v, %v", r, err)
	}
	stop() // reports a server that waits for its watchers until the limit
	for err == nil {
		var r *grpc_health_v1.HealthCheckResponse
		if r, err = w.Recv(); err == nil && r.Status != grpc_health_v1.HealthCheckResponse_NOT_SERVING {
			t.Errorf("health of a stopped server: %v", r)
		}
	}
}

// deadlineRecorder records the deadline of an answer.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (d *deadlineRecorder) SetWriteDeadline(t time.Time) error {
	d.deadline = t
	return nil
}

// TestHealthHasNoDeadline: a watch may last longer than other answers.
func TestHealthHasNoDeadline(t *testing.T) {
	w := &deadlineRecorder{httptest.NewRecorder(), time.Now()}
	newTestServer(t, nil).newHandler().ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/grpc.health.v1.Health/Watch", nil))
	if !w.deadline.IsZero() {
		t.Errorf("the answer must end at %v; want no deadline", w.deadline)
	}
}

func TestRefusedCalls(t *testing.T) {
	open := newTestServer(t, nil)
	locked := newTestServer(t, func(o *Options) { o.Password = "correct horse battery" })
	password := func(p string) context.Context {
		return metadata.AppendToOutgoingContext(t.Context(), "authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("any:"+p)))
	}
	known := &servingpb.RecommendRequest{User: "user000001"}
	toOpen, toLocked := dialServer(t, open), dialServer(t, locked)
	for _, c := range []struct {
		name string
		to   *grpc.ClientConn
		ctx  context.Context
		call *servingpb.RecommendRequest
		code codes.Code
		want string
	}{
		{"wrong count", toOpen, t.Context(), &servingpb.RecommendRequest{User: "user000001", Count: 1001}, codes.InvalidArgument, "count is 1001: want 1 to 1000"},
		{"unknown user", toOpen, t.Context(), &servingpb.RecommendRequest{User: "nobody"}, codes.NotFound, `user "nobody" is not in the data set`},
		{"long unknown user", dialServer(t, open, grpc.WithMaxHeaderListSize(8<<10)), t.Context(), &servingpb.RecommendRequest{User: strings.Repeat("ü", 1<<14)}, codes.NotFound, `user "üü`},
		{"large request", toOpen, t.Context(), &servingpb.RecommendRequest{User: strings.Repeat("x", maxBody)}, codes.ResourceExhausted, "larger than max"},
		{"another host", dialServer(t, open, grpc.WithAuthority("evil.example")), t.Context(), known, codes.PermissionDenied, `host "evil.example": a server without a password`},
		{"no password", toLocked, t.Context(), known, codes.Unauthenticated, "want the password of the server, with any user name"},
		{"wrong password", toLocked, password("correct horse"), known, codes.Unauthenticated, "want the password"},
		{"password", toLocked, password("correct horse battery"), known, codes.OK, ""},
	} {
		_, err := servingpb.NewRecommendServiceClient(c.to).Recommend(c.ctx, c.call)
		if status.Code(err) != c.code || !strings.Contains(status.Convert(err).Message(), c.want) {
			t.Errorf("%s: %v; want %v, %s", c.name, err, c.code, c.want)
		}
	}
	if _, err := grpc_health_v1.NewHealthClient(toLocked).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{}); err != nil {
		t.Errorf("health without a password: %v", err)
	}
}

// TestCallOverload: a call without an answer ends at the deadline of the server, and the next one
// is refused because the first one is still in the queue.
func TestCallOverload(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Queue, o.Deadline = 1, 50*time.Millisecond })
	s.stopLanes()
	service := &recommendService{server: s}
	for _, want := range []codes.Code{codes.DeadlineExceeded, codes.ResourceExhausted} {
		if _, err := service.Recommend(t.Context(), &servingpb.RecommendRequest{User: "user000001"}); status.Code(err) != want {
			t.Errorf("%v, want %v", err, want)
		}
	}
}

// TestTooManyActions: both protocols refuse them without decoding them all.
func TestTooManyActions(t *testing.T) {
	slowtest.Mark(t)
	s := newTestServer(t, nil)
	const sent, mostBytes = 20 * maxActions, 120 << 20
	expectCheap := func(name string, do func()) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		do()
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > mostBytes {
			t.Errorf("%s has allocated %d MiB", name, (after.TotalAlloc-before.TotalAlloc)>>20)
		}
	}
	body := `{"user": "u", "actions": [` + strings.Repeat("{},", sent) + "{}]}"
	expectCheap("HTTP", func() {
		if w := send(s, "POST", "/v1/recommend", body, nil); w.Code != 400 || !strings.Contains(w.Body.String(), errManyActions.Error()) {
			t.Errorf("status %d, %s", w.Code, w.Body)
		}
	})
	c, actions := dialServer(t, s), slices.Repeat([]*servingpb.Action{{}}, sent)
	for name, call := range map[string]func() error{
		"Recommend": func() error {
			_, err := servingpb.NewRecommendServiceClient(c).Recommend(t.Context(), &servingpb.RecommendRequest{User: "u", Actions: actions})
			return err
		},
		"AddActions": func() error {
			_, err := servingpb.NewActionServiceClient(c).AddActions(t.Context(), &servingpb.AddActionsRequest{User: "u", Actions: actions})
			return err
		},
	} {
		expectCheap(name, func() {
			if refusal := status.Convert(call()); refusal.Code() != codes.InvalidArgument || refusal.Message() != errManyActions.Error() {
				t.Errorf("%s: %v", name, refusal)
			}
		})
	}
}
