package experiment

import (
	_ "embed" // the template of the page
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// String returns the lift in percent, with its interval. l may be nil.
func (l *Lift) String() string {
	if l == nil {
		return ""
	}
	return fmt.Sprintf("%+.1f %% (%+.1f to %+.1f)", 100*l.Estimate, 100*l.Interval[0], 100*l.Interval[1])
}

// Verdict is higher or lower if the whole interval says so, and otherwise unclear. Higher is not
// always better, since a label may count complaints.
func (l *Lift) Verdict() string {
	switch {
	case l.Interval[0] > 0:
		return "higher"
	case l.Interval[1] < 0:
		return "lower"
	}
	return "unclear"
}

// DescribePeriod returns the time of the experiment's pages.
func (r *Report) DescribePeriod() string {
	return fmt.Sprintf("%s to %s UTC", formatTime(r.FromMS), formatTime(r.LastMS))
}

// ListNotes returns a sentence for all that the figures leave out.
func (r *Report) ListNotes() (notes []string) {
	add := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	for _, o := range r.Waived {
		add("The figures may be biased: %s.", o.Reason)
	}
	for _, l := range r.Labels {
		var users, count, capped int64
		for _, f := range l.Arms {
			users += f.Users
			count += f.Count
			capped += f.CappedCount
		}
		if users == 0 {
			add("No window of %s has closed by %s UTC.", l.Window, formatTime(r.EndMS))
		} else if count == 0 {
			add("No user has an action with the label %s. Do the clients post actions of that type?", l.Label)
		} else if capped < count {
			add("The lift of %s counts at most %d actions of each user, so that a few busy users decide nothing. That leaves out %d of %d.",
				l.Label, l.Cap, count-capped, count)
		}
		if slices.ContainsFunc(l.Arms, func(f Figure) bool { return f.Value != nil && f.Value.CappedSum != f.Value.Sum }) {
			add("The lift of the value of %s counts at most %.2f for each user.", l.Label, l.ValueCap)
		}
		if l.Unmatched > 0 {
			add("Of %d posted actions of %s, %d match no page, such as those from search. They count for their users, but in no rate.", l.Posted, l.Label, l.Unmatched)
		}
		if l.UsesEarlierActions {
			add("The lifts of %s are adjusted for what the users did before the experiment.", l.Label)
		}
	}
	for _, p := range r.OtherPeriods {
		settings := "the shares " + p.Shares
		if p.Policies != r.Policies {
			settings += " and other policies (" + p.Policies + ")"
		}
		add("The period with %s, from %s to %s UTC, is left out.", settings, formatTime(p.FromMS), formatTime(p.LastMS))
	}
	if r.InterruptedPages > 0 {
		add("Pages with the same shares, but before or after a change of them, are left out: %d.", r.InterruptedPages)
	}
	if r.UnassignedPages > 0 {
		add("Pages without a user or with a named arm are left out: %d.", r.UnassignedPages)
	}
	if r.RepeatedPages > 0 {
		add("Answers to a repeated request are left out: %d.", r.RepeatedPages)
	}
	if r.LostRows > 0 {
		add("Rows that the servers could not write: %d.", r.LostRows)
	}
	return notes
}

// Print writes the report as tables for a terminal. The last one has the form of the paper's
// table 2.
func (r *Report) Print(w io.Writer) error {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "experiment %s, %s\n", r.Experiment, r.DescribePeriod())
	for _, l := range r.Labels {
		fmt.Fprintf(t, "\n%s\tusers\tcount\tper user\trate per impression\tlift of the rate\n", printable.Escape(l.Window))
		for _, f := range l.Arms {
			fmt.Fprintf(t, "%s\t%d\t%d\t%.4g\t%.4g\t%s\n", f.Arm, f.Users, f.Count, f.PerUser, f.Rate, f.RateLift)
		}
		if l.ValueCap > 0 {
			fmt.Fprintf(t, "\nvalue of %s\tsum\tper user\n", printable.Escape(l.Label))
			for _, f := range l.Arms {
				fmt.Fprintf(t, "%s\t%.2f\t%.4f\n", f.Arm, f.Value.Sum, f.Value.PerUser)
			}
		}
	}
	fmt.Fprintf(t, "\nLift of the count per user over %s, with its 95 %% interval\n\tshare\tusers", r.Arms[0].Name)
	columns := r.ListLifts()
	for _, column := range columns {
		fmt.Fprintf(t, "\t%s", printable.Escape(column.Name))
	}
	for i, arm := range r.Arms {
		fmt.Fprintf(t, "\n%s\t%.4g %%\t%d", arm.Name, arm.Share, arm.Users)
		for _, column := range columns {
			fmt.Fprintf(t, "\t%s", describeLift(i, column.Lifts[i]))
		}
	}
	_ = t.Flush() // a strings.Builder returns no errors
	b.WriteString("\n")
	for i, note := range r.ListNotes() {
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintln(&b, printable.Escape(note))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func describeLift(arm int, l *Lift) string {
	if arm == 0 {
		return "control"
	} else if l == nil {
		return "too few"
	}
	return l.String()
}

//go:embed report.html
var pageHTML string

// HTML writes the report as one page without scripts and external resources.
func (r *Report) HTML(w io.Writer) error {
	widest := 0.01
	for _, column := range r.ListLifts() {
		for _, lift := range column.Lifts {
			if lift != nil {
				widest = max(widest, math.Abs(lift.Interval[0]), math.Abs(lift.Interval[1]))
			}
		}
	}
	t, err := template.New("report").Funcs(template.FuncMap{
		"describeLift": describeLift,
		// place is the x of a lift in the picture of its interval, whose middle is 0.
		"place": func(lift float64) string { return fmt.Sprintf("%.1f", 100+94*lift/widest) },
	}).Parse(pageHTML)
	if err != nil {
		return err
	}
	return t.Execute(w, r)
}
