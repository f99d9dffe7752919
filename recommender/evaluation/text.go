package evaluation

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

// Print writes the report as tables for a terminal.
func (r *Report) Print(w io.Writer) error {
	// The text is built in memory first, so that writing fails at one place only.
	var b strings.Builder
	targets := fmt.Sprintf("%d targets in the %g days after %s", r.Positives, r.EvalDays, r.Cut)
	if r.Targets == LastItem || r.Targets == SecondLastItem {
		targets = "the " + r.Targets.describeTarget() + " of each"
	}
	fmt.Fprintf(&b, "Recall@10 on %s: %d users, %s, %d items\n\n", r.Data, r.Users, targets, r.Items)
	r.writeTables(&b)
	if len(r.Notes) > 0 {
		fmt.Fprintf(&b, "\nnote: %s\n", strings.Join(r.Notes, "\nnote: "))
	}
	fmt.Fprintf(&b, "\n%s\n", wrapText(r.Protocol, 100))
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write evaluation: %w", err)
	}
	return nil
}

// writeTables writes the recalls, the other figures with the model's leads, and the staleness. An
// empty line ends the columns of a table.
func (r *Report) writeTables(b *strings.Builder) {
	w, rows := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0), r.tableRows()
	fmt.Fprintf(w, "\tall\t95 %%\tcoverage\tnew only\t95 %%\tcoverage\n")
	for _, x := range rows {
		fmt.Fprintf(w, "%s\t%s\t%.4f\t%s\t%.4f\n",
			x.Name, recallCells(x.All.Recall), x.All.Coverage, recallCells(x.New.Recall), x.New.Coverage)
	}
	if r.NewOnly.Users != r.Users {
		fmt.Fprintf(w, "\n%d of the users have new targets (%d).\n", r.NewOnly.Users, r.NewOnly.Positives)
	}
	fmt.Fprintf(w, "\nnew only\tHR@10\tNDCG@10\tlead of the model, 95 %%: all\tnew only\tHR@10, 95 %%\tNDCG@10, 95 %%\n")
	for _, x := range rows {
		fmt.Fprintf(w, "%s\t%.4f\t%.4f\t%s\t%s\t%s\t%s\n",
			x.Name, x.New.HitRateAt10, x.New.NDCGAt10, formatLead(x.AllLead), formatLead(x.NewLead),
			formatInterval(x.New.HitRateInterval), formatInterval(x.New.NDCGInterval))
	}
	if len(r.Staleness) > 0 {
		fmt.Fprintf(w, "\nembedded\tall\t95 %%\tlead over once\tnew only\t95 %%\tlead over once\n")
	}
	for _, x := range r.stalenessRows() {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n",
			x.Name, recallCells(x.All.Recall), formatLead(x.AllLead), recallCells(x.New.Recall), formatLead(x.NewLead))
	}
	r.writeTableAtK(w)
	_ = w.Flush() // a strings.Builder returns no errors
}

func recallCells(r Recall) string {
	return formatFigure(r.RecallAt10) + "\t" + formatInterval(r.Interval)
}

// formatLead returns the interval of a lead. The model itself has none.
func formatLead(d *Difference) string {
	if d == nil {
		return "-"
	}
	return formatSignedInterval(d.Interval)
}

func formatSignedInterval(x [2]float64) string { return fmt.Sprintf("%+.4f to %+.4f", x[0], x[1]) }

// baselineOrder returns the names in the order of the table: the known baselines from simple to
// complex, then unknown ones by name.
func baselineOrder(b map[string]Result) []string {
	place := func(name string) int {
		if i := slices.Index(baselineNames, name); i >= 0 {
			return i
		}
		return len(baselineNames)
	}
	return slices.SortedFunc(maps.Keys(b), func(x, y string) int {
		return cmp.Or(place(x)-place(y), cmp.Compare(x, y))
	})
}

func wrapText(text string, width int) string {
	var b strings.Builder
	line := 0
	for _, word := range strings.Fields(text) {
		if line > 0 && line+1+len(word) > width {
			b.WriteByte('\n')
			line = 0
		} else if line > 0 {
			b.WriteByte(' ')
			line++
		}
		b.WriteString(word)
		line += len(word)
	}
	return b.String()
}
