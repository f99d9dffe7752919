package evaluation

import (
	"reflect"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// The terms are chosen on targets in the window before the cut, with what was known before it.
func TestValidationWindow(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 400, Items: 60, Actions: 40})
	o := Options{Data: d}
	check(t, o.setDefaults())
	m, v := d.Meta(), newValidation(&o)
	if v == nil || v.endMS != m.CutMS-(m.EvalEndMS()-m.CutMS) {
		t.Fatalf("validation %+v, cut %d", v, m.CutMS)
	}
	for _, member := range v.members {
		for _, ms := range member.times {
			if !d.Heldout(int(member.user)) || ms <= v.endMS || ms > m.CutMS {
				t.Errorf("user %d: target at %d; want a held-out user, and a time in (%d, %d]", member.user, ms, v.endMS, m.CutMS)
			}
		}
	}
}

// Each list gets the weights with the highest recall on its own targets.
func TestChooseWeights(t *testing.T) {
	closeness := func(x, want float64) float64 { return -(x - want) * (x - want) }
	terms, err := chooseWeights(func(all []scoring.Terms) (recalls, newOnly []float64, err error) {
		for _, x := range all {
			repeats := 0.
			if x.LeaveOut {
				repeats = -1
			}
			recalls = append(recalls, repeats+closeness(x.Next, 20)+closeness(x.Trend, .05)+closeness(x.Related, 0))
			newOnly = append(newOnly, closeness(x.Next, 5)+closeness(x.Trend, .4)+closeness(x.Related, 2))
		}
		return recalls, newOnly, nil
	})
	check(t, err)
	want := &scoring.Terms{Next: 20, Trend: .05, NewOnly: &scoring.Terms{Next: 5, Related: 2, Trend: .4, LeaveOut: true}}
	if !reflect.DeepEqual(terms, want) {
		t.Errorf("terms %+v, new only %+v\nwant %+v, new only %+v", terms, terms.NewOnly, want, want.NewOnly)
	}
}

// The outcomes on new targets are those of a model whose only terms are the ones for new items. The
// outcomes on all targets do not depend on these terms.
func TestNewItemsHaveTheirOwnTerms(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 200, Items: 150, Dim: 8, Actions: 40})
	o := newUntrainedOptions(t, d)
	p, err := preparePopulation(&o)
	check(t, err)
	e, err := openEmbedder(t.Context(), &o, 0)
	check(t, err)
	defer func() { check(t, e.Close()) }()
	catalogue, err := scoring.NewCatalogue(d, d.Meta().CutMS)
	check(t, err)
	rank := func(terms scoring.Terms) *ranking {
		e.terms, e.catalogue = &terms, catalogue
		model, err := e.rankMembers(t.Context(), p, 2, nil)
		check(t, err)
		return model
	}
	common, forNew := scoring.Terms{Next: 10}, scoring.Terms{Related: 8, Trend: .4, LeaveOut: true}
	both := common
	both.NewOnly = &forNew
	got, all, newOnly := rank(both), rank(common), rank(forNew)
	if summarizeRecall(got.all) != summarizeRecall(all.all) || summarizeRecall(got.newOnly) != summarizeRecall(newOnly.newOnly) {
		t.Errorf("recall %+v and %+v\nwant %+v and %+v", summarizeRecall(got.all), summarizeRecall(got.newOnly), summarizeRecall(all.all), summarizeRecall(newOnly.newOnly))
	}
	if summarizeRecall(all.newOnly) == summarizeRecall(newOnly.newOnly) || summarizeRecall(all.all) == summarizeRecall(newOnly.all) {
		t.Error("the two sets of terms have the same recall, so this test cannot fail")
	}
}
