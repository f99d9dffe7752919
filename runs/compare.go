package runs

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/curves"
	"github.com/ringleader-dev/ringleader/internal/printable"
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

// Print writes the comparison for people: a column for each run.
func (c *Comparison) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	row := func(name string, cell func(*Summary) string) {
		fmt.Fprint(t, printable.Escape(name))
		for _, s := range c.Runs {
			fmt.Fprint(t, "\t", cell(s))
		}
		fmt.Fprintln(t)
	}
	row("run", func(s *Summary) string { return printable.Escape(s.Run) })
	row("job digest", func(s *Summary) string { return cmp.Or(s.JobDigest, "-") })
	row("state digest", func(s *Summary) string { return cmp.Or(s.StateDigest, "-") })
	row("steps", func(s *Summary) string { return fmt.Sprint(s.Steps) })
	row("worker hours", func(s *Summary) string { return formatFigure(s.WorkerHours, s.WorkerHours > 0) })
	for _, name := range c.scores() {
		row(name, func(s *Summary) string { return s.formatScore(name) })
	}
	for _, name := range c.Different {
		row(name, func(s *Summary) string {
			if v, ok := s.What[name]; ok {
				return printable.Escape(printable.Abbreviate(fmt.Sprint(v)))
			}
			return "-"
		})
	}
	last := ringleader.Step(0)
	for _, s := range c.Runs {
		last = max(last, s.Steps)
	}
	for i := range min(lossRows, last) {
		step := max(1, (i+1)*last/min(lossRows, last))
		row(fmt.Sprintf("loss at %d", step), func(s *Summary) string { return formatFigure(lossNear(s.Curve(curves.Loss), step, last)) })
	}
	return t.Flush()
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

func (s *Summary) formatScore(name string) string {
	e, ok := s.Scores[name]
	switch {
	case !ok:
		return "-"
	case e.High == 0:
		return fmt.Sprintf("%.4f at %d", e.Value, e.Step)
	}
	return fmt.Sprintf("%.4f (%.4f-%.4f) at %d", e.Value, e.Low, e.High, e.Step)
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
