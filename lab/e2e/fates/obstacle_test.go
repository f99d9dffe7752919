package fates

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker"
	seam "github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// obstacle holds the workers of a job at one point of its life, until the test removes it.
type obstacle struct {
	point   string // load, gradient, data, evaluate, put or join; empty: none
	step    ringleader.Step
	reached atomic.Bool
	removed chan struct{}
	remove  func()
	other   *mem.Store // of the job that preempts
}

func newObstacle(point string, step ringleader.Step) *obstacle {
	o := &obstacle{point: point, step: step, removed: make(chan struct{}), other: mem.New()}
	o.remove = sync.OnceFunc(func() { close(o.removed) })
	return o
}

var errOutage = errors.New("the data is away")

// pass waits if the obstacle stands at this point. A heartbeat, which may be nil, goes on.
func (o *obstacle) pass(ctx context.Context, point string, step ringleader.Step, heartbeat *atomic.Uint64) error {
	if o == nil || point != o.point || step != o.step {
		return nil
	}
	for o.reached.Store(true); ; {
		select {
		case <-o.removed:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
		if point == "data" {
			return &training.MachineError{Err: errOutage}
		} else if heartbeat != nil {
			heartbeat.Add(1)
		}
	}
}

// install lets a worker meet the obstacle, and train jobs with a what.program by a toy.
func (o *obstacle) install(cfg *worker.Config) {
	openSource, openStore, isJoiner := cfg.OpenSource, cfg.OpenStore, cfg.ID == "joiner"
	cfg.OpenStore = func(ctx context.Context, url string) (checkpoints.Store, error) {
		if path.Base(url) == "other" {
			return o.other, nil
		}
		store, err := openStore(ctx, url)
		return obstructedStore{store, o}, err
	}
	cfg.OpenSource = func(ctx context.Context, spec job.Spec, host training.Host) (_ training.Source, err error) {
		s := &obstructedSource{Source: toy{spec.What}, heartbeat: host.Heartbeat, isJoiner: isJoiner}
		if path.Base(spec.How.Store) != "other" {
			s.obstacle = o
		}
		if err := s.obstacle.pass(ctx, "load", 0, nil); err != nil {
			return nil, err
		}
		if spec.What.HasOwnOptimizer() {
			s.keeper = &toyKeeper{source: s}
		} else if !spec.What.HasProgram() {
			s.Source, err = openSource(ctx, spec, host)
		}
		return s, err
	}
}

type obstructedStore struct {
	checkpoints.Store
	obstacle *obstacle
}

func (s obstructedStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if o := s.obstacle; strings.HasPrefix(name, fmt.Sprintf("step-%08d", o.step)) {
		if err := o.pass(ctx, "put", o.step, nil); err != nil {
			return err
		}
	}
	return s.Store.Put(ctx, name, body, size, sum, ifAbsent)
}

// obstructedSource is a source whose shards take some time, and whose best step is bestStep.
type obstructedSource struct {
	training.Source
	obstacle  *obstacle // nil: none
	heartbeat *atomic.Uint64
	keeper    *toyKeeper // nil: the worker holds the state
	isJoiner  bool
	openings  atomic.Int32
}

const bestStep = 6

func (s *obstructedSource) Model() training.Model {
	m := s.Source.Model()
	if s.keeper != nil {
		m.Keeper = s.keeper
		m.Figures = func([]string, int64) map[string]float64 { return nil }
	}
	return m
}

func (s *obstructedSource) OpenShards(ctx context.Context, shards ...ringleader.Shard) error {
	if s.openings.Add(1) > 1 && s.isJoiner { // the first is that of its preparation
		if err := s.obstacle.pass(ctx, "join", 0, nil); err != nil {
			return err
		}
	}
	return s.Source.OpenShards(ctx, shards...)
}

func (s *obstructedSource) Evaluate(ctx context.Context, _ []checkpoints.Tensor) (training.Evaluation, error) {
	step := training.StepOf(ctx)
	miss := math.Abs(float64(step-bestStep)) + 0.1
	return training.Evaluation{
		Text: fmt.Sprint("miss ", miss), Score: -miss, Metric: training.Metric{Name: "miss", Lowest: true},
		Figures: map[string]float64{"miss": miss}, Numbers: map[string]float64{"miss": miss},
	}, s.obstacle.pass(ctx, "evaluate", step, s.heartbeat)
}

func (s *obstructedSource) OpenLane(l training.Lane) (training.Gradients, error) {
	g, err := s.Source.OpenLane(l)
	return obstructedGradients{g, s}, err
}

type obstructedGradients struct {
	training.Gradients
	source *obstructedSource
}

func (g obstructedGradients) Gradient(ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final) (training.Result, error) {
	<-time.After(100 * time.Millisecond)
	for _, point := range []string{"gradient", "data"} {
		if err := g.source.obstacle.pass(ctx, point, step, g.source.heartbeat); err != nil {
			return training.Result{}, err
		}
	}
	return g.Gradients.Gradient(ctx, step, s, final)
}

// toy stands in for a program, whose processes cannot run on fake time.
type toy struct{ what job.What }

const toySize = 4

func (t toy) Model() training.Model {
	return training.Model{
		Tensors: []training.Tensor{{Name: "w", Shape: []int{toySize}}}, Spans: []training.Span{{Hi: toySize}},
		Steps: ringleader.Step(t.what.Steps), EvaluatesLast: true, ValidateEvery: ringleader.Step(t.what.Validation.Every),
	}
}

func (toy) Init([]float32) error                                  { return nil }
func (toy) OpenShards(context.Context, ...ringleader.Shard) error { return nil }
func (toy) CloseOthers(...ringleader.Shard) error                 { return nil }
func (toy) Close()                                                {}
func (toy) OpenLane(l training.Lane) (training.Gradients, error)  { return toyLane{l}, nil }

func (toy) Evaluate(context.Context, []checkpoints.Tensor) (training.Evaluation, error) {
	return training.Evaluation{}, errors.ErrUnsupported // obstructedSource evaluates
}

type toyLane struct{ lane training.Lane }

func (l toyLane) Gradient(_ context.Context, step ringleader.Step, s ringleader.Shard, final training.Final) (training.Result, error) {
	seam.Upload(l.lane.Lane, l.lane.Grad, []float32{1, float32(step) / 8, float32(s) / 8, float32(step%3) - 1})
	if final != nil {
		final(0)
	}
	return training.Result{Loss: 1, Count: 1, Examples: 1, Ledger: uint64(step)<<8 + uint64(s)}, nil
}

func (toyLane) Close() {}

// toyKeeper stands in for the optimizer of a program on a GPU, which evaluates before
// BeginEvaluation returns. Its state is the number of its updates.
type toyKeeper struct {
	source  *obstructedSource
	updates []float32
}

func (k *toyKeeper) describe() training.Kept {
	m := k.source.Source.Model()
	return training.Kept{Hash: uint64(k.updates[0]), Tensors: m.Tensors, Spans: m.Spans}
}

func (k *toyKeeper) Restore(_ context.Context, st *checkpoints.OwnState) (training.Kept, error) {
	if k.updates = make([]float32, toySize); st != nil {
		copy(littleendian.Bytes(k.updates), st.Model[0].Data)
	}
	return k.describe(), nil
}

func (k *toyKeeper) Update(context.Context, training.Update) (training.Kept, error) {
	k.updates = []float32{k.updates[0] + 1, 0, 0, 0}
	return k.describe(), nil
}

func (k *toyKeeper) Holds() bool                          { return true }
func (k *toyKeeper) Hash(context.Context) (uint64, error) { return k.describe().Hash, nil }

func (k *toyKeeper) Dump(context.Context) (*checkpoints.OwnState, *checkpoints.Frozen, error) {
	w := checkpoints.RawTensor{Name: "w", Type: safetensors.F32, Shape: []int{toySize}, Data: littleendian.Bytes(k.updates)}
	return &checkpoints.OwnState{Model: []checkpoints.RawTensor{w}, Tree: "{}"}, nil, nil
}

func (k *toyKeeper) BeginEvaluation(ctx context.Context) (func(context.Context) (training.Evaluation, error), error) {
	e, err := k.source.Evaluate(ctx, nil)
	return func(context.Context) (training.Evaluation, error) { return e, err }, nil
}
