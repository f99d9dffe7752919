package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/internal/testkit/memnet"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var testKeys = identity.New()

// fakeCoordinator gives the answers that the test sets.
type fakeCoordinator struct {
	rpcpb.UnimplementedCoordinatorServiceServer
	name string
	net  *fakeNet

	mu       sync.Mutex
	leads    bool
	names    string // the leader that it names if it does not lead
	calls    int
	keys     []string
	received []*rpcpb.AttachRequest
	mute     bool // it answers no heartbeat
	jobs     []*rpcpb.JobInfo
	parts    []backUpPart
}

type fakeNet struct {
	who  *identity.Identity
	stop map[string]func() // by address

	mu    sync.Mutex // the client dials while a test replaces coordinators
	hosts map[string]*bufconn.Listener
}

func (n *fakeNet) dial(ctx context.Context, addr string) (net.Conn, error) {
	n.mu.Lock()
	l := n.hosts[addr]
	n.mu.Unlock()
	if l != nil {
		return l.DialContext(ctx)
	}
	return nil, errors.New("connection refused")
}

func (n *fakeNet) addCoordinator(name string) *fakeCoordinator {
	l := bufconn.Listen(1 << 16)
	n.mu.Lock()
	n.hosts[name] = l
	n.mu.Unlock()
	s := grpc.NewServer(grpc.Creds(n.who.Credentials(identity.Admin)))
	c := &fakeCoordinator{name: name, net: n}
	rpcpb.RegisterCoordinatorServiceServer(s, c)
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	n.stop[name] = func() { s.Stop(); <-done }
	return c
}

func (n *fakeCoordinator) redirectUnlessLeader(trailer func(metadata.MD)) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls++
	if n.leads {
		return nil
	}
	trailer(metadata.Pairs(LeaderTrailer, n.names))
	return status.Error(codes.Unavailable, "not the leader")
}

func (n *fakeCoordinator) SubmitJob(ctx context.Context, r *rpcpb.SubmitJobRequest) (*rpcpb.SubmitJobResponse, error) {
	if err := n.redirectUnlessLeader(func(md metadata.MD) { _ = grpc.SetTrailer(ctx, md) }); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.keys = append(n.keys, r.Key)
	if len(n.keys) == 1 {
		return nil, status.Error(codes.Unavailable, "it was taken, but the answer is lost")
	}
	return &rpcpb.SubmitJobResponse{Job: &rpcpb.JobInfo{Id: "j"}}, nil
}

func (n *fakeCoordinator) GetJob(ctx context.Context, r *rpcpb.GetJobRequest) (*rpcpb.GetJobResponse, error) {
	if err := n.redirectUnlessLeader(func(md metadata.MD) { _ = grpc.SetTrailer(ctx, md) }); err != nil {
		return nil, err
	}
	if r.Id == "none" {
		return nil, status.Error(codes.NotFound, "no such job")
	}
	return &rpcpb.GetJobResponse{Job: &rpcpb.JobInfo{Id: n.name}}, nil
}

func (n *fakeCoordinator) WatchJob(_ *rpcpb.WatchJobRequest, s rpcpb.CoordinatorService_WatchJobServer) error {
	if err := n.redirectUnlessLeader(s.SetTrailer); err != nil {
		return err
	}
	n.mu.Lock()
	jobs := n.jobs
	n.mu.Unlock()
	for _, j := range jobs {
		if err := s.Send(&rpcpb.WatchJobResponse{Job: j}); err != nil {
			return err
		}
	}
	if len(jobs) > 0 && hasEnded(jobs[len(jobs)-1].State) {
		return nil
	}
	<-s.Context().Done() // the stream stays open without messages
	return nil
}

func (n *fakeCoordinator) Attach(s rpcpb.CoordinatorService_AttachServer) error {
	if err := n.redirectUnlessLeader(s.SetTrailer); err != nil {
		return err
	}
	for {
		m, err := s.Recv()
		if err != nil {
			return nil
		}
		n.mu.Lock()
		n.received = append(n.received, m)
		mute, leads := n.mute, n.leads
		n.mu.Unlock()
		if !leads {
			return n.redirectUnlessLeader(s.SetTrailer)
		}
		out := &rpcpb.AttachResponse{}
		switch {
		case m.GetRegister() != nil:
			out.Message = &rpcpb.AttachResponse_Registered{Registered: &rpcpb.Registered{Term: 1, HeartbeatMs: 100}}
		case m.GetHeartbeat() != nil && !mute:
			out.Message = &rpcpb.AttachResponse_Heartbeat{Heartbeat: m.GetHeartbeat()}
		default:
			continue
		}
		if err := s.Send(out); err != nil {
			return err
		}
	}
}

func (n *fakeCoordinator) update(f func()) { n.mu.Lock(); defer n.mu.Unlock(); f() }

// testCoordinators runs a test on fake time with three coordinators a:1, b:1, c:1 and a client.
func testCoordinators(t *testing.T, f func(t *testing.T, a, b, c *fakeCoordinator, cl *Client)) {
	faketime.Test(t, func(t *testing.T) {
		n := &fakeNet{who: identitytest.Coordinator(t, testKeys), hosts: map[string]*bufconn.Listener{}, stop: map[string]func(){}}
		a, b, c := n.addCoordinator("a:1"), n.addCoordinator("b:1"), n.addCoordinator("c:1")
		cl, err := Dial([]string{"a:1", "b:1", "c:1"}, identitytest.Admin(t, testKeys), Options{Dialer: n.dial})
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := cl.Close(); err != nil {
				t.Error(err)
			}
			for _, stop := range n.stop {
				stop()
			}
		}()
		f(t, a, b, c, cl)
	})
}

func TestFollowsTheTrailer(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		a.names, b.names, c.leads = "c:1", "c:1", true
		for range 3 {
			j, err := cl.Get(t.Context(), "j")
			if err != nil || j.Id != "c:1" {
				t.Fatal(j, err)
			}
		}
		if a.calls+b.calls > 1 || c.calls != 3 {
			t.Fatalf("asked %d, %d, %d times", a.calls, b.calls, c.calls)
		}
		// The leader changes; the old leader names no other.
		c.update(func() { c.leads, c.names = false, "" })
		a.update(func() { a.leads = true })
		b.update(func() { b.names = "a:1" })
		if j, err := cl.Get(t.Context(), "j"); err != nil || j.Id != "a:1" {
			t.Fatal(j, err)
		}
	})
}

func TestTwoThatNameEachOtherAreNotAskedForEver(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		a.names, b.names, c.names = "b:1", "a:1", "a:1"
		start := time.Now()
		_, err := cl.Get(t.Context(), "j")
		if !errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), "it does not lead; it names b:1") {
			t.Fatal(err)
		}
		if d := time.Since(start); d != 15*time.Second {
			t.Fatalf("after %v", d)
		}
		if n := a.calls + b.calls + c.calls; n > 300 {
			t.Fatalf("%d calls in 15 s", n)
		}
	})
}

func TestAnswersOfTheClusterAreNotRepeated(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		a.leads, b.leads, c.leads = true, true, true
		_, err := cl.Get(t.Context(), "none")
		if status.Code(err) != codes.NotFound || a.calls+b.calls+c.calls != 1 || strings.Contains(err.Error(), "rpc error") {
			t.Fatal(err, a.calls, b.calls, c.calls)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := cl.Get(ctx, "j"); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	})
}

// TestOtherVersion calls a method that the coordinators lack, and wants an error that says so.
func TestOtherVersion(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		err := cl.RemoveCoordinator(t.Context(), "x:1") // the fake does not implement this call
		if err == nil || !strings.Contains(err.Error(), "it is of a version that cannot do this") || strings.Contains(err.Error(), "not a Ringleader") {
			t.Error(err)
		}
	})
}

func TestSubmitRepeatsUnderOneKey(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		a.leads, b.names, c.names = true, "a:1", "a:1"
		if _, err := cl.Submit(t.Context(), &rpcpb.SubmitJobRequest{}); err != nil {
			t.Fatal(err)
		}
		if len(a.keys) != 2 || a.keys[0] == "" || a.keys[0] != a.keys[1] {
			t.Fatalf("keys %q", a.keys)
		}
	})
}

func TestWatchComesBack(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		running := &rpcpb.JobInfo{Id: "j", State: rpcpb.JobState_JOB_STATE_RUNNING}
		done := &rpcpb.JobInfo{Id: "j", State: rpcpb.JobState_JOB_STATE_SUCCEEDED}
		a.leads, a.jobs, b.names, c.names = true, []*rpcpb.JobInfo{running, running}, "a:1", "a:1"
		var seen []string
		err := cl.Watch(t.Context(), "j", func(j *rpcpb.JobInfo) error {
			seen = append(seen, j.State.String())
			// a stops sending without ending the stream; b takes over.
			a.update(func() { a.leads, a.names = false, "b:1" })
			b.update(func() { b.leads, b.jobs = true, []*rpcpb.JobInfo{running, done} })
			return nil
		})
		if err != nil || fmt.Sprint(seen) != "[JOB_STATE_RUNNING JOB_STATE_SUCCEEDED]" {
			t.Fatal(seen, err)
		}
		mine := errors.New("enough")
		if err := cl.Watch(t.Context(), "j", func(*rpcpb.JobInfo) error { return mine }); !errors.Is(err, mine) {
			t.Fatal(err)
		}
	})
}

func newRegister() *rpcpb.Register { return &rpcpb.Register{WorkerId: "w"} }

// TestSomethingElseAnswers connects to servers that are no coordinators: a web server, a server
// that speaks first, one that hangs up, and one that sends nothing.
func TestSomethingElseAnswers(t *testing.T) {
	readSome := func(c net.Conn) { _, _ = c.Read(make([]byte, 1<<16)) }
	for name, c := range map[string]struct {
		talk func(net.Conn)
		want string
	}{
		"web server": {func(c net.Conn) {
			readSome(c)
			_, _ = c.Write([]byte("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n"))
		}, "not a Ringleader coordinator"},
		"mail server": {func(c net.Conn) { _, _ = c.Write([]byte("220 mail.example ESMTP\r\n")); readSome(c) }, "not a Ringleader coordinator"},
		"hangs up":    {readSome, "closed the connection without an answer"},
		"silent":      {func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, "does not answer"},
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				network := memnet.New()
				l, err := network.Listen("a:1")
				if err != nil {
					t.Fatal(err)
				}
				var wg sync.WaitGroup
				wg.Go(func() {
					for {
						conn, err := l.Accept()
						if err != nil {
							return
						}
						wg.Go(func() { defer conn.Close(); c.talk(conn) })
					}
				})
				cl, err := Dial([]string{"a:1"}, identitytest.Admin(t, testKeys), Options{Dialer: network.Dialer("tool:1")})
				if err != nil {
					t.Fatal(err)
				}
				_, err = cl.List(t.Context())
				if !errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), "a:1") || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%v; want %q", err, c.want)
				}
				if strings.Contains(err.Error(), "rpc error") || strings.Contains(err.Error(), "transport:") {
					t.Errorf("%v: says how it was heard", err)
				}
				if err := errors.Join(cl.Close(), l.Close()); err != nil {
					t.Error(err)
				}
				wg.Wait()
			})
		})
	}
}

// TestReportKeepsTheReason: an attempt that the end of a search cuts short does not replace what
// the coordinator answered before.
func TestReportKeepsTheReason(t *testing.T) {
	testCoordinators(t, func(t *testing.T, _, _, _ *fakeCoordinator, cl *Client) {
		search := cl.newLeaderSearch()
		if err := search.handleFailure(t.Context(), "a:1", errors.New("it has no leader")); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := search.handleFailure(ctx, "a:1", errors.New("it does not answer")); !errors.Is(err, context.Canceled) {
			t.Errorf("%v, want %v", err, context.Canceled)
		}
		if got := search.failureReport().Error(); !strings.Contains(got, "a:1: it has no leader") {
			t.Errorf("report: %s", got)
		}
	})
}

func TestDialRefusesNonsense(t *testing.T) {
	for _, addrs := range [][]string{nil, {"host"}, {"a:1", ":5"}} {
		if _, err := Dial(addrs, identitytest.Admin(t, testKeys), Options{}); err == nil {
			t.Errorf("%q was accepted", addrs)
		}
	}
}
