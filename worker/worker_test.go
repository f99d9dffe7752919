package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/allreduce/memlink"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/saver"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// lab/e2e/fates tests workers together with a coordinator.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestValidate(t *testing.T) {
	err := Run(t.Context(), Config{ID: "w0"})
	for _, field := range []string{"Coordinators", "Keys", "Listener", "Advertise", "Device", "OpenStore", "OpenSource", "Log"} {
		if err == nil || !strings.Contains(err.Error(), field+" is not set") {
			t.Errorf("%v: does not name %s", err, field)
		}
	}
}

var testKeys = identity.New()

// classOnly is a device that only has a numerics class.
type classOnly struct{ device.Device }

func (classOnly) Class() string { return "cpu/test" }

// testGeneration returns a generation of n members as the given rank sees it.
func testGeneration(t *testing.T, n int, rank ringleader.Rank, addresses ...string) *generation {
	t.Helper()
	as := &rpcpb.Assign{JobId: "job", Generation: 3}
	for i := range n {
		m := &rpcpb.Member{WorkerId: string(rune('a' + i)), Shards: []int32{int32(i)}}
		if i < len(addresses) {
			m.Address = addresses[i]
		}
		as.Members = append(as.Members, m)
	}
	log := slog.New(slog.DiscardHandler)
	a := &agent{cfg: Config{Device: classOnly{}, Log: log, Metrics: NewMetrics()}, peers: newPeers(identitytest.Worker(t, testKeys), nil), cleaner: saver.NewCleaner(log)}
	a.stores = new(jobStores)
	g := newGeneration(context.Background(), a, as, rank)
	t.Cleanup(func() { g.saver.Close(); a.peers.close() })
	return g
}

// TestLeaverBlamesNoNeighbour: a member that is drained while it connects must not accuse the
// neighbour that it was waiting for. openLinks sends its error over the link that is already open.
func TestLeaverBlamesNoNeighbour(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	defer silent.Close()
	g := testGeneration(t, 2, 0, "", silent.Addr().String())
	g.links.listener = grpclink.NewServer()
	g.links.deadline = time.Minute
	g.control.stage.enter(stageJoining)
	g.control.requestDrain()
	_, _, err = g.links.openLinks(g.control.ctx, allreduce.GangRing, 1, 1)
	if !errors.Is(err, errNotJoined) || errors.As(err, new(*allreduce.Fault)) {
		t.Errorf("got %v, expected only %v", err, errNotJoined)
	}
}

// TestRefusedConnection: dialling ends at once if a member refuses the connection.
func TestRefusedConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	address := l.Addr().String()
	noError(t, l.Close())
	g := testGeneration(t, 2, 0, "", address)
	if link, err := g.links.dialMember(g.control.ctx, allreduce.GangRing, 1); link != nil || !errors.Is(err, errRefused) {
		t.Errorf("dialled %v, %v: want %v", link, err, errRefused)
	}
	before, err := g.agent.peers.conn(address)
	noError(t, err)
	if again, err := g.agent.peers.conn(address); err != nil || again != before {
		t.Errorf("a connection that has not failed is not used again: %v", err)
	}
	g.agent.peers.close()
	if again, err := g.agent.peers.conn(address); err != nil || again == before {
		t.Errorf("the connection of an earlier generation is used again: %v", err)
	}
}

// TestWatchLink: if one link ends before the other one is open, the wait for the other ends with
// the cause.
func TestWatchLink(t *testing.T) {
	never := make(chan struct{})
	for _, c := range []struct {
		name  string
		cause error
		want  ringleader.Rank
	}{
		{"the neighbour reports a fault elsewhere", &allreduce.Fault{Culprit: 2, HasCulprit: true, How: "cannot be reached"}, 2},
		{"the neighbour leaves", allreduce.ErrPlanned, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			mine, theirs := memlink.Pair()
			closed := make(chan error, 1)
			go func() { closed <- theirs.Close(c.cause) }()
			var fault *allreduce.Fault
			if err := watchLink(t.Context(), mine, 1, never); !errors.As(err, &fault) || !fault.HasCulprit || fault.Culprit != c.want {
				t.Errorf("ended with %v: want a fault of rank %d", err, c.want)
			}
			if err := errors.Join(mine.Close(nil), <-closed); err != nil {
				t.Error(err)
			}
		})
	}
	if err := watchLink(t.Context(), nil, 1, never); err != nil {
		t.Errorf("a link that was never opened: %v", err)
	}
}

// TestRaiseToLeave: a member that is asked to regroup leaves at once if its replica is open and not
// all members are connected. Before and after, the member raises a flag and stays.
func TestRaiseToLeave(t *testing.T) {
	g := testGeneration(t, 2, 0)
	g.requestChange(rpcpb.ChangeAction_CHANGE_ACTION_PAUSE)
	if g.control.ctx.Err() != nil {
		t.Error("a pause before the first step ends the generation")
	}
	g.requestChange(rpcpb.ChangeAction_CHANGE_ACTION_REGROUP)
	if g.control.ctx.Err() != nil {
		t.Error("a member that opens its replica does not finish")
	}
	g.control.stage.enter(stageJoining)
	g.requestChange(rpcpb.ChangeAction_CHANGE_ACTION_REGROUP)
	if cause := context.Cause(g.control.ctx); !errors.Is(cause, errNotJoined) {
		t.Errorf("asked to leave before all members are connected: %v, want %v", cause, errNotJoined)
	}
	g = testGeneration(t, 2, 0)
	g.control.stage.enter(stageTraining)
	g.control.requestDrain()
	if g.control.ctx.Err() != nil {
		t.Error("a member that was asked to leave did not wait for the others")
	}
	if got, want := g.control.listFlags(), []exact.Flag{exact.FlagRegroup, exact.FlagDrain}; !slices.Equal(got, want) {
		t.Errorf("flags %v raised, want %v", got, want)
	}
}

// TestUnreadableJob: a worker that cannot read a job blames itself, and not the job.
func TestUnreadableJob(t *testing.T) {
	if o := testGeneration(t, 2, 1).run(); o.jobErr != nil || o.Culprit != "b" {
		t.Errorf("%+v, want a fault of worker b", o)
	}
}

// TestExplainEnd: a worker blames the culprit of a fault, blames itself for its own errors, and no
// member when it was told to leave.
func TestExplainEnd(t *testing.T) {
	g := testGeneration(t, 3, 1)
	fault := &allreduce.Fault{Culprit: 2, HasCulprit: true, Hung: true, How: "heartbeat stood still"}
	if o := g.newEnding().explainEnd(fault); o.Culprit != "c" || !o.Hung || o.jobErr != nil || o.How == "" {
		t.Errorf("a neighbour's fault: %+v", o)
	}
	if o := g.newEnding().explainEnd(&allreduce.Fault{Culprit: 3, HasCulprit: true, How: "left"}); o.Culprit != "" || o.How == "" {
		t.Errorf("a fault of a rank that no member has: %+v", o)
	}
	broke := &allreduce.Fault{Culprit: 2, HasCulprit: true, How: "link broke", Err: status.Error(codes.Unavailable, "message too large")}
	if o := g.newEnding().explainEnd(broke); o.How != "rank 2: link broke: message too large" {
		t.Errorf("a link that broke: %q", o.How)
	}
	if o := g.newEnding().explainEnd(g.as.blameSelf(errors.New("no space"))); o.Culprit != "b" || o.Hung {
		t.Errorf("an error of its own: %+v", o)
	}
	if o := g.newEnding().explainEnd(g.as.blameSelf(&training.JobError{Err: errors.New("NaN")})); o.jobErr == nil || o.Culprit != "" {
		t.Errorf("an error of the job: %+v", o)
	}
	var changed *allreduce.Fault
	if err := g.as.blameSelf(&engine.ChangedError{Step: 4}); !errors.As(err, &changed) || !slices.Equal(changed.Diverged, []ringleader.Rank{1}) {
		t.Errorf("a changed state: %v does not say that the member has diverged", err)
	}
	full := fmt.Errorf("shard 1: %w", &device.OutOfMemory{Device: "cuda:0", Asked: 3 << 20, Free: 1 << 20, Total: 4 << 20})
	if o := g.newEnding().explainEnd(g.as.blameSelf(full)); o.jobErr != nil || o.Culprit != "b" {
		t.Errorf("out of memory, while other members may have enough: %+v", o)
	}
	g.control.leave(errSuperseded)
	if o := g.newEnding().explainEnd(fault); o.Culprit != "" || o.How != errSuperseded.Error() {
		t.Errorf("superseded: %+v", o)
	}
}

func TestSpeed(t *testing.T) {
	var s speed
	tr := exact.NewTrailer(1, 1, 0)
	s.addStep(StepReport{Membership: Membership{Size: 1}, Users: 10, Tokens: 100}, tr)
	if users, tokens := s.perSecond(); users != 0 || tokens != 0 {
		t.Errorf("%v users and %v tokens a second in a step without time", users, tokens)
	}
	for range 50 {
		s.addStep(StepReport{Membership: Membership{Size: 1}, Users: 10, Seconds: .5}, tr)
	}
	if users, _ := s.perSecond(); users < 19 || users > 23 {
		t.Errorf("%v users a second, want about 20", users)
	}
}

func TestCheckISA(t *testing.T) {
	for _, c := range []struct {
		allowed, class string
		ok             bool
	}{
		{"", "cpu/amd64/amx/x", true}, {"avx2", "cpu/amd64/avx2/x", true}, {"avx512", "cpu/amd64/avx2/x", true}, {"avx2", "cpu/amd64/sse41/x", true},
		{"", "cpu/arm64/neon/x", true}, {"avx2", "cpu/arm64/neon/x", false}, {"avx2", "cpu/amd64/isa-1fef/x", false},
		{"avx2", "cpu/amd64/avx512/x", false}, {"avx512_bf16", "cpu/amd64/amx/x", false}, {"amx", "cpu/amd64/best/x", false},
		{"avx2", "cuda/sm_90/x", true}, {"avx2", "another", true},
	} {
		if err := checkISA(c.allowed, c.class); (err == nil) != c.ok {
			t.Errorf("allowed %q, class %s: %v", c.allowed, c.class, err)
		}
	}
}
