package experiment

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// shop has users of whom a tenth sees half of the impressions.
type shop struct {
	users   int
	lift    float64 // of the clicks in the second arm
	robots  float64 // share of the users who click on all of 600 impressions
	hasPast bool    // the log has as long a time before the experiment
}

func (s shop) simulate(d *Design, random *rand.Rand) *served.ExperimentCounts {
	c := &served.ExperimentCounts{Experiment: d.Name, Period: served.Period{Shares: d.FormatShares()}, Arms: map[string]*served.ArmCounts{}}
	for _, arm := range d.Arms {
		c.Arms[arm.Name] = &served.ArmCounts{Labels: make([][]served.UserGroup, 1)}
	}
	drawClicks := func(impressions int64, rate float64) (clicks int64) {
		for range impressions {
			if random.Float64() < rate {
				clicks++
			}
		}
		return clicks
	}
	for u := range s.users {
		arm, rate := d.Assign(fmt.Sprint(u)), .4*random.Float64()
		g := served.UserGroup{Users: 1, Impressions: int64(math.Ceil(5 * math.Exp(1.3*random.NormFloat64())))}
		if random.Float64() < s.robots {
			g.Impressions, rate = 600, 1
		}
		g.Labelled = drawClicks(g.Impressions, rate*(1+s.lift*float64(arm)))
		if g.Actions = g.Labelled; s.hasPast {
			g.EarlierActions = drawClicks(g.Impressions, rate)
		}
		counts := c.Arms[d.Arms[arm].Name]
		counts.Users, counts.Labels[0] = counts.Users+1, append(counts.Labels[0], g)
	}
	return c
}

func reportSecondArm(t *testing.T, c *served.ExperimentCounts) Figure {
	t.Helper()
	r, err := NewReport(c, clicks, objection.OfFlags([]string{string(objection.UnequalShares)}))
	if err != nil {
		t.Fatal(err)
	}
	return r.Labels[0].Arms[1]
}

// TestIntervals requires that about 95 % of the intervals contain the true lift.
func TestIntervals(t *testing.T) {
	for name, c := range map[string]struct {
		shop
		shares string
	}{
		"equal arms":          {shop{users: 2000}, ""},
		"a small arm":         {shop{users: 2000}, "new=10"},
		"robots":              {shop{users: 2000, robots: .002}, "new=10"},
		"robots with a past":  {shop{users: 2000, robots: .002, hasPast: true}, "new=10"},
		"a gain":              {shop{users: 2000, lift: .1}, "new=20"},
		"a loss, with a past": {shop{users: 2000, lift: -.2, hasPast: true}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if c.robots == 0 || !c.hasPast {
				slowtest.Mark(t)
			}
			const experiments = 500
			random := rand.New(rand.NewPCG(1, 2))
			var misses [2]int
			for e := range experiments {
				f := reportSecondArm(t, c.simulate(mustDesign(t, fmt.Sprint("e", e), "old new", c.shares), random))
				for i, l := range []*Lift{f.Lift, f.RateLift} {
					if c.lift < l.Interval[0] || c.lift > l.Interval[1] {
						misses[i]++
					}
				}
			}
			t.Logf("of %d intervals, %d of the count miss, and %d of the rate", experiments, misses[0], misses[1])
			if min(misses[0], misses[1]) < experiments*2/100 || max(misses[0], misses[1]) > experiments*7/100 {
				t.Error("want 2 to 7 %")
			}
		})
	}
}

func TestPastNarrowsIntervals(t *testing.T) {
	var widths []float64
	for _, hasPast := range []bool{false, true} {
		f := reportSecondArm(t, shop{users: 100_000, lift: .1, hasPast: hasPast}.simulate(mustDesign(t, "planted", "old new", ""), rand.New(rand.NewPCG(1, 2))))
		for _, l := range []*Lift{f.Lift, f.RateLift} {
			if l.Verdict() != "higher" || l.Interval[0] > .1 || l.Interval[1] < .1 {
				t.Errorf("a lift of 10 %% is reported as %v", l)
			}
		}
		widths = append(widths, f.Lift.Interval[1]-f.Lift.Interval[0])
	}
	if widths[1] > .6*widths[0] {
		t.Errorf("the intervals have the widths %v", widths)
	}
}

func TestCap(t *testing.T) {
	actions := func(g served.UserGroup) int64 { return g.Actions }
	for want, arms := range map[int64][][]served.UserGroup{
		0: {{{Users: 5}}, nil},
		2: {{{Users: 1000}, {Users: 3, Actions: 2}}, {{Users: 1, Actions: 900}}},
		7: {{{Users: 9949, Actions: 1}, {Users: 50, Actions: 30}}, {{Users: 1, Actions: 7}}},
	} {
		if got := findCap(arms, actions); got != want {
			t.Errorf("%v: the cap is %d, want %d", arms, got, want)
		}
	}
}
