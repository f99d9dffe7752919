package model

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

// TestFrozenScores compares a frozen scorer with a plain one, with the device's own operators and
// with those for any lane, which a wrapper has.
func TestFrozenScores(t *testing.T) {
	wide := newEncoding(40, 17)
	wide.Numbers[3].Edges = nil
	for i, e := range []*dataset.FeatureEncoding{newEncoding(2, 3), wide, nil, wide} {
		w := tinyRankingWhat()
		w.Ranker.Tower, w.Ranker.Cross = allTowers[i], i+1
		s := newRankerWithFeatures(t, w, e)
		for _, dev := range []device.Device{s.dev, timed.Wrap(s.dev)} {
			plain, frozen := s.openScorer(t, dev), s.openScorer(t, dev)
			frozen.Freeze()
			for k, past := range [][]int{{0}, {4, 0, 7, 2, 9, 1}, {3}} {
				b := randomRequests(random(uint64(k)), s.m, past...)
				want, err := plain.Scores(t.Context(), b)
				if err != nil {
					t.Fatal(err)
				}
				got, err := frozen.Scores(t.Context(), b)
				// Rounding errors grow with a sum's terms, so the largest logit sets the scale.
				largest := max(slices.Max(want), -slices.Min(want))
				isClose := func(x, y float32) bool { return math.Abs(float64(x-y)) <= 1e-5*float64(largest) }
				if err != nil || !slices.EqualFunc(got, want, isClose) {
					t.Errorf("tower %s on %T: error %v, logits\n got %v\nwant %v", allTowers[i], dev, err, got, want)
				}
			}
		}
	}
}

func (s *rankerSetup) openScorer(t *testing.T, dev device.Device) *Scorer {
	scorer, err := s.m.NewScorer(dev, s.listTensors(), s.items)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := scorer.Close(); err != nil {
			t.Error(err)
		}
	})
	return scorer
}
