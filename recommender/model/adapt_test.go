package model

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

func synthSpace(t *testing.T, seed uint64) dataset.Space {
	t.Helper()
	m, err := synth.Write(t.TempDir(), synth.Options{Users: 10, Items: 20, Seed: seed})
	if err != nil {
		t.Fatal(err)
	}
	return m.Space
}

var actionTable = []checkpoints.Tensor{{Name: "embeddings.action.weight", Shape: []int{2, 2}, Data: []float32{1, 2, 3, 6}}}

func TestAdaptMapsNames(t *testing.T) {
	space := synthSpace(t, 1)
	was := &dataset.Inputs{Space: space, Types: []string{"buy", "view"}}
	now := &dataset.Inputs{Space: space, Types: []string{"view", "share", "buy"}}
	got, notes, err := Adapt(job.What{}, actionTable, was, now)
	want := []checkpoints.Tensor{{Name: actionTable[0].Name, Shape: []int{3, 2}, Data: []float32{3, 6, 2, 4, 1, 2}}}
	if err != nil || !reflect.DeepEqual(got, want) || len(notes) != 1 || !strings.Contains(notes[0], `action types "share":`) {
		t.Errorf("%v, %q, %v", got, notes, err)
	}
}

func TestAdaptRefuses(t *testing.T) {
	space, other := synthSpace(t, 1), synthSpace(t, 2)
	inputs := func() *dataset.Inputs {
		return &dataset.Inputs{Space: space, Ranker: &dataset.RankerInputs{Labels: []string{"a", "b"}, UserSpace: space}}
	}
	for want, change := range map[string]func(*dataset.Inputs){
		"other item vectors": func(in *dataset.Inputs) { in.Space = other },
		"--duration":         func(in *dataset.Inputs) { in.Durations = true },
		"--surface":          func(in *dataset.Inputs) { in.Surfaces = []string{"home"} },
		"the labels":         func(in *dataset.Inputs) { slices.Reverse(in.Ranker.Labels) },
		"by another model":   func(in *dataset.Inputs) { in.Ranker.UserSpace = other },
	} {
		now := inputs()
		change(now)
		if _, _, err := Adapt(job.What{}, nil, inputs(), now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
}

// TestStartKeepsNewRows: a program on a data set may have more items than its start.
func TestStartKeepsNewRows(t *testing.T) {
	program, in := job.What{Program: job.Program{File: "a.py"}}, &dataset.Inputs{}
	tensors := []training.Tensor{{Name: actionTable[0].Name, Shape: []int{3, 2}}}
	s, err := MatchStart(program, tensors, actionTable, in, in)
	if err != nil {
		t.Fatal(err)
	}
	params := slices.Repeat([]float32{9}, 6)
	if s.Overwrite(params); !slices.Equal(params, []float32{1, 2, 3, 6, 9, 9}) {
		t.Errorf("parameters %v", params)
	}
	if _, err := MatchStart(program, tensors, actionTable, nil, nil); err == nil {
		t.Error("a program with data of its own starts from a smaller tensor")
	}
}

// TestCandidatesHaveRecentPopularity: users read the vectors, and the item tower the recent
// columns.
func TestCandidatesHaveRecentPopularity(t *testing.T) {
	s := newSetup(t, tinyWhat(), tinyMeta())
	b := randomBatch(random(1), s.m, 5, 3)
	plain := s.run.vectors.Vectors
	recent := dataset.Vectors{Rows: plain.Rows, Cols: plain.Cols, Data: plain.Data}
	moved := dataset.Vectors{Rows: plain.Rows, Cols: plain.Cols, Data: slices.Clone(plain.Data)}
	for i := range plain.Rows {
		recent.Recent = append(recent.Recent, plain.Row(i)[plain.Cols-dataset.DegreeColumns:]...)
		moved.Row(i)[plain.Cols-1] += .5
	}
	compute := func(v dataset.Vectors) (users, items []float32, loss float64) {
		s.run.vectors.Vectors, items = v, make([]float32, plain.Rows*s.m.Dim())
		if err := s.run.Items(t.Context(), s.upload(t, "parameters", s.params), items); err != nil {
			t.Fatal(err)
		}
		_, result := s.gradient(t, b)
		return s.users(t, b), items, result.Loss
	}
	users, _, loss := compute(plain)
	if _, _, same := compute(recent); same != loss {
		t.Errorf("loss %g with recent columns equal to the others, want %g", same, loss)
	}
	for i := range plain.Rows {
		recent.Recent[(i+1)*dataset.DegreeColumns-1] += .5
	}
	_, items, movedLoss := compute(moved)
	gotUsers, gotItems, got := compute(recent)
	if !slices.Equal(gotUsers, users) || !slices.Equal(gotItems, items) || got == loss || got == movedLoss {
		t.Errorf("other users or items; loss %g, %g with the old columns, %g with the new ones everywhere", got, loss, movedLoss)
	}
}
