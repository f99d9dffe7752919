package dataset

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Stats has counts over a whole data set, for people.
type Stats struct {
	Heldout     int     // users that never train
	Evaluable   int     // held-out users for which Meta.CanEvaluate is true
	Targets     int64   // their positives in the evaluation window
	BeforeCut   int64   // actions of all users up to the cut
	PosAfterCut int64   // positives of all users after the cut
	Tied        int64   // actions at the same time as another action of the user
	ByType      []int64 // actions by type
	Lengths     []int   // by user, ascending
}

// Stats counts in one pass over the data. All users must be loaded.
func (d *Dataset) Stats() Stats {
	s := Stats{ByType: make([]int64, len(d.meta.Types)), Lengths: make([]int, 0, d.meta.Users)}
	for u := range d.meta.Users {
		q := d.Actions(u)
		n, end := d.meta.EvalRange(&q)
		for i, a := range q.Action {
			s.ByType[a]++
			if i >= n && d.meta.Positive[a] {
				s.PosAfterCut++
			}
			if i > 0 && q.TimeMS[i] == q.TimeMS[i-1] || i+1 < len(q.TimeMS) && q.TimeMS[i] == q.TimeMS[i+1] {
				s.Tied++
			}
		}
		s.BeforeCut += int64(n)
		s.Lengths = append(s.Lengths, len(q.Item))
		if d.Heldout(u) {
			s.Heldout++
			if d.meta.CanEvaluate(&q) {
				s.Evaluable++
				s.Targets += d.meta.countPositives(&q, n, end)
			}
		}
	}
	slices.Sort(s.Lengths)
	return s
}

// Describe returns a page of text about the data set. All users must be loaded.
func (d *Dataset) Describe() string {
	m, s := &d.meta, d.Stats()
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-12s %s\n", name, printable.Escape(fmt.Sprintf(format, args...)))
	}
	line("name", "%s", m.Name)
	line("digest", "%s", m.Digest)
	line("source", "%s", strings.Join(m.Source, ", "))
	if m.HasLeaveOneOut() {
		line("users", "%d: all train, without their last two positives", m.Users)
	} else {
		line("users", "%d: %d for training, %d held out (%g), of which %d can be evaluated", m.Users, m.Users-s.Heldout, s.Heldout, m.Holdout, s.Evaluable)
	}
	line("items", "%d, vectors of %d: %s", m.Items, m.VectorDim, m.Vectors)
	if m.Origin != "" {
		line("origin", "%s: %d items were added since this import", m.Origin, m.Items-m.Fitted)
	}
	if g := m.Growth; g != nil && g.LateActions > 0 {
		line("late", "%d more actions are on items outside the catalogue", g.LateActions)
	}
	line("actions", "%d, %s", m.Actions, s.describeTypes(m))
	line("time", "%s to %s", FormatTime(m.FirstMS), FormatTime(m.LastMS))
	if !m.HasLeaveOneOut() {
		line("cut", "%s: %d actions up to it, %d positives after", FormatTime(m.CutMS), s.BeforeCut, s.PosAfterCut)
		line("evaluation", "%g days, to %s: %d targets of held-out users", m.EvalDays, FormatTime(m.EvalEndMS()), s.Targets)
	}
	line("length", "p10 %d, median %d, p90 %d, p99 %d, longest %d", s.lengthQuantile(.1), s.lengthQuantile(.5), s.lengthQuantile(.9), s.lengthQuantile(.99), s.lengthQuantile(1))
	line("ties", "%.1f %% of the actions have the same time as another action of the user", 100*float64(s.Tied)/float64(m.Actions))
	line("columns", "surface: %s; duration: %s", listNames(m.Surfaces), yesNo(m.Durations))
	if r := m.Ranking; r != nil {
		line("requests", "%d with %d impressions: %d for training from %s, the others up to %s; evaluation to %s",
			r.Requests, r.Impressions, r.TrainRequests, FormatTime(m.WindowStartMS()), FormatTime(r.CutMS), FormatTime(r.UntilMS))
		if t := r.Tables; t != nil {
			line("ranker", "also knows %d visitors and %d items outside the catalogue; %d more impressions only feed its counters",
				t.Visitors, t.Items-m.Items, t.Outside.Impressions)
		}
		if e := r.Features; e != nil {
			var numbers, categories []string
			for _, f := range e.Numbers {
				numbers = append(numbers, f.Name)
			}
			for _, f := range e.Categories {
				categories = append(categories, fmt.Sprintf("%s (%d rows)", f.Name, len(f.Values)+1))
			}
			line("numbers", "%s", listNames(numbers))
			line("categories", "%s", listNames(categories))
		}
		if a := r.Archive; a != nil {
			if a.Position != "" {
				line("position", "%s", a.Position)
			}
			line("days", "%d with impressions; the counters end at %s", len(a.Days), FormatTime(a.CountedUntilMS))
		}
		line("labels", "%s", strings.Join(r.Labels, ", "))
		line("counters", "%s", strings.Join(r.Counters, ", "))
		var users []string
		for _, v := range r.Users {
			users = append(users, fmt.Sprintf("%s of %d", v.Name, v.Dim))
		}
		line("user vectors", "%s", listNames(users))
	}
	for _, decision := range m.Import {
		line("import", "%s", decision)
	}
	return b.String()
}

func (s *Stats) describeTypes(m *Meta) string {
	var parts []string
	for i, name := range m.Types {
		mark := ""
		if m.Positive[i] {
			mark = " (positive)"
		}
		parts = append(parts, fmt.Sprintf("%s%s %.1f %%", name, mark, 100*float64(s.ByType[i])/float64(m.Actions)))
	}
	return strings.Join(parts, ", ")
}

// lengthQuantile returns a quantile of the lengths, by the nearest rank.
func (s *Stats) lengthQuantile(p float64) int { return s.Lengths[int(p*float64(len(s.Lengths)-1)+.5)] }

// FormatTime writes unix milliseconds for people, in UTC.
func FormatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05") }

// listNames returns names for people.
func listNames(names []string) string { return cmp.Or(strings.Join(names, ", "), "none") }

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "none"
}
