package model

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// newEncoding returns features of different sizes. The first number has 8 ramps, and the ninth is
// constant.
func newEncoding(numbers, categories int) *dataset.FeatureEncoding {
	e := &dataset.FeatureEncoding{}
	edges := []float32{-2, -1.2, -.7, -.3, 0, .3, .7, 1.2, 2}
	for i := range numbers {
		name := dataset.Feature{Name: fmt.Sprint("number", i)}
		e.Numbers = append(e.Numbers, dataset.NumberFeature{Feature: name, Edges: edges[i%len(edges):]})
	}
	values := []string{"a", "b", "c"}
	for i := range categories {
		name := dataset.Feature{Name: fmt.Sprint("category", i)}
		e.Categories = append(e.Categories, dataset.CategoryFeature{Feature: name, Values: values[i%4:]})
	}
	return e
}

func TestRankerGradientWithFeatures(t *testing.T) {
	for name, c := range map[string]struct {
		numbers, categories int
		tower               string
		cross               int
	}{
		"narrow":          {2, 3, recspec.TowerMean, 1},
		"only numbers":    {9, 0, recspec.TowerNone, 0},
		"only categories": {0, 4, recspec.TowerTransAct, 0},
		"wide":            {27, 17, recspec.TowerNone, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := tinyRankingWhat()
			w.Ranker.Tower, w.Ranker.Cross, w.Ranker.Layers = c.tower, c.cross, 1
			w.Ranker.User = recspec.NoUserVector
			newRankerWithFeatures(t, w, newEncoding(c.numbers, c.categories)).checkAgainstReference(t)
		})
	}
}

// TestRankerTensorsOfFeatures: the width of the cross layers is bounded, and the table starts with
// deviation 1.
func TestRankerTensorsOfFeatures(t *testing.T) {
	plain := newRankerSetup(t, tinyRankingWhat()).m
	wide := newRankerWithFeatures(t, tinyRankingWhat(), newEncoding(200, 300)).m
	if added := wide.columns().end - plain.columns().end; added != 2*64 {
		t.Errorf("200 numbers and 300 categories add %d columns, want 128", added)
	}
	if slices.ContainsFunc(plain.tensors, func(x training.Tensor) bool { return strings.HasPrefix(x.Name, "features.") }) {
		t.Errorf("a ranker without features has the tensors %v", plain.tensors)
	}
	params := make([]float32, wide.Size())
	if err := wide.Init(params); err != nil {
		t.Fatal(err)
	}
	table, squares := wide.net.own.table.host(params), 0.
	for _, x := range table {
		squares += float64(x * x)
	}
	if deviation := math.Sqrt(squares / float64(len(table))); len(table) != 750*8 || math.Abs(deviation-1) > .05 {
		t.Errorf("the table has %d elements of deviation %.3f, want %d and 1", len(table), deviation, 750*8)
	}
}

func TestRankerRefusesOtherFeatures(t *testing.T) {
	s := newRankerWithFeatures(t, tinyRankingWhat(), newEncoding(2, 2))
	params := s.upload(t, "ranker params", s.params)
	for want, spoil := range map[string]func(*impressions.Batch){
		"have 0 numbers":                        func(b *impressions.Batch) { b.Numbers = nil },
		"and 0 categories: want 2 and 2":        func(b *impressions.Batch) { b.Categories = nil },
		"category0 has the row 4: want 0 to 3":  func(b *impressions.Batch) { b.Categories[0] = 4 },
		"category1 has the row -1: want 0 to 2": func(b *impressions.Batch) { b.Categories[1] = -1 },
	} {
		b := randomRequests(random(5), s.m, 4)
		spoil(b)
		if _, err := s.run.Scores(t.Context(), params, b); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
