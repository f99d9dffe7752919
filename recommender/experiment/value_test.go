package experiment

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/served"
)

// TestValueIntervals draws shops in which a tenth of the users pay skewed sums, some get a refund,
// and the second arm sells a fifth more.
func TestValueIntervals(t *testing.T) {
	const shops, lift = 300, .2
	random, covered := rand.New(rand.NewPCG(3, 4)), 0
	for range shops {
		arms := make([][]served.UserGroup, 2)
		for arm := range arms {
			arms[arm] = []served.UserGroup{{}}
			for range 3000 {
				if random.IntN(10) > 0 {
					arms[arm][0].Users++
					continue
				}
				value := (math.Exp(3+random.NormFloat64()) - 4) * (1 + lift*float64(arm))
				arms[arm] = append(arms[arm], served.UserGroup{Users: 1, Value: value})
			}
		}
		label := LabelReport{Arms: make([]Figure, 2)}
		label.addValues(arms)
		if interval := label.Arms[1].Value.Lift.Interval; interval[0] <= lift && lift <= interval[1] {
			covered++
		}
	}
	if t.Log(covered); covered < shops*92/100 {
		t.Errorf("%d of %d intervals have the true lift", covered, shops)
	}
}

func TestValuesWithoutLift(t *testing.T) {
	for _, g := range []served.UserGroup{{Users: 9, Value: 1000}, {Users: 50, Value: -3}} {
		label := LabelReport{Arms: make([]Figure, 2)}
		label.addValues([][]served.UserGroup{{{Users: 50, Value: 2}}, {g}})
		if f := label.Arms[1].Value; f.Lift != nil || f.Sum != float64(g.Users)*g.Value {
			t.Errorf("%+v gives %+v", g, f)
		}
	}
}
