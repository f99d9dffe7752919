// Package paired says whether a new model is better or worse than an old one, from their figures
// for the same users.
package paired

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// Metric names the figure by which two models are compared.
type Metric string

// Rankers are compared by their log loss, summed over the labels, and retrieval models by
// Recall@10.
const (
	LogLoss Metric = "log_loss"
	Recall  Metric = "recall_at_10"
)

// Verdict says how the new model compares with the old one.
type Verdict string

// A model is better or worse only if the whole interval says so.
const (
	Better  Verdict = "better"
	Worse   Verdict = "worse"
	Unclear Verdict = "unclear"
)

// User has the sums of a figure over one user's rows, and the number of these rows.
type User struct{ New, Old, Weight float64 }

// Comparison is the result of Compare.
type Comparison struct {
	Metric   Metric     `json:"metric"`
	Users    int        `json:"users"`
	New      float64    `json:"new"`
	Old      float64    `json:"old"`
	Interval [2]float64 `json:"difference_95"` // of New - Old
	Verdict  Verdict    `json:"verdict"`
}

const resamples = 2000

// Compare returns the means of both models, and a bootstrap interval of their difference. Each
// draw has the same users for both, so what makes a user easy or hard cancels out.
func Compare(metric Metric, users []User) *Comparison {
	c := &Comparison{Metric: metric, Users: len(users), Verdict: Unclear}
	if len(users) == 0 {
		return c
	}
	c.New, c.Old = average(users, func(i int) int { return i })
	c.Interval = stats.BootstrapInterval(0, resamples, func(draw stats.Draw) float64 {
		now, before := average(users, func(i int) int { return draw(i, len(users)) })
		return now - before
	})
	isHigher, isLower := c.Interval[0] > 0, c.Interval[1] < 0
	if metric == LogLoss {
		isHigher, isLower = isLower, isHigher
	}
	if isHigher {
		c.Verdict = Better
	} else if isLower {
		c.Verdict = Worse
	}
	return c
}

func average(users []User, choose func(i int) int) (now, before float64) {
	var sum User
	for i := range users {
		u := &users[choose(i)]
		sum.New += u.New
		sum.Old += u.Old
		sum.Weight += u.Weight
	}
	return sum.New / sum.Weight, sum.Old / sum.Weight
}

// String returns the verdict as a sentence.
func (c *Comparison) String() string {
	return fmt.Sprintf("The model is %s the old one: %s.", c.DescribeVerdict(), c.DescribeFigures())
}

// DescribeVerdict returns the words between the new model and the old one.
func (c *Comparison) DescribeVerdict() string {
	return map[Verdict]string{Better: "clearly better than", Worse: "clearly worse than", Unclear: "not clearly different from"}[c.Verdict]
}

// DescribeFigures returns both figures and their difference.
func (c *Comparison) DescribeFigures() string {
	metric := map[Metric]string{LogLoss: "log loss", Recall: "Recall@10"}[c.Metric]
	return fmt.Sprintf("%s %.4f against %.4f, a difference of %+.4f (%+.4f to %+.4f) on %d users",
		metric, c.New, c.Old, c.New-c.Old, c.Interval[0], c.Interval[1], c.Users)
}
