package gateway

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strings"
)

// listColumn is a column of the list of jobs.
type listColumn struct {
	column
	cellOf func(jobRow) cell
}

// listedColumns are in the order of the page.
var listedColumns = []listColumn{
	{column{Name: "state", Title: "State"}, func(j jobRow) cell { return textCell(j.State) }},
	{column{Name: "job", Title: "Job"}, func(j jobRow) cell { return textCell(j.Name + " " + j.ChosenKey) }},
	{column{Name: "step", Title: "Progress", highFirst: true}, func(j jobRow) cell { return numberCell(float64(j.Step), "") }},
	{column{Name: "score", Title: "Best metric", highFirst: true}, func(j jobRow) cell {
		return numberCell(readKind(j.Job).Value(findBestValue(j.Job)), "") // the score again
	}},
	{column{Name: "loss", Title: "Loss"}, func(j jobRow) cell {
		if j.Progress == nil {
			return numberCell(math.NaN(), "")
		}
		return numberCell(j.Progress.Loss, "")
	}},
	{column{Name: "workers", Title: "Workers", Numeric: true, highFirst: true}, func(j jobRow) cell { return numberCell(float64(j.Workers), "") }},
	{column{Name: "owner", Title: "Owner"}, func(j jobRow) cell { return textCell(j.Owner) }},
	{column{Name: "queue", Title: "Queue"}, func(j jobRow) cell { return textCell(j.Queue) }},
	{column{Name: "submitted", Title: "Submitted", Numeric: true, highFirst: true}, func(j jobRow) cell {
		return numberCell(float64(j.Submitted.UnixMilli()), "")
	}},
}

// newestFirst is the order in which the leader lists jobs.
const newestFirst = "-submitted"

// checkOrder returns an error unless the list of jobs can have this order: NAME, or -NAME for the
// highest first.
func checkOrder(order string) error {
	var names []string
	for _, c := range listedColumns {
		names = append(names, c.Name)
	}
	if order != "" && !slices.Contains(names, strings.TrimPrefix(order, "-")) {
		return refuseValue("sort", order, strings.Join(names, ", ")+", each also after a minus")
	}
	return nil
}

// sortJobs sorts the rows as the query asks, and gives the columns their links.
func (v *jobsView) sortJobs(q url.Values) {
	name, descending := strings.CutPrefix(cmp.Or(v.Sort, newestFirst), "-")
	for _, c := range listedColumns {
		next := c.Name
		if c.Name == name && !descending || c.Name != name && c.highFirst {
			next = "-" + c.Name
		}
		if next == newestFirst {
			next = ""
		}
		c.Link = jobsLink(q, "sort", next)
		if c.Name == name {
			c.Order = map[bool]string{false: "ascending", true: "descending"}[descending]
		}
		if c.Name == name && v.Sort != "" {
			v.Jobs = sortRows(v.Jobs, c, descending)
		}
		v.Columns = append(v.Columns, c.column)
	}
}

func sortRows(rows []jobRow, by listColumn, descending bool) (sorted []jobRow) {
	var cells []cell
	for _, row := range rows {
		cells = append(cells, by.cellOf(row))
	}
	for _, i := range sortCells(cells, descending) {
		sorted = append(sorted, rows[i])
	}
	if by.Name == "score" { // values of two metrics cannot be compared, so each gets a block
		scored := slices.IndexFunc(append(sorted, jobRow{}), func(j jobRow) bool { return j.BestValue == "" })
		slices.SortStableFunc(sorted[:scored], func(a, b jobRow) int { return strings.Compare(a.MetricName, b.MetricName) })
	}
	return sorted
}
