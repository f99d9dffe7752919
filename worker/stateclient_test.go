package worker

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// vector is the source of a vector of parameters that get no gradient.
type vector struct{ training.Source }

func (vector) Model() training.Model {
	return training.Model{Steps: 100, Tensors: []training.Tensor{{Name: "vector", Shape: []int{9000}}}}
}

func (vector) Init(params []float32) error {
	for i := range params {
		params[i] = float32(i)
	}
	return nil
}

func (vector) OpenLane(training.Lane) (training.Gradients, error) { return vector{}, nil }

func (vector) Gradient(context.Context, ringleader.Step, ringleader.Shard, training.Final) (training.Result, error) {
	return training.Result{}, errors.New("a vector has no gradient")
}

func (vector) Close() {}

// replicaAt opens a replica that holds a state at the given step, or none. States of one step are
// equal.
func replicaAt(t *testing.T, step ringleader.Step) *replica {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	noError(t, err)
	e, err := engine.Open(engine.Config{What: spec.What, Source: vector{}, Device: dev})
	noError(t, err)
	t.Cleanup(func() { e.Close(); noError(t, dev.Close()) })
	if step != engine.NoState {
		noError(t, e.InitialiseState())
		st, err := e.Snapshot(nil)
		noError(t, err)
		st.Step, st.Moment1[0].Data[0] = step, float32(step)
		noError(t, e.LoadState(st))
	}
	return &replica{id: "job", what: spec.What, source: vector{}, Engine: e}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serveState serves the state of a replica to other workers, and returns the address.
func serveState(t *testing.T, r *replica) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	a := &agent{cfg: Config{ID: "holder"}, links: grpclink.NewServer(), replica: r}
	self := identitytest.Worker(t, testKeys)
	server := grpc.NewServer(append(append(self.ServerOptions(identity.NewGuard(nil, nil), identity.Worker), grpclink.ServerOptions()...), grpc.WaitForHandlers(true))...)
	rpcpb.RegisterPeerServiceServer(server, &stateServer{agent: a})
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// TestFetchState: a member copies the state from several holders, and skips a holder that has
// another step. It keeps an older state of its own until the new one has arrived.
func TestFetchState(t *testing.T) {
	const step = 5
	ahead := replicaAt(t, step)
	addresses := []string{"", serveState(t, ahead), serveState(t, replicaAt(t, step-1)), serveState(t, replicaAt(t, step))}
	for name, before := range map[string]ringleader.Step{"without a state": engine.NoState, "with an older state": step - 1} {
		t.Run(name, func(t *testing.T) {
			g := testGeneration(t, 4, 0, addresses...)
			g.replica = replicaAt(t, before)

			g.as.Holders = []int32{2}
			if err := g.newStateSource().holders.fetchState(g.control.ctx, step); err == nil || !strings.Contains(err.Error(), "from c: ") || !strings.Contains(err.Error(), "at step 4, not 5") {
				t.Errorf("fetched from a holder of another step: %v", err)
			}
			if got := g.replica.StateStep(); got != before {
				t.Fatalf("the state at step %d has become a state at step %d", before, got)
			}
			g.as.Holders = []int32{0, 1, 2, 3}
			noError(t, g.newStateSource().holders.fetchState(g.control.ctx, step))
			if got, want := g.replica.FullDigest(), ahead.FullDigest(); got != want || g.replica.StateStep() != step {
				t.Errorf("state %s at step %d, want %s at step %d", got, g.replica.StateStep(), want, step)
			}
		})
	}
}
