package evaluation

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

func TestLearnedScoreKeepsUpWithItsParts(t *testing.T) {
	o := newBookshop(t, 800)
	n, err := scoring.FitNetwork(t.Context(), o.Data, 0)
	check(t, err)
	counts, err := scoring.NewLearned(o.Data, n, toyCut)
	check(t, err)
	weights, err := WeighTowers(t.Context(), o, n)
	check(t, err)
	o.Learned = counts.WithTowers(weights)
	r, err := Run(t.Context(), o)
	check(t, err)
	for _, name := range []string{towersName, countsName} {
		if part := r.Baselines[name]; part.ModelMinus.Interval[1] < 0 || part.ModelMinus.NewOnly.Interval[1] < 0 {
			t.Errorf("the model (%+v) is clearly behind %s: %+v", weights, name, part.ModelMinus)
		}
	}
	if r.Terms == nil || r.Baselines[termsName].Users == 0 || r.Baselines[withTermsName].Users == 0 {
		t.Error("the report lacks the terms or their rows")
	}
}

// In the bookshop, only held-out users buy books.
func TestBaselinesCanCountAllUsers(t *testing.T) {
	o := newBookshop(t, heldoutReaders)
	for _, o.CountAllUsers = range []bool{false, true} {
		all, err := Baselines(t.Context(), o)
		check(t, err)
		for _, name := range []string{"item_knn", "ease_decayed_90d"} {
			if recall := all[name].NewOnly.RecallAt10; (recall > .4) != o.CountAllUsers {
				t.Errorf("all users %t: %s has %.3f", o.CountAllUsers, name, recall)
			}
		}
	}
}

func TestEveryProtocolNotesSeenTargets(t *testing.T) {
	o := Options{Data: newNewsDataset(t, 2), OpenTowers: OpenZeroTowers}
	o.TowersOnly, o.SkipBaselines, o.OtherImport = true, true, true
	for _, o.Protocol = range []Protocol{Window, LastItem, SecondLastItem} {
		for _, o.SeenUntilMS = range []int64{toyCut - 60*dayMS, toyCut + dayMS} {
			r, err := Run(t.Context(), o)
			check(t, err)
			if strings.Contains(strings.Join(r.Notes, "\n"), "too high") != (o.SeenUntilMS > toyCut) {
				t.Errorf("%s, trained until %d: notes %q", o.Protocol, o.SeenUntilMS, r.Notes)
			}
		}
	}
}
