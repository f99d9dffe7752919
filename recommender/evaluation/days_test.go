package evaluation

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// The scores of all settings, from shortlists, are the recalls of ranking the whole catalogue.
// Without towers, most items tie.
func TestTermScoresEqualWholeRanking(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 100, Items: 400, Dim: 8, Actions: 40})
	m := d.Meta()
	for name, o := range map[string]Options{"towers": newUntrainedOptions(t, d), "no towers": {Data: d, OpenTowers: OpenZeroTowers}} {
		o.Threads = 1
		days, err := OpenDays(o, d, m.CutMS, m.EvalEndMS())
		check(t, err)
		got, err := days.ScoreTerms(t.Context(), o)
		check(t, err)
		settings := slices.Concat(allSettings, newSettings)
		want := make([]float64, len(settings))
		e, err := openEmbedder(t.Context(), &o, days.endMS)
		check(t, err)
		all, err := e.embedMembers(t.Context(), days.members)
		check(t, errors.Join(err, e.Close()))
		check(t, scoreMembers(t.Context(), days.population, all, 1, func(w *workspace, k int, towers []float64) {
			for item := range towers {
				if !days.isKnown(int32(item)) {
					towers[item] = -1e6
				}
			}
			prediction := days.catalogue.Predict(days.readActions(k), days.endMS)
			for i := range settings {
				scores, targets := w.copyScores(towers), days.members[k].targets
				if prediction.AddTerms(scores, &settings[i]); i >= len(allSettings) {
					targets = w.removeHistory(&days.members[k], scores)
				}
				want[i] += w.measureRecall(scores, targets)
			}
		}))
		for i, sum := range slices.Concat(got.All, got.NewOnly) {
			if want[i] == 0 || math.Abs(sum-want[i]) > 1e-9 {
				t.Fatalf("%s, %+v: sum %g, want %g", name, settings[i], sum, want[i])
			}
		}
	}
}

func TestBestTermsOfRecentDays(t *testing.T) {
	day := func(n int64, users, best int, recall float64) TermScores {
		s := TermScores{UntilMS: n * dayMS, Users: users, All: make([]float64, len(allSettings)), NewOnly: make([]float64, len(newSettings))}
		s.All[best], s.NewOnly[best+1] = recall, recall
		return s
	}
	want := allSettings[5]
	want.NewOnly = &newSettings[6]
	days := []TermScores{day(0, 99, 9, 50), day(1, 9, 5, 2), day(13, 9, 5, 2), day(14, 9, 7, 3)}
	if got := BestTerms(days); !reflect.DeepEqual(got, &want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := BestTerms(days[2:]); got != nil {
		t.Errorf("18 users choose %+v", got)
	}
}

// A model that was trained up to the cut gets its terms from the training users after the cut, and
// one that has terms keeps them.
func TestTermsComeFromUnseenDays(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 200, Items: 150, Dim: 8, Actions: 40})
	o, m := newUntrainedOptions(t, d), d.Meta()
	check(t, o.setDefaults())
	for _, c := range []struct {
		trainedUntilMS, untilMS int64
		firstUser               int
		chosenOn                string
	}{{m.CutMS, m.EvalEndMS(), m.HeldoutUsers, onOthers}, {m.CutMS - 9*dayMS, m.CutMS, 0, onEarlier}} {
		o.TrainedUntilMS = c.trainedUntilMS
		days, err := openDays(&o, d, c.trainedUntilMS, c.untilMS, c.firstUser)
		check(t, err)
		if first := int(days.members[0].user); d.Heldout(first) != (c.firstUser == 0) {
			t.Errorf("user %d chooses on the days up to %d", first, c.untilMS)
		}
		scores, err := days.ScoreTerms(t.Context(), o)
		check(t, err)
		got, chosenOn, err := chooseUnseen(t.Context(), &o)
		check(t, err)
		if want := BestTerms([]TermScores{scores}); got == nil || !reflect.DeepEqual(got, want) || chosenOn != c.chosenOn {
			t.Errorf("%+v %s, want %+v %s", got, chosenOn, want, c.chosenOn)
		}
	}
	o.Terms = &scoring.Terms{Trend: 7}
	if got, err := ChooseTerms(t.Context(), o); got != o.Terms || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
}
