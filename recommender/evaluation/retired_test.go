//go:build !lean

package evaluation

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// withoutEven ranks the whole catalogue, after it has removed the items with even numbers.
func withoutEven(t *testing.T, p *population, all scorer) *ranking {
	t.Helper()
	plain := *p
	plain.retired = nil
	r := newRanking(len(p.members))
	check(t, scoreMembers(t.Context(), &plain, all, 1, func(w *workspace, k int, scores []float64) {
		for item := 0; item < len(scores); item += 2 {
			scores[item] = removed
		}
		r.measureMember(w, k, scores, scores)
	}))
	return r
}

func TestRetiredItemsAreInNoRanking(t *testing.T) {
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 60, Items: 200, Dim: 8, Actions: 20, Holdout: .5})
	check(t, err)
	add := func(retired []byte) *dataset.Dataset {
		o := importer.AddOptions{RetireItems: filepath.Join(t.TempDir(), "ids"), Options: importer.Options{Out: t.TempDir(), EvalDays: 14}}
		check(t, os.WriteFile(o.RetireItems, retired, 0o600))
		_, err := importer.Add(t.Context(), dataset.Dir(dir), o)
		check(t, err)
		return open(t, o.Out)
	}
	var even []byte
	for item := 0; item < 200; item += 2 {
		even = fmt.Appendf(even, "item%05d\n", item)
	}
	o := newUntrainedOptions(t, add(even))
	p, err := preparePopulation(&o)
	check(t, err)
	related, err := scoring.FitRelated(o.Data, p.meta.CutMS)
	check(t, err)
	baselines, err := newBaselines(t.Context(), &o, p, related)
	check(t, err)
	for name, b := range baselines {
		got, err := rankCatalogue(t.Context(), p, b, 2)
		check(t, err)
		if fmt.Sprint(got) != fmt.Sprint(withoutEven(t, p, b.scoreAll)) {
			t.Errorf("%s differs from the whole ranking", name)
		}
	}

	e, err := openEmbedder(t.Context(), &o, 0)
	check(t, err)
	defer func() { check(t, e.Close()) }()
	// The search of all items that this leaves behind must not be reused.
	_, err = e.rankMembers(t.Context(), newPopulation(o.Data, 1, Window), 1, nil)
	check(t, err)
	got, err := e.rankMembers(t.Context(), p, 2, nil)
	check(t, err)
	all, err := e.embedMembers(t.Context(), p.members)
	check(t, err)
	if fmt.Sprint(got) != fmt.Sprint(withoutEven(t, p, all)) {
		t.Error("the towers differ from the whole ranking")
	}

	evaluateAsJob := func(d *dataset.Dataset) Recall {
		r, err := Run(t.Context(), Options{Data: d, Job: o.Job, Params: o.Params, Device: o.Device, TowersOnly: true, SkipBaselines: true, IgnoreRetired: true})
		check(t, err)
		return r.Recall
	}
	if got, want := evaluateAsJob(o.Data), evaluateAsJob(add(nil)); got != want {
		t.Errorf("retirements change the evaluation of a job: %v, want %v", got, want)
	}

	// The retirements date from the end of o.Data, so they count on the days after it.
	endMS := o.Data.Meta().LastMS
	for fromMS, want := range map[int64]int{p.meta.CutMS: 0, endMS: 100} {
		days, err := OpenDays(o, o.Data, fromMS, endMS+dayMS)
		check(t, err)
		if len(days.retired) != want {
			t.Errorf("the days from %d have %d retired items, want %d", fromMS, len(days.retired), want)
		}
	}
}
