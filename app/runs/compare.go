package runs

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/jobview"
)

// Comparison puts runs side by side.
type Comparison struct {
	Runs []*Summary `json:"runs"`
	// Different lists the fields of "what" in which the runs differ, sorted. A run without such a
	// field does not have it in Summary.What.
	Different []string `json:"different"`
}

// Compare compares at least one run.
func Compare(list []*Summary) *Comparison {
	c := &Comparison{Runs: list, Different: []string{}}
	fields := map[string]bool{}
	for _, s := range list {
		for name := range s.What {
			fields[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if slices.ContainsFunc(list, func(s *Summary) bool { return fmt.Sprint(s.What[name]) != fmt.Sprint(list[0].What[name]) }) {
			c.Different = append(c.Different, name)
		}
	}
	return c
}

// Reduce returns the comparison with at most n points of each curve: see curves.Series.Reduce.
func (c *Comparison) Reduce(n int) *Comparison {
	small := &Comparison{Different: c.Different}
	for _, s := range c.Runs {
		reduced := *s
		reduced.Curves = nil
		for _, whole := range s.Curves {
			reduced.Curves = append(reduced.Curves, whole.Reduce(n))
		}
		small.Runs = append(small.Runs, &reduced)
	}
	return small
}

// lossRows is the number of steps at which Print shows the loss.
const lossRows = 10

// cellWidth is the number of characters that Rows keeps of a field's value: those of a digest.
const cellWidth = 16

// Print writes the comparison for people: a column for each run.
func (c *Comparison) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	for _, row := range c.Rows() {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	return t.Flush()
}

// Rows returns the table that Print writes. A row has its name, and a cell for each run.
func (c *Comparison) Rows() (rows [][]string) {
	addRow := func(name string, cells []string) {
		row := []string{printable.Escape(name)}
		for _, cell := range cells {
			row = append(row, cmp.Or(printable.Escape(cell), "-"))
		}
		rows = append(rows, row)
	}
	row := func(name string, cell func(*Summary) string) { addRow(name, c.listCells(cell)) }
	row("run", func(s *Summary) string { return s.Run })
	row("job digest", func(s *Summary) string { return cmp.Or(s.JobDigest, "-") })
	row("state digest", func(s *Summary) string { return cmp.Or(s.StateDigest, "-") })
	row("steps", func(s *Summary) string { return fmt.Sprint(s.Steps) })
	row("worker hours", func(s *Summary) string { return formatFigure(s.WorkerHours, s.WorkerHours > 0) })
	if slices.ContainsFunc(c.Runs, func(s *Summary) bool { return s.Best != nil }) {
		row("best", func(s *Summary) string { return s.Best.describe() })
	}
	for _, name := range c.scores() {
		score := func(format func(Estimate) string) []string {
			return c.listCells(func(s *Summary) string {
				if e, ok := s.Scores[name]; ok {
					return format(e)
				}
				return ""
			})
		}
		addRow(name, score(func(e Estimate) string { return fmt.Sprintf("%.4f at %d", e.Value, e.Step) }))
		if intervals := score(Estimate.formatInterval); strings.Join(intervals, "") != "" {
			addRow("  95 % interval", intervals)
		}
	}
	for _, f := range jobview.Select(c.listValues()) {
		for i, v := range f.Values {
			f.Values[i] = printable.Abbreviate(v)
		}
		addRow(f.Name, f.Shorten(cellWidth))
	}
	last := ringleader.Step(0)
	for _, s := range c.Runs {
		last = max(last, s.Steps)
	}
	for i := range min(lossRows, last) {
		step := max(1, (i+1)*last/min(lossRows, last))
		row(fmt.Sprintf("loss at %d", step), func(s *Summary) string { return formatFigure(lossNear(s.Curve(curves.Loss), step, last)) })
	}
	return rows
}

func (c *Comparison) listCells(cell func(*Summary) string) (cells []string) {
	for _, s := range c.Runs {
		cells = append(cells, cell(s))
	}
	return cells
}

// listValues returns the values of all runs for each field of "what".
func (c *Comparison) listValues() map[string][]string {
	values := map[string][]string{}
	for i, s := range c.Runs {
		for name, v := range s.What {
			if values[name] == nil {
				values[name] = make([]string, len(c.Runs))
			}
			values[name][i] = fmt.Sprint(v)
		}
	}
	return values
}

// scores returns the names of all scores.
func (c *Comparison) scores() []string {
	names := map[string]bool{}
	for _, s := range c.Runs {
		for name := range s.Scores {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func (b *BestEvaluation) describe() string {
	if b == nil {
		return ""
	}
	return fmt.Sprintf("%s %.4f at %d", b.Metric, b.Value, b.Step)
}

func (e Estimate) formatInterval() string {
	if e.High == 0 {
		return ""
	}
	return fmt.Sprintf("%.4f-%.4f", e.Low, e.High)
}

// lossNear returns the mean loss of the hundredth of the run that ends with a step. Single steps
// differ more than runs do.
func lossNear(c curves.Series, step, last ringleader.Step) (mean float64, ok bool) {
	from, _ := slices.BinarySearch(c.Steps, step-last/100)
	to, _ := slices.BinarySearch(c.Steps, step+1)
	for _, v := range c.Values[from:to] {
		mean += v / float64(to-from)
	}
	return mean, from < to
}

func formatFigure(v float64, known bool) string {
	if !known || math.IsNaN(v) {
		return "-"
	}
	return fmt.Sprintf("%.4g", v)
}
