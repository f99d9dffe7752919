package ranking

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/stats"
)

// listLength is the number of items that a user sees of a long list.
const listLength = 10

// ListFigure describes the items that a ranker puts first in long lists. Figures are means over the
// seeds, over the requests of a user, and then over users.
type ListFigure struct {
	Name      string  `json:"name"`
	Interests float64 `json:"interests"` // different interests among the first 10 items
	// Newest is the share of the first 10 items that have the interest of the user's newest action
	// that the ranker knows.
	Newest float64 `json:"newest"`

	// Relative changes against the base; 0 for the base itself.
	InterestsInterval [2]float64 `json:"interests_change_95"`
	NewestInterval    [2]float64 `json:"newest_change_95"`
}

// AddLists adds a description of the lists that rankers make to a report. It sorts the items of
// each request by the scores of the first label. The first ranker is the base.
func (p *Impressions) AddLists(ctx context.Context, r *Report, rankers ...Ranker) error {
	d := p.log.Data()
	interest, _, err := d.Interests(ctx)
	if err != nil {
		return err
	}
	var baseInterests, baseNewest []float64
	for i, ranker := range rankers {
		var interests, newest []float64
		for _, s := range ranker.Seeds {
			a, b := p.describeLists(d, interest, s.of(0, len(p.Meta.Labels)))
			interests, newest = addTo(interests, a, 1/float64(len(ranker.Seeds))), addTo(newest, b, 1/float64(len(ranker.Seeds)))
		}
		f := ListFigure{Name: ranker.Name, Interests: stats.Mean(interests), Newest: stats.Mean(newest)}
		if i == 0 {
			baseInterests, baseNewest = interests, newest
		} else {
			_, f.InterestsInterval = compareHits(interests, baseInterests)
			_, f.NewestInterval = compareHits(newest, baseNewest)
		}
		r.Lists = append(r.Lists, f)
	}
	return nil
}

// describeLists returns the figures of ListFigure for each user. Requests without a known action
// do not count.
func (p *Impressions) describeLists(d *dataset.Dataset, interest []int32, scores []float32) (interests, newest []float64) {
	last, lists, next := int32(-1), 0.0, 0
	for _, r := range p.requests {
		items := r.AppendItems(nil)
		own := scores[next:][:len(items)]
		next += len(items)
		user := r.User
		past := d.Actions(int(user))
		known := past.Past(r.TimeMS() - p.Delay.Milliseconds())
		if known == 0 || len(items) < listLength {
			continue
		}
		if user != last {
			last, lists = user, 0
			interests, newest = append(interests, 0), append(newest, 0)
		}
		lists++
		different, same := countInterests(items, own, interest, interest[past.Item[known-1]])
		at := len(interests) - 1
		interests[at] += (float64(different) - interests[at]) / lists
		newest[at] += (float64(same)/listLength - newest[at]) / lists
	}
	return interests, newest
}

// countInterests counts the different interests of the items with the highest scores, and the items
// among them that have a given interest.
func countInterests(items []int32, scores []float32, interest []int32, given int32) (different, same int) {
	order := make([]int, len(items))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(scores[b], scores[a]) })
	seen := map[int32]bool{}
	for _, i := range order[:listLength] {
		x := interest[items[i]]
		if seen[x] = true; x == given {
			same++
		}
	}
	return len(seen), same
}

// writeLists writes the description of the lists, if there is one.
func (r *Report) writeLists(w io.Writer) {
	if len(r.Lists) == 0 {
		return
	}
	fmt.Fprintf(w, "\nthe first %d items of a list\n", listLength)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "\tinterests\tchange, 95 %%\twith the interest of the newest known action\tchange, 95 %%\n")
	for i, f := range r.Lists {
		interests, newest := "", ""
		if i > 0 {
			interests = formatChange(f.Interests/r.Lists[0].Interests-1, f.InterestsInterval)
			newest = formatChange(f.Newest/r.Lists[0].Newest-1, f.NewestInterval)
		}
		fmt.Fprintf(t, "%s\t%.2f\t%s\t%.1f %%\t%s\n", f.Name, f.Interests, interests, 100*f.Newest, newest)
	}
	_ = t.Flush() // the writer is a strings.Builder
}

// formatChange writes a relative change with its interval.
func formatChange(change float64, interval [2]float64) string {
	return fmt.Sprintf("%+.1f %% (%+.1f to %+.1f)", 100*change, 100*interval[0], 100*interval[1])
}
