package experiment

import (
	"math"

	"github.com/ringleader-dev/ringleader/dataset/served"
)

// ValueFigure has the values of an arm's actions with a label, such as its revenue.
type ValueFigure struct {
	Sum       float64 `json:"sum"`
	CappedSum float64 `json:"capped_sum"`
	PerUser   float64 `json:"per_user"`
	// Lift compares PerUser with the control, after capping each user. It is nil for the control,
	// and if either arm has too few users with a value, or no positive sum.
	Lift *Lift `json:"lift,omitempty"`
}

// addValues adds the figures of the values to a label, if any of its users has one.
func (l *LabelReport) addValues(arms [][]served.UserGroup) {
	l.ValueCap = findCap(arms, func(g served.UserGroup) float64 { return math.Abs(g.Value) })
	if l.ValueCap == 0 {
		return
	}
	earlierCap := findCap(arms, func(g served.UserGroup) float64 { return math.Abs(g.EarlierValue) })
	convert := func(g served.UserGroup) unit {
		u := unit{n: float64(g.Users), x: clamp(g.Value, l.ValueCap), y: 1, z: clamp(g.EarlierValue, earlierCap)}
		if g.Value > l.ValueCap {
			u.stuck = u.x
		}
		return u
	}
	isComparable := make([]bool, len(arms))
	for i, groups := range arms {
		f := &ValueFigure{}
		var payers int64
		for _, g := range groups {
			f.Sum += float64(g.Users) * g.Value
			f.CappedSum += float64(g.Users) * convert(g).x
			if g.Value != 0 {
				payers += g.Users
			}
		}
		f.PerUser = f.Sum / float64(max(l.Arms[i].Users, 1))
		isComparable[i] = payers >= leastCount && f.CappedSum > 0
		if i > 0 && isComparable[0] && isComparable[i] {
			f.Lift = estimateLift(convert, groups, arms[0])
		}
		l.Arms[i].Value = f
	}
}

func clamp(x, most float64) float64 { return max(-most, min(x, most)) }

// LiftColumn is a column of the table of lifts.
type LiftColumn struct {
	Name  string
	Lifts []*Lift // by arm
}

// ListLifts returns a column for each label's count, and one for its values if it has any.
func (r *Report) ListLifts() (columns []LiftColumn) {
	for _, l := range r.Labels {
		counts, values := LiftColumn{Name: l.Label}, LiftColumn{Name: "value of " + l.Label}
		for _, f := range l.Arms {
			counts.Lifts = append(counts.Lifts, f.Lift)
			if f.Value != nil {
				values.Lifts = append(values.Lifts, f.Value.Lift)
			}
		}
		if columns = append(columns, counts); values.Lifts != nil {
			columns = append(columns, values)
		}
	}
	return columns
}
