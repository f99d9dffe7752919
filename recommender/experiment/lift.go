package experiment

import (
	"maps"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/served"
)

// Lift is a relative change, in which .01 is 1 %.
type Lift struct {
	Estimate float64    `json:"estimate"`
	Interval [2]float64 `json:"interval_95"`
}

// findCap returns the most of a figure that one user counts for. Without a cap, an arm that happens
// to have a crawler wins, and one that has none looks surer than it is.
//
// Of the n users of all arms whose figure is not 0, the busiest sqrt(n)/2 are capped. A cap hides
// what these users gain, so it must matter less as more users make the intervals narrower.
func findCap[T int64 | float64](arms [][]served.UserGroup, figure func(served.UserGroup) T) T {
	users, all := map[T]int64{}, int64(0)
	for _, arm := range arms {
		for _, g := range arm {
			if x := figure(g); x > 0 {
				users[x] += g.Users
				all += g.Users
			}
		}
	}
	rank := max(0, all-1-int64(math.Ceil(math.Sqrt(float64(all))/2)))
	for _, x := range slices.Sorted(maps.Keys(users)) {
		if rank -= users[x]; rank < 0 {
			return x
		}
	}
	return 0
}

// caps are the most that one user counts for.
type caps struct{ actions, earlier, impressions int64 }

func findCaps(arms [][]served.UserGroup) caps {
	return caps{
		findCap(arms, func(g served.UserGroup) int64 { return g.Actions }),
		findCap(arms, func(g served.UserGroup) int64 { return g.EarlierActions }),
		findCap(arms, func(g served.UserGroup) int64 { return g.Impressions }),
	}
}

// unit stands for n users. An arm's figure is the sum of x over the sum of y.
type unit struct {
	n, x, y float64
	z       float64 // the experiment cannot have changed it
	stuck   float64 // x, if the cap hides its changes
}

func (c caps) perUser(g served.UserGroup) unit {
	u := unit{n: float64(g.Users), x: float64(min(g.Actions, c.actions)), y: 1, z: float64(min(g.EarlierActions, c.earlier))}
	if g.Actions > c.actions {
		u.stuck = u.x
	}
	return u
}

// perImpression keeps the rate of a user who has too many impressions.
func (c caps) perImpression(g served.UserGroup) unit {
	y := float64(min(g.Impressions, c.impressions))
	return unit{n: float64(g.Users), x: float64(g.Labelled) * y / float64(g.Impressions), y: y, z: c.perUser(g).z}
}

// sample has the means of some users, and the sums of squares and products of two deviations: that
// of z, and the user's influence r on the logarithm of the figure (the delta method).
type sample struct {
	unit
	rr, rz, zz float64
}

func summarize(convert func(served.UserGroup) unit, groups []served.UserGroup) (s sample) {
	for _, g := range groups {
		u := convert(g)
		s.unit = unit{s.n + u.n, s.x + u.n*u.x, s.y + u.n*u.y, s.z + u.n*u.z, s.stuck + u.n*u.stuck}
	}
	s.x, s.y, s.z, s.stuck = s.x/s.n, s.y/s.n, s.z/s.n, s.stuck/s.n
	for _, g := range groups {
		u := convert(g)
		r, z := u.x/s.x-u.y/s.y, u.z-s.z
		s.rr, s.rz, s.zz = s.rr+u.n*r*r, s.rz+u.n*r*z, s.zz+u.n*z*z
	}
	return s
}

// varianceBeside returns the variance of r - slope*z.
func (s sample) varianceBeside(slope float64) float64 {
	return max(0, s.rr-2*slope*s.rz+slope*slope*s.zz) / (s.n - 1)
}

// leastCount is the number of labels, and of users, below which an interval would be unreliable.
const leastCount = 10

// compareArms returns the lift of an arm over the control, or nil if either has too few labels.
//
// A regression on z removes what the arms' users have differed by before the experiment (CUPED:
// Deng et al., WSDM 2013). A small arm often lacks the rare busy users, so that both its figure and
// its own variance are too low. The variance is therefore at least that of two draws from all
// users.
func compareArms(convert func(served.UserGroup) unit, ofArm, ofControl []served.UserGroup) *Lift {
	a, c := summarize(convert, ofArm), summarize(convert, ofControl)
	if min(a.n, c.n) < leastCount || math.Round(min(a.n*a.x, c.n*c.x)) < leastCount {
		return nil
	}
	return estimateLift(convert, ofArm, ofControl)
}

// estimateLift is compareArms for arms whose figures are positive.
func estimateLift(convert func(served.UserGroup) unit, ofArm, ofControl []served.UserGroup) *Lift {
	a, c := summarize(convert, ofArm), summarize(convert, ofControl)
	slope := 0.0
	if zz := a.zz + c.zz; zz > 0 {
		slope = (a.rz + c.rz) / zz
	}
	own := a.varianceBeside(slope)/a.n + c.varianceBeside(slope)/c.n
	both := summarize(convert, slices.Concat(ofArm, ofControl))
	const z95 = 1.959964
	change := math.Log(a.x/a.y/(c.x/c.y)) - slope*(a.z-c.z)
	spread := z95 * math.Sqrt(max(own, both.varianceBeside(slope)*(1/a.n+1/c.n)))
	// If the capped users have changed like the others, the whole change is larger by this factor.
	hidden := both.x / max(both.x-both.stuck, both.x/2)
	low, high := change-spread, change+spread
	return &Lift{math.Expm1(change), [2]float64{math.Expm1(min(low, hidden*low)), math.Expm1(max(high, hidden*high))}}
}
