package bench

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// PeerPreset names a workload that scripts/bench/step.py implements in PyTorch too: the steps of a
// transformer that every implementation has in common. Tokens are random vectors. All users share
// the negatives, which get no gradient. Each token has one positive.
const PeerPreset = "peer"

// Sizes of the workload PeerPreset.
const (
	peerUsers     = 16
	peerTokens    = 255 // of each user
	peerWidth     = 300 // of a token's vector
	peerNegatives = 4096
)

func peerWhat() (job.What, error) {
	spec, err := job.Default("small")
	w := spec.What
	w.Model.Layers, w.Model.Width, w.Model.Heads, w.Model.FFN, w.Model.Dim = 4, 256, 8, 1024, 256
	w.Model.Window, w.Model.Dropout, w.Model.Temperature, w.Model.Init = peerTokens, 0, .07, "normal"
	w.Negatives = recspec.Negatives{Random: peerNegatives}
	w.Optimizer = job.Optimizer{Name: "adam", LR: 1e-3, Beta1: .9, Beta2: .999, Eps: 1e-8, Schedule: "constant"}
	return w, err
}

// openPeer opens the workload PeerPreset with users spread over what.Shards.
func openPeer(dev *timed.Device, what job.What, users int) (*workload, error) {
	if what.Shards > users {
		return nil, fmt.Errorf("--shards %d: allowed: at most one for each of the %d users", what.Shards, users)
	}
	inputs := &allocations{dev: dev}
	network := model.NewEncoded(what, peerWidth)
	w := &workload{
		name: PeerPreset, what: what, model: network, dev: dev, closeData: inputs.free,
	}
	w.sizeOf = func(ringleader.Step) stepSize {
		return stepSize{users: users, tokens: users * peerTokens, squares: users * peerTokens * peerTokens}
	}
	source := &encodedSource{network: network, users: users, shards: what.Shards}
	err := source.drawInputs(inputs, what.Model.Dim)
	if err == nil {
		err = w.openEngine(source)
	}
	if err != nil {
		inputs.free()
		return nil, err
	}
	return w, nil
}

// encodedSource is the source of a model of model.NewEncoded. An engine needs no other methods.
type encodedSource struct {
	training.Source
	network *model.Model

	// The inputs of all shards, which only steps need.
	users, shards int
	tokens        device.Mat // vectors of all users' tokens
	items         device.Mat // embeddings of the negatives, then of a positive for each token
}

// drawInputs draws the token vectors, and items of length 1.
func (s *encodedSource) drawInputs(b *allocations, dim int) error {
	lane, err := b.dev.NewLane(nil)
	if err != nil {
		return err
	}
	defer func() { _ = lane.Close() }() // Sync returns the lane's errors
	tokens, items := s.users*peerTokens, peerNegatives+s.users*peerTokens
	rng := rand.New(rand.NewPCG(1, 2))
	s.tokens = uploadMatrix(b, lane, randomNormals(rng, tokens*peerWidth), peerWidth)
	s.items = uploadMatrix(b, lane, randomNormals(rng, items*dim), dim)
	norms := upload(b, lane, make([]float32, items))
	if b.err != nil {
		return b.err
	}
	lane.L2Norm(s.items, norms, s.items)
	return lane.Sync()
}

// Model implements training.Source.
func (s *encodedSource) Model() training.Model {
	return training.Model{Tensors: s.network.Tensors(), Spans: s.network.Spans(), Steps: math.MaxInt32}
}

// Init implements training.Source.
func (s *encodedSource) Init(params []float32) error { return s.network.Init(params) }

// OpenLane implements training.Source.
func (s *encodedSource) OpenLane(l training.Lane) (training.Gradients, error) {
	run, err := s.network.NewRunner(l.Device, l.Lane, dataset.Vectors{}, nil)
	if err != nil {
		return nil, err
	}
	return &peerGradients{Runner: run, lane: l, source: s}, nil
}

// peerGradients computes the gradients of the same users in every step.
type peerGradients struct {
	*model.Runner
	lane   training.Lane
	source *encodedSource
}

// Gradient implements training.Gradients.
func (g *peerGradients) Gradient(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final,
) (training.Result, error) {
	in := g.source
	first, end := int(s)*in.users/in.shards, (int(s)+1)*in.users/in.shards
	b := model.EncodedShard{Step: uint64(step), Shard: uint64(s), Pool: peerNegatives}
	for range end - first {
		b.Lengths = append(b.Lengths, peerTokens)
	}
	lo, hi := first*peerTokens, end*peerTokens
	b.Tokens, b.Items = in.tokens.RowRange(lo, hi), in.items
	for t := lo; t < hi; t++ {
		b.Positive = append(b.Positive, int32(peerNegatives+t))
	}
	res, err := g.EncodedGradient(ctx, g.lane.Params, g.lane.Grad, &b, final)
	res.Examples = end - first
	return res, err
}
