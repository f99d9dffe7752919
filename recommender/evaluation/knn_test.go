package evaluation

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
)

func TestKNNGroupsChangeNoBit(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 90, Items: 60, Dim: 8, Actions: 30, Holdout: .3})
	p, err := preparePopulation(&Options{Data: d})
	check(t, err)
	k := newKNN(p, collectTraining(d, p.meta.CutMS), make([]float64, p.items))
	g := &knnGroup{knn: k, weights: make([][turnMembers]float64, len(k.ofUser))}
	passes := 0
	for member := range p.members {
		g.readGroup(member - member%turnMembers)
		together, alone := newSheet(p.items), newSheet(p.items)
		g.addUsers(together, member-g.first)
		if len(g.sums) > 0 {
			passes++
		}
		g.sums = nil
		if g.addUsers(alone, member-g.first); !slices.Equal(together.scores, alone.scores) {
			t.Errorf("member %d: %v, alone %v", member, together.scores, alone.scores)
		}
	}
	if passes == 0 {
		t.Error("no group was scored in one pass")
	}
}
