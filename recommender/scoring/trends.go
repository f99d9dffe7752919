package scoring

import (
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
)

const (
	hourMS    = 60 * 60 * 1000
	weekHours = 7 * 24
)

// ShortTrendHours returns the values of Terms.TrendHours other than 0, the longest first.
func ShortTrendHours() []int { return []int{24, 6, 1} }

// FindPresent returns the time at which windows and decays end, for a data set as of atMS. That is
// atMS, or the end of the log's traffic if only stray timestamps follow it.
func FindPresent(d *dataset.Dataset, atMS int64) int64 {
	if m, span := d.Meta(), d.Whole().TrafficSpan(); span.After > 0 && !m.HasLeaveOneOut() {
		return min(atMS, span.LastMS)
	}
	return atMS
}

// countTrends returns log(1 + p) of each item at a time, by the hours that p counts.
func countTrends(d *dataset.Dataset, atMS int64, hours ...int) map[int][]float64 {
	m := d.Meta()
	byHours := map[int][]float64{}
	for _, h := range hours {
		byHours[h] = make([]float64, m.Items)
	}
	for u := range d.Users() {
		if d.Heldout(u) {
			continue
		}
		q := d.User(u)
		for _, h := range hours {
			counts := byHours[h]
			for _, item := range positivesOf(&q, m.Positive, q.Past(atMS-int64(h)*hourMS+1), atMS) {
				counts[item]++
			}
		}
	}
	for _, counts := range byHours {
		for i, n := range counts {
			counts[i] = math.Log1p(n)
		}
	}
	return byHours
}

// For returns the catalogue that some weights were chosen for, and nil without weights.
func (c *Catalogue) For(t *Terms) *Catalogue {
	if t == nil || c == nil {
		return nil
	}
	fitting := *c
	switch {
	case c.byHours[t.TrendHours] != nil:
		fitting.Trends, fitting.hours = c.byHours[t.TrendHours], t.TrendHours
	case t.Sampled && c.sampleTrends != nil:
		fitting.Trends, fitting.TrendUsers = c.sampleTrends, 0
	default:
		return c
	}
	return &fitting
}

// trendsFor is Trends in the window that some terms name, also if the caller has not called For.
func (p *Prediction) trendsFor(t *Terms) []float64 {
	if t.TrendHours == 0 || t.TrendHours == p.catalogue.hours {
		return p.Trends()
	}
	other := Prediction{catalogue: p.catalogue.For(t), items: p.items}
	if p.items.all > 0 {
		return other.catalogue.Trends
	}
	return other.Trends()
}
