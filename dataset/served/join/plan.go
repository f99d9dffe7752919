package join

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Span is the time from FromMS to before EndMS.
type Span struct{ FromMS, EndMS int64 }

// Spans are the times of the pages whose labels may have changed. A single start would not do: one
// row with a wrong date would then make a night read all days since.
type Spans []Span

// AddDay adds the pages that the rows of a day may concern, given the longest window.
func (s *Spans) AddDay(startMS, longestMS int64) {
	*s = append(*s, Span{startMS - longestMS, startMS + dayMS + longestMS})
}

// Clip returns the parts within a span, in order and without overlaps.
func (s Spans) Clip(within Span) (clipped Spans) {
	for _, next := range slices.SortedFunc(slices.Values(s), func(a, b Span) int { return cmp.Compare(a.FromMS, b.FromMS) }) {
		next = Span{max(next.FromMS, within.FromMS), min(next.EndMS, within.EndMS)}
		if next.FromMS >= next.EndMS {
			continue
		}
		if last := len(clipped) - 1; last >= 0 && next.FromMS <= clipped[last].EndMS {
			clipped[last].EndMS = max(clipped[last].EndMS, next.EndMS)
		} else {
			clipped = append(clipped, next)
		}
	}
	return clipped
}

// Touch tells whether any of the spans has a time in common with another one.
func (s Spans) Touch(other Span) bool {
	return slices.ContainsFunc(s, func(own Span) bool { return own.FromMS < other.EndMS && other.FromMS < own.EndMS })
}

// ContainSQL is true if a time lies in one of the spans.
func (s Spans) ContainSQL(time string) string {
	conditions := []string{"false"}
	for _, span := range s {
		conditions = append(conditions, fmt.Sprintf("%s BETWEEN %d AND %d", time, span.FromMS, span.EndMS-1))
	}
	return "(" + strings.Join(conditions, " OR ") + ")"
}

// Span returns the date's 24 hours.
func (d *Date) Span() Span { return Span{d.StartMS, d.StartMS + dayMS} }

// HashNames returns a number that changes if a server writes a file late. It is that of a data
// set's record, which earlier versions have written too.
func (d *Date) HashNames() string {
	var names []string
	for _, f := range d.Files {
		names = append(names, f.Name)
	}
	return fmt.Sprintf("%016x", xxhash.Sum64String(strings.Join(names, "\n"))|1)
}

// FindContext returns the times of all rows that the labels of the pages in some spans depend on.
// An action of these pages may belong to an earlier or a later one, and so may a request's id.
func (l *Listing) FindContext(pages Spans, longestMS, endMS int64) Spans {
	var context Spans
	for _, date := range l.Dates {
		if !date.HasPages {
			continue
		}
		for _, part := range pages.Clip(date.Span()) {
			context = append(context, Span{part.FromMS - max(longestMS, dayMS), part.EndMS + longestMS + dayMS})
		}
	}
	if context == nil {
		return nil
	}
	return context.Clip(Span{context[0].FromMS, endMS})
}

// SelectDates returns the dates that some spans touch.
func (l *Listing) SelectDates(spans Spans) []Date {
	return slices.DeleteFunc(slices.Clone(l.Dates), func(d Date) bool { return !spans.Touch(d.Span()) })
}
