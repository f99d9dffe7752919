package replay

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

// Report has the replays of some logs.
type Report struct {
	Logs []*Log `json:"logs"`
}

// Log is the replay of one log. Its figures are means of Recall@10 over the seeds, and over the
// users of all days: a user counts once on each day with a target.
type Log struct {
	Name     string    `json:"name"`
	Steps    int64     `json:"steps"` // of a training from nothing
	Seeds    int       `json:"seeds"`
	Baseline string    `json:"baseline"` // the best one in the week before the first day
	Pooled   []Figures `json:"pooled"`
	Days     []Day     `json:"days"` // without those that have no action
}

// Day is one shown day.
type Day struct {
	Number  int       `json:"number"` // from 1
	Date    string    `json:"date"`
	Figures []Figures `json:"figures"`

	rows map[row][]evaluation.DayRecalls // by seed
}

// row names a ranking.
type row struct {
	Name  string `json:"name"`            // of an arm or the baseline
	Score string `json:"score,omitempty"` // empty for the baseline
}

const (
	wholeScore  = "whole"
	towersAlone = "towers"
)

// Figures are the recalls of a ranking; see evaluation.DayRecalls.
type Figures struct {
	row
	All     Mean `json:"all"`
	NewOnly Mean `json:"new_only"`
	Young   Mean `json:"young"`
	// how far All is ahead of the same score of the weekly model, and of the baseline; only if
	// pooled
	MinusWeekly   *evaluation.Difference `json:"minus_weekly,omitempty"`
	MinusBaseline *evaluation.Difference `json:"minus_baseline,omitempty"`
}

// Mean is a mean of Recall@10 over users.
type Mean struct {
	RecallAt10 float64 `json:"recall_at_10"`
	Users      int     `json:"users"`
}

func meanOf(recalls []float64) Mean { return Mean{stats.Round(stats.Mean(recalls)), len(recalls)} }

func (d *Day) add(r row, recalls evaluation.DayRecalls) { d.rows[r] = append(d.rows[r], recalls) }

// averageSeeds returns the mean recall of each user over the seeds.
func averageSeeds(seeds []evaluation.DayRecalls) evaluation.DayRecalls {
	average := func(of func(*evaluation.DayRecalls) []float64) []float64 {
		mean := make([]float64, len(of(&seeds[0])))
		for i := range seeds {
			for u, recall := range of(&seeds[i]) {
				mean[u] += recall / float64(len(seeds))
			}
		}
		return mean
	}
	return evaluation.DayRecalls{
		All:     average(func(r *evaluation.DayRecalls) []float64 { return r.All }),
		NewOnly: average(func(r *evaluation.DayRecalls) []float64 { return r.NewOnly }),
		Young:   average(func(r *evaluation.DayRecalls) []float64 { return r.Young }),
	}
}

func figuresOf(r row, recalls *evaluation.DayRecalls) Figures {
	return Figures{row: r, All: meanOf(recalls.All), NewOnly: meanOf(recalls.NewOnly), Young: meanOf(recalls.Young)}
}

// compareRows orders the whole scores first, then the towers, then the baseline.
func compareRows(a, b row) int {
	return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Name, b.Name))
}

// summarize computes the figures of the days, and pools them.
func (l *Log) summarize(seeds int) {
	l.Seeds = seeds
	pooled := map[row]*evaluation.DayRecalls{}
	for i := range l.Days {
		d := &l.Days[i]
		for _, r := range slices.SortedFunc(maps.Keys(d.rows), compareRows) {
			recalls := averageSeeds(d.rows[r])
			d.Figures = append(d.Figures, figuresOf(r, &recalls))
			pooled[r] = cmp.Or(pooled[r], &evaluation.DayRecalls{})
			pooled[r].Append(recalls)
		}
	}
	for _, r := range slices.SortedFunc(maps.Keys(pooled), compareRows) {
		f := figuresOf(r, pooled[r])
		if r.Score != "" {
			f.MinusBaseline = subtract(pooled[r].All, pooled[row{Name: l.Baseline}].All)
		}
		if r.Score != "" && r.Name != weekly {
			f.MinusWeekly = subtract(pooled[r].All, pooled[row{weekly, r.Score}].All)
		}
		l.Pooled = append(l.Pooled, f)
	}
}

// subtract returns the mean difference of the users' recalls, with its 95 % bootstrap interval. It
// returns nil unless both are of the same users.
func subtract(a, b []float64) *evaluation.Difference {
	if len(a) == 0 || len(a) != len(b) {
		return nil
	}
	d := make([]float64, len(a))
	for u := range d {
		d[u] = a[u] - b[u]
	}
	interval := stats.BootstrapInterval(0, 1000, func(draw stats.Draw) (sum float64) {
		for i := range d {
			sum += d[draw(i, len(d))]
		}
		return sum / float64(len(d))
	})
	return &evaluation.Difference{
		RecallAt10: stats.Round(stats.Mean(d)), Interval: [2]float64{stats.Round(interval[0]), stats.Round(interval[1])},
	}
}

// Print writes a table for each log.
func (r *Report) Print(to io.Writer) error {
	var b strings.Builder
	for _, l := range r.Logs {
		if len(l.Days) == 0 {
			fmt.Fprintf(&b, "%s: no action on the shown days\n\n", printable.Escape(l.Name))
			continue
		}
		fmt.Fprintf(&b, "%s, %s to %s: Recall@10 of the next day; %d days of users, %d seeds, %d steps from nothing\n\n",
			printable.Escape(l.Name), l.Days[0].Date, l.Days[len(l.Days)-1].Date, l.Pooled[0].All.Users, l.Seeds, l.Steps)
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "\tscore\tall\tnew to the user\tyoung items\tall, minus weekly (95 %)\tminus baseline")
		for _, f := range l.Pooled {
			fmt.Fprintf(w, "%s\t%s\t%.4f\t%.4f\t%.4f\t%s\t%s\n", f.Name, cmp.Or(f.Score, "baseline"), f.All.RecallAt10,
				f.NewOnly.RecallAt10, f.Young.RecallAt10, formatDifference(f.MinusWeekly), formatDifference(f.MinusBaseline))
		}
		_ = w.Flush() // a strings.Builder returns no errors
		b.WriteString("\n")
	}
	_, err := io.WriteString(to, b.String())
	return err
}

func formatDifference(d *evaluation.Difference) string {
	if d == nil {
		return "-"
	}
	return fmt.Sprintf("%+.4f (%+.4f to %+.4f)", d.RecallAt10, d.Interval[0], d.Interval[1])
}
