package api

import "github.com/ringleader-dev/ringleader/checkpoints/curves"

// Curve is a quantity of a job over its steps.
type Curve struct {
	Name   string    `json:"name"` // loss, users_per_s, recall@10, ...
	Steps  []int64   `json:"steps"`
	Values []float64 `json:"values"`
}

// Thin returns at most n points of a longer curve, see curves.Outline.
func (c Curve) Thin(n int) Curve {
	if len(c.Steps) <= n {
		return c
	}
	thin := Curve{Name: c.Name}
	for _, i := range curves.Outline(c.Values, n) {
		thin.Steps, thin.Values = append(thin.Steps, c.Steps[i]), append(thin.Values, c.Values[i])
	}
	return thin
}
