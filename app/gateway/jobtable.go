package gateway

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/sweep"
)

// jobTable compares many jobs. It has a row for each job, and columns for the outcome and for the
// fields that differ. The server sorts it, so that the curves follow the order.
type jobTable struct {
	Title   string
	Sweep   string // its key, if the query names one
	Owner   string // of the sweep
	List    string // link to the same jobs in the list of jobs; empty if the query names them
	More    bool   // older jobs are left out
	Columns []column
	Rows    []tableRow
}

type column struct {
	Name         string // in the query: sort=NAME, or sort=-NAME for the highest first
	Group, Title string // what.optimizer, lr
	Numeric      bool
	Order        string // ascending, descending, or empty if another column sorts the table
	Link         string
	highFirst    bool   // the order after the first click
	negated      bool   // the cells sort by scores, and show values of which the lowest is best
	mixed        bool   // the cells have different metrics
	cells        []cell // by job
}

type cell struct {
	Text    string
	Whole   string // if Text may be rounded or cut off
	Numeric bool
	number  float64 // NaN: the cell has a text, or nothing
	missing bool
}

type tableRow struct {
	api.Job
	Label string
	Cells []cell // after those of the job and its state
}

func newJobTable(jobs []api.Job, q url.Values) *jobTable {
	t := &jobTable{Title: "Compare", Columns: listColumns(jobs)}
	same := keepFilters(q)
	if len(same) > 0 {
		t.List = "/jobs?" + same.Encode()
	} else {
		same["job"] = q["job"]
	}
	if key := q.Get("sweep"); key != "" {
		t.Title, t.Sweep = "Sweep "+key, key
		if len(jobs) > 0 {
			t.Owner = jobs[0].Owner
		}
	}
	by, descending := chooseOrder(t.Columns, q.Get("sort"))
	by.Order = map[bool]string{false: "ascending", true: "descending"}[descending != by.negated]
	for i := range t.Columns {
		c := &t.Columns[i]
		same.Set("sort", c.Name)
		if c == by && !descending || c != by && c.highFirst {
			same.Set("sort", "-"+c.Name)
		}
		c.Link = "/compare?" + same.Encode()
	}
	for _, i := range sortCells(by.cells, descending) {
		row := tableRow{Job: jobs[i], Label: t.Columns[0].cells[i].Text}
		for _, c := range t.Columns[2:] {
			c.cells[i].Numeric = c.Numeric
			row.Cells = append(row.Cells, c.cells[i])
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// listFirstJobs returns the jobs that get curves.
func (t *jobTable) listFirstJobs() (jobs []api.Job) {
	for _, row := range t.Rows[:min(len(t.Rows), maxCompared)] {
		jobs = append(jobs, row.Job)
	}
	return jobs
}

// listColumns returns the columns: job, state, step, loss, score, and the fields that differ.
func listColumns(jobs []api.Job) []column {
	kind, alike := commonKind(jobs)
	columns := []column{
		{Name: "job", Title: "Job"}, {Name: "state", Title: "State"},
		{Name: "step", Title: "Step", Numeric: true, highFirst: true},
		{Name: "loss", Title: "Last loss", Numeric: true},
		{Name: "score", Title: "Best " + kind.Score, Numeric: true, highFirst: true, negated: kind.Lowest, mixed: !alike},
	}
	for _, j := range jobs {
		loss := numberCell(math.NaN(), "–")
		if j.Progress != nil {
			loss = numberCell(j.Progress.Loss, formatNumber(j.Progress.Loss))
		}
		best := numberCell(findBestValue(j), formatBest(j, alike))
		if kind.Lowest || !alike && readKind(j).Lowest {
			best.number = -best.number
		}
		state := j.State
		if j.HasFailedEvaluation() {
			state += " (evaluation failed)"
		}
		for i, c := range []cell{
			textCell(cmp.Or(sweep.ChosenKey(j.Key), j.ID)), textCell(state), numberCell(float64(j.Step), formatCount(j.Step)),
			loss, best,
		} {
			columns[i].cells = append(columns[i].cells, c)
		}
	}
	for _, f := range findDifferences(jobs) {
		width := maxShown
		if f.Filled {
			width = 10
		}
		columns = append(columns, newFieldColumn(f.Name, f.Values, width))
	}
	return columns
}

// newFieldColumn returns the column of a field of the specs. A cell shows width characters.
func newFieldColumn(name string, values []string, width int) column {
	dot := strings.LastIndexByte(name, '.')
	c := column{Name: name, Group: name[:max(dot, 0)], Title: name[dot+1:], Numeric: true}
	for _, v := range values {
		cell := textCell(v)
		if letters := []rune(cell.Text); len(letters) > width && cell.Text == v {
			cell.Text = string(letters[:width]) + "…"
		}
		c.Numeric = c.Numeric && (cell.missing || !math.IsNaN(cell.number))
		c.cells = append(c.cells, cell)
	}
	return c
}

func numberCell(x float64, text string) cell {
	if math.IsNaN(x) {
		return cell{Text: text, number: x, missing: true}
	}
	return cell{Text: text, Whole: strconv.FormatFloat(x, 'f', -1, 64), number: x}
}

func textCell(text string) cell {
	x, err := strconv.ParseFloat(text, 64)
	if err != nil {
		x = math.NaN()
	}
	shown := printable.Abbreviate(text)
	return cell{Text: cmp.Or(shown, "–"), Whole: shown, number: x, missing: text == ""}
}

// chooseOrder returns the column that sorts the table. Unless the query names one, the best score
// comes first, or the lowest loss if no job has a score or their metrics differ.
func chooseOrder(columns []column, asked string) (by *column, descending bool) {
	find := func(name string) int { return slices.IndexFunc(columns, func(c column) bool { return c.Name == name }) }
	name, descending := strings.CutPrefix(asked, "-")
	if i := find(name); i >= 0 {
		return &columns[i], descending
	}
	if score := &columns[find("score")]; !score.mixed && slices.ContainsFunc(score.cells, func(c cell) bool { return !c.missing }) {
		return score, true
	}
	return &columns[find("loss")], false
}

// sortCells returns the indices of cells in their order. Numbers go by size. Empty cells come last
// in both directions, and equal cells keep their order.
func sortCells(cells []cell, descending bool) []int {
	order := make([]int, len(cells))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int {
		a, b := cells[i], cells[j]
		switch {
		case a.missing && b.missing:
			return 0
		case a.missing:
			return 1
		case b.missing:
			return -1
		case descending:
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.number, b.number), strings.Compare(a.Text, b.Text))
	})
	return order
}
