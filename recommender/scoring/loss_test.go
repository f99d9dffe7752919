package scoring

import (
	"bytes"
	"encoding/json"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func TestLossAndGradientEqualPyTorchs(t *testing.T) {
	slowtest.Mark(t)
	d := newShopWithReturns().open(t)
	python, line, random := pythontest.Torch(t), newTimeline(d, chooseTypes(d, findEnd(d))), rand.New(rand.NewPCG(1, 2))
	users, _ := line.listUsers(0, groupUsers)
	noError(t, line.advance(30))
	g, n := line.drawGroup(users[30], 16, random), newRandomNetwork(line.scale, line.counts.types, random)
	for i := range n.Params { // also those that begin at 0
		n.Params[i] += random.NormFloat64() / 20
	}
	var marks [][]float64
	for _, m := range g.marks {
		marks = append(marks, append([]float64{float64(m.pair), float64(m.slot)}, convert[float64](m.features[:])...))
	}
	var hasCore []bool
	for _, x := range g.pairs {
		hasCore = append(hasCore, x.hasCore)
	}
	n.measureFeatures([]*group{g})
	candidates := make([][][]float64, len(g.examples))
	for user, e := range g.examples {
		for _, c := range e.candidates {
			row := []float32{float32(c.item), float32(c.own), c.related[0], c.related[1], c.weight}
			candidates[user] = append(candidates[user], convert[float64](row))
		}
	}
	text, err := json.Marshal(map[string]any{
		"network": n, "candidates": candidates, "marks": marks, "has_core": hasCore, "item_slots": convert[float64](g.itemSlots),
		"own": convert[float64](g.own), "items": convert[float64](g.items), "users": convert[float64](g.users),
	})
	noError(t, err)
	cmd := exec.CommandContext(t.Context(), python, "testdata/loss.py")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(text), os.Stderr
	text, err = cmd.Output()
	noError(t, err)
	var want []float64
	noError(t, json.Unmarshal(text, &want))
	got := make([]float64, 1+len(n.Params))
	got[0] = new(pass).computeLoss(n, g, got[1:])
	if !floats.EqualApprox(got, want, 1e-10) {
		t.Errorf("loss %g, want %g; loss and gradient differ by up to %g", got[0], want[0], floats.Distance(got, want, math.Inf(1)))
	}
}

// Targets are drawn from a softmax with known weights. The cosine also knows the later popularity,
// and must get no credit for that.
func TestWeightOfTheTowersIsRecovered(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, weight := range []float64{-3, 0, 5, 100} {
		all := make(trials, 2000)
		for user := range all {
			x, noisy := &all[user], []float64{}
			for range 30 {
				score, later := random.NormFloat64(), random.NormFloat64()
				cosine := (random.NormFloat64() + later) / 5
				x.candidates = append(x.candidates, candidate{weight: 1})
				x.parts = append(x.parts, [partCount]float32{float32(score), float32(cosine), 0, float32(later)})
				noisy = append(noisy, score+weight*cosine+later-math.Log(random.ExpFloat64()))
			}
			x.candidates[floats.MaxIdx(noisy)].weight = 0
		}
		fitted := all.minimize(all.measureLoss(defaultBlend), countsPart, personalPart, commonPart, surprisePart)
		if got, want := fitted.at[personalPart], min(max(weight, 0), maxWeight); math.Abs(got-want) > .4 {
			t.Errorf("true weight %g: fitted %g, want %g", weight, got, want)
		}
	}
}
