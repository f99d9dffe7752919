package evaluation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
)

// The last positive is the target. Actions at the same time and later ones are not in the history.
func TestLastItem(t *testing.T) {
	d := newToyDataset(t, 6, .999999,
		[]action{{0, -9, 0}, {1, -8, 0}, {2, -7, 0}, {3, -6, 0}, {4, -6, 1}, {5, -5, 1}},
		[]action{{0, -9, 1}, {1, -8, 1}, {2, -7, 1}, {3, -6, 1}}, // no positive
		[]action{{0, 1, 0}}, // no history
	)
	p := newPopulation(d, 1, LastItem)
	if len(p.members) != 1 || p.members[0].history != 3 || !slices.Equal(p.members[0].targets, []int32{3}) {
		t.Errorf("members %+v", p.members)
	}
	var m member
	q := d.User(int(p.members[0].user))
	if m.takeTargets(&q, &p.meta, LastItem, 1); m.history != 2 || !slices.Equal(m.targets, []int32{2}) {
		t.Errorf("for the validation: %+v", m)
	}
}

func TestEvaluateLastItem(t *testing.T) {
	o := newUntrainedOptions(t, newSyntheticDataset(t, synth.Options{Users: 200, Items: 150, Dim: 8, Actions: 40}))
	o.Protocol = LastItem
	r, err := Run(t.Context(), o)
	check(t, err)
	if r.Positives != r.Users || r.Users == 0 || r.NewOnly.HitRateAt10 != r.NewOnly.RecallAt10 {
		t.Errorf("with one target for each user: %+v", r.Result)
	}
	o.Staleness = []Staleness{Daily}
	if _, err := Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "only once") {
		t.Errorf("daily: %v", err)
	}
	if _, err := ParseProtocol("first-item"); err == nil || !strings.Contains(err.Error(), "window or last-item") {
		t.Errorf("unknown protocol: %v", err)
	}
}

func TestLastItemNamesItsTies(t *testing.T) {
	d := newToyDataset(t, 6, .999999,
		[]action{{0, -9, 0}, {1, -8, 0}, {2, -7, 0}, {3, -7, 0}},
		[]action{{0, -9, 0}, {1, -9, 0}, {2, 1, 0}},  // a tie in the history only
		[]action{{0, -9, 0}, {4, -5, 0}, {5, -5, 1}}, // a tie with an action that is no positive
	)
	o := newUntrainedOptions(t, d)
	o.Protocol, o.MinHistory = LastItem, 1
	r, err := Run(t.Context(), o)
	check(t, err)
	if want := fmt.Sprintf(tiedTargets, 2, 3); !slices.Contains(r.Notes, want) {
		t.Errorf("notes %q, want %q", r.Notes, want)
	}
}
