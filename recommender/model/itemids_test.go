package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
)

func withItemIDs(w job.What) job.What {
	w.Model.ItemIDs = true
	return w
}

// TestItemIDsBeginAtZero: the option changes no other first value, and no first embedding.
func TestItemIDsBeginAtZero(t *testing.T) {
	plain, learned := newSetup(t, tinyWhat(), tinyMeta()), newSetup(t, withItemIDs(tinyWhat()), tinyMeta())
	if err := errors.Join(plain.m.Init(plain.params), learned.m.Init(learned.params)); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, "first values", learned.params, slices.Concat(make([]float32, 20*5), plain.params))
	b := randomBatch(random(1), plain.m, 5, 3)
	mustEqual(t, "users", learned.users(t, b), plain.users(t, b))
}

// TestItemIDsInEmbeddings: Users and Items read the sum of the frozen and the learned vector.
func TestItemIDsInEmbeddings(t *testing.T) {
	s := newSetup(t, withItemIDs(tinyWhat()), tinyMeta())
	b, r, dim := randomBatch(random(1), s.m, 5, 3), s.reference(), s.m.Dim()
	items := make([]float32, s.m.sizes.items*dim)
	if err := s.run.Items(t.Context(), s.upload(t, "params", s.params), items); err != nil {
		t.Fatal(err)
	}
	var want []float64
	for i := range s.m.sizes.items {
		want = append(want, r.item(int32(i))...)
	}
	for u := range b.User {
		tokens := r.user(b, u)
		want = append(want, tokens[len(tokens)-1]...)
	}
	for i, x := range slices.Concat(items, s.users(t, b)) {
		if d := float64(x) - want[i]; !(d > -1e-5 && d < 1e-5) {
			t.Fatalf("element %d is %g, want %g", i, x, want[i])
		}
	}
}

// TestItemWithoutPositivesLearnsNothing: its row has no gradient, and all others keep theirs.
func TestItemWithoutPositivesLearnsNothing(t *testing.T) {
	s := newSetup(t, withItemIDs(tinyWhat()), tinyMeta())
	b := randomBatch(random(4), s.m, 5, 1, 6)
	want, _ := s.gradient(t, b)
	cold := b.Item[0]
	row := s.m.net.item.host(want)[cold*5:][:5]
	if row[0] == 0 {
		t.Fatal("the item has no gradient in any case")
	}
	clear(row)
	s.run.popularity[cold] = 0
	got, _ := s.gradient(t, b)
	mustEqual(t, "gradient", got, want)
}

func TestAdaptRefusesOtherItems(t *testing.T) {
	w, space := withItemIDs(job.What{}), synthSpace(t, 1)
	table := []checkpoints.Tensor{{Name: itemTable, Shape: []int{2, 1}, Data: []float32{1, 2}}}
	was := &dataset.Inputs{Space: space, Catalogue: &dataset.Catalogue{Items: 2, Hash: 7}}
	for _, c := range []dataset.Catalogue{{Items: 2, Hash: 8}, {Items: 1, Hash: 7}, {Items: 3, Hash: 7}} {
		for _, rows := range []Rows{RowsByName, MoreRows, SameRows} {
			_, _, err := FitInputs(w, table, was, &dataset.Inputs{Space: space, Catalogue: &c}, rows)
			if err == nil || !strings.Contains(err.Error(), "it has other items") {
				t.Errorf("catalogue %+v, rows %d: %v", c, rows, err)
			}
		}
	}
}

func TestLargeTableHasANote(t *testing.T) {
	for _, c := range []struct {
		items        int
		learns, want bool
	}{{1e6, true, true}, {1e5, true, false}, {1e6, false, false}} {
		spec, _ := job.Default("tiny")
		spec.What.Model.ItemIDs = c.learns
		m, err := New(spec.What, dataset.Meta{Items: c.items, VectorDim: 256, Types: []string{"buy"}, Positive: []bool{true}})
		if err != nil {
			t.Fatal(err)
		}
		if notes := fmt.Sprint(m.Notes()); strings.Contains(notes, "GB on each worker") != c.want {
			t.Errorf("%+v: %s", c, notes)
		}
	}
}
