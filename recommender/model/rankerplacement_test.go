package model

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

var allTowers = []string{recspec.TowerNone, recspec.TowerMean, recspec.TowerTransformer, recspec.TowerTransAct}

// newScoringSetup returns a ranker without dropout, so that the reference computes its scores.
func newScoringSetup(t *testing.T, tower string, e *dataset.FeatureEncoding) *rankerSetup {
	w := tinyRankingWhat()
	w.Ranker.Tower, w.Ranker.Dropout = tower, 0
	return newRankerWithFeatures(t, w, e)
}

// checkScores compares the logits of a runner's last batch with the reference.
func (s *rankerSetup) checkScores(t *testing.T, run *RankerRunner, b *impressions.Batch, got []float32) {
	t.Helper()
	r := s.referenceFor(run)
	var want []float64
	for q := range b.Request {
		var tower []float64
		if s.m.what.Tower == recspec.TowerMean || s.m.what.Tower == recspec.TowerTransformer {
			tower = r.tower(b, q)
		}
		for i := b.Offset[q]; i < b.Offset[q+1]; i++ {
			want = append(want, r.logits(b, q, int(i), tower)...)
		}
	}
	isClose := func(x float32, y float64) bool { return math.Abs(float64(x)-y) <= 1e-4*max(1, math.Abs(y)) }
	if !slices.EqualFunc(got, want, isClose) {
		t.Errorf("logits\n got %v\nwant %v", got, want)
	}
}

func (s *rankerSetup) listTensors() (params []checkpoints.Tensor) {
	for _, p := range s.m.Tensors() {
		params = append(params, checkpoints.Tensor{Name: p.Name, Shape: p.Shape, Data: s.params[p.Offset:][:p.Len()]})
	}
	return params
}

// TestRankerPlacements: every placement computes the reference's scores, and all but device need
// one copy. `make test-cuda` runs the test with the CPU and an emulated GPU.
func TestRankerPlacements(t *testing.T) {
	host, err := cpu.Open(cpu.Options{Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	encodings := []*dataset.FeatureEncoding{newEncoding(2, 3), nil, newEncoding(27, 17), newEncoding(3, 0)}
	for i, tower := range allTowers {
		s := newScoringSetup(t, tower, encodings[i])
		s.m.prunesLastBlock = tower == recspec.TowerTransformer
		for _, p := range Placements {
			t.Run(tower+"/"+string(p), func(t *testing.T) { s.checkPlacement(t, host, p) })
		}
	}
}

func (s *rankerSetup) checkPlacement(t *testing.T, host device.Device, p Placement) {
	counted := timed.Wrap(s.dev)
	scorer, err := s.m.NewScorer(counted, s.listTensors(), s.items)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := scorer.Close(); err != nil {
			t.Error(err)
		}
	}()
	if err := scorer.PlaceInput(host, s.listTensors(), p); err != nil {
		t.Fatal(err)
	}
	counted.Record(timed.Costs)
	// The memory grows, and is then used again with other sizes.
	batches := [][]int{{0}, {4, 0, 7}, {3}}
	for i, past := range batches {
		b := randomRequests(random(uint64(i)), s.m, past...)
		logits, err := scorer.Scores(t.Context(), b)
		if err != nil {
			t.Fatal(err)
		}
		s.checkScores(t, scorer.runner, b, logits)
	}
	uploads := 0
	for _, c := range counted.Costs() {
		if c.Operator == "Upload" {
			uploads += int(c.Calls)
		}
	}
	if (uploads == len(batches)) != (p != PlaceDevice) {
		t.Errorf("%d copies to the device for %d batches", uploads, len(batches))
	}
}

// TestRankerScoresInParts: TransAct's scores do not depend on where its parts end.
func TestRankerScoresInParts(t *testing.T) {
	s := newScoringSetup(t, recspec.TowerTransAct, nil)
	params := s.upload(t, "ranker params", s.params)
	b := randomRequests(random(5), s.m, 4, 0, 12, 1)
	counts := map[int]bool{}
	for _, tokens := range []int{1, 6, 20, 1000} {
		s.run.partTokens = tokens
		logits, err := s.run.Scores(t.Context(), params, b)
		if err != nil {
			t.Fatal(err)
		}
		s.checkScores(t, s.run, b, logits)
		counts[len(s.run.in.fused.parts)] = true
	}
	if len(counts) != 4 || !counts[1] || !counts[len(b.Item)] {
		t.Errorf("numbers of parts %v, want four different ones from 1 to %d", counts, len(b.Item))
	}
}

// TestRankerScoresWithLittleMemory: scores need no buffers of training, and a runner can do both.
func TestRankerScoresWithLittleMemory(t *testing.T) {
	for _, tower := range allTowers {
		s := newScoringSetup(t, tower, nil)
		s.run.partTokens = 30
		params := s.upload(t, "ranker params", s.params)
		grad := s.upload(t, "ranker grad", make([]float32, s.m.Size()))
		b := randomRequests(random(5), s.m, 10, 10, 10, 10, 10, 10, 10, 10)
		if _, err := s.run.Gradient(t.Context(), params, grad, b, nil); err != nil {
			t.Fatal(err)
		}
		training := s.run.arena.used
		logits, err := s.run.Scores(t.Context(), params, b)
		if err != nil {
			t.Fatal(err)
		}
		s.checkScores(t, s.run, b, logits)
		limit := training * 2 / 3
		if tower == recspec.TowerTransAct {
			limit = training / 4
		}
		if scoring := s.run.arena.used; scoring > limit {
			t.Errorf("%s: scores take %d bytes, and a gradient %d", tower, scoring, training)
		}
	}
}
