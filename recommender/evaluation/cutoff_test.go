package evaluation

import (
	"reflect"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
)

// The target is the last of five items with the same score, which share the places 58 to 62.
func TestRecallAtKByHand(t *testing.T) {
	d := newToyDataset(t, 80, .999999, []action{{0, -9, 0}, {0, -8, 0}, {0, -7, 0}, {0, -6, 0}, {0, -5, 0}, {61, 1, 0}})
	scores := make([]float64, 80)
	for i := range scores {
		scores[i] = float64(100 - i)
	}
	for i := 57; i < 62; i++ {
		scores[i] = scores[57]
	}
	p := newPopulation(d, 5, Window)
	// Without item 0, they share the places 57 to 61.
	for k, want := range map[int][2]float64{1: {0, 0}, 57: {0, .2}, 60: {.6, .8}, 62: {1, 1}, MaxK: {1, 1}} {
		p.k = k
		got := evaluateScorer(t, p, tableScorer{scores}, 1).AtK
		if got.K != k || got.Recall.Mean != want[0] || got.NewRecall.Mean != want[1] || got.HitRate.Mean != want[1] {
			t.Errorf("k %d: %+v; want the recalls %v", k, got, want)
		}
	}
}

func TestKOnlyAddsFigures(t *testing.T) {
	o := newUntrainedOptions(t, newSyntheticDataset(t, synth.Options{Users: 80, Items: 150, Dim: 8, Actions: 40, Holdout: .4}))
	run := func(k int) (*Report, string) {
		o.K = k
		r, err := Run(t.Context(), o)
		check(t, err)
		var text strings.Builder
		check(t, r.Print(&text))
		return r, text.String()
	}
	_, plain := run(0)
	at10, _ := run(10)
	whole, text := run(150)
	before, rest, _ := strings.Cut(plain, "\n\n"+wrapText(whole.Protocol, 100))
	tables, _, _ := strings.Cut(before, "\n\nnote:")
	if !strings.HasPrefix(text, tables) || rest != "\n" || !strings.Contains(text, "NDCG@150") {
		t.Errorf("with k:\n%s\nwithout:\n%s", text, plain)
	}
	at10.Baselines["model"], whole.Baselines["model"] = at10.Result, whole.Result
	for name, r := range at10.Baselines {
		n := r.NewOnly
		want := &AtK{10, Estimate{r.RecallAt10, r.Interval}, Estimate{n.RecallAt10, n.Interval}, Estimate{n.HitRateAt10, n.HitRateInterval}, Estimate{n.NDCGAt10, n.NDCGInterval}}
		if !reflect.DeepEqual(r.AtK, want) {
			t.Errorf("%s: %+v; want %+v", name, r.AtK, want)
		}
		if all := whole.Baselines[name].AtK; all.Recall.Mean != 1 || all.NewRecall.Mean != 1 {
			t.Errorf("%s: the whole catalogue has %+v", name, all)
		}
	}
	var page strings.Builder
	delete(whole.Baselines, "model")
	check(t, whole.HTML(&page))
	if !strings.Contains(page.String(), "<th>NDCG@150</th>") {
		t.Error("the page lacks the table")
	}
}

// Shortlists always have the targets, so one that ended before place K would find all of them.
func TestShortlistsReachK(t *testing.T) {
	o := newUntrainedOptions(t, newSyntheticDataset(t, synth.Options{Users: 80, Items: 1500, Dim: 8, Actions: 40, Holdout: .4}))
	o.K = 200
	r, err := Run(t.Context(), o)
	check(t, err)
	r.Baselines["model"] = r.Result
	for name, result := range r.Baselines {
		if got := result.AtK.NewRecall.Mean; got >= .95 || got <= result.NewOnly.RecallAt10 {
			t.Errorf("%s: Recall@200 is %g; want it between Recall@10 and 0.95", name, got)
		}
	}
}
