package impressions

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/ieee"
)

// A data set stores raw counts by hour: of an item's or a user's impressions, of those with each
// label, and of an item's positive actions. The item or the user is the owner of the counts.

// cell is an hour of an owner.
type cell struct{ owner, hour int32 }

// tally collects counts in any order.
type tally struct {
	places map[cell]int32
	cells  []cell
	counts []int32 // cells x width
	width  int
}

func newTally(width int) *tally { return &tally{places: map[cell]int32{}, width: width} }

// countsOf returns the counts of a cell, which the caller may change.
func (t *tally) countsOf(c cell) []int32 {
	place := int32(len(t.cells) - 1)
	if place < 0 || t.cells[place] != c {
		var found bool
		if place, found = t.places[c]; !found {
			place = int32(len(t.cells))
			t.places[c] = place
			t.cells = append(t.cells, c)
			t.counts = append(t.counts, make([]int32, t.width)...)
		}
	}
	return t.counts[int(place)*t.width:][:t.width]
}

// addImpression counts an impression. Bit l of labels is label l.
func (t *tally) addImpression(owner int32, timeMS int64, labels int32) {
	counts := t.countsOf(cell{owner, hourOf(timeMS)})
	counts[0]++
	for l := range counts[1:] {
		counts[1+l] += labels >> l & 1
	}
}

// sortCells returns the places of the cells, by owner and hour. ranks has the place of each owner
// in that order, and is nil if the owners' numbers decide.
func (t *tally) sortCells(ranks []int32) []int32 {
	order := make([]int32, len(t.cells))
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortFunc(order, func(i, j int32) int {
		a, b := t.cells[i], t.cells[j]
		if a.owner == b.owner {
			return cmp.Compare(a.hour, b.hour)
		}
		if ranks != nil {
			return cmp.Compare(ranks[a.owner], ranks[b.owner])
		}
		return cmp.Compare(a.owner, b.owner)
	})
	return order
}

// writeFile writes the cells in an order. owner returns the column of the owners, given that of
// each row.
func (t *tally) writeFile(path string, order []int32, owner func(func(row int) int32) table.Field, names []string) error {
	fields := []table.Field{
		owner(func(row int) int32 { return t.cells[order[row]].owner }),
		table.Int32Field("hour", func(row int) int32 { return t.cells[order[row]].hour }),
	}
	for k, name := range names {
		fields = append(fields, table.Int32Field(name, func(row int) int32 { return t.counts[int(order[row])*t.width+k] }))
	}
	return table.WriteFile(path, len(order), fields...)
}

// actedColumns and shownColumns name the counts in files.
var actedColumns = []string{"positives"}

func shownColumns(labels int) []string {
	names := []string{"impressions"}
	for l := range labels {
		names = append(names, fmt.Sprint("label", l))
	}
	return names
}

// actionTally counts the actions on each item. An hour with only other than positive actions has a
// cell too, because the item is known from then on.
type actionTally struct {
	*tally
	traffic  dataset.Traffic
	positive []bool
	// Before this hour, a day has one cell. No request trains that early, and a cell for every hour
	// could take as much memory as all actions.
	hourlyFrom int32
}

func newActionTally(m *dataset.Meta, windowStartMS int64) *actionTally {
	return &actionTally{tally: newTally(1), positive: m.Positive, hourlyFrom: hourOf(startOfDay(windowStartMS) - 7*dayMS)}
}

func (t *actionTally) addUser(q *dataset.Sequence) {
	t.traffic.Add(q.ID, q.TimeMS...)
	for i, item := range q.Item {
		hour := hourOfAction(q.TimeMS[i])
		if hour < t.hourlyFrom {
			hour = firstHourOfDay(hour) + dayHours/2
		}
		if counts := t.countsOf(cell{item, hour}); t.positive[q.Action[i]] {
			counts[0]++
		}
	}
}

// halfLives are those of the fading counts, in hours.
var halfLives = [...]float64{1, dayHours}

// faded is a count for each half-life.
type faded [len(halfLives)]float32

// fading has what remains of a count after each number of hours. Nothing remains after more.
var fading = func() (shares [20 * dayHours]faded) {
	for hours := range shares {
		for k, halfLife := range halfLives {
			if halvings := float64(hours) / halfLife; halvings < 20 {
				shares[hours][k] = float32(ieee.Exp(-halvings * math.Ln2))
			}
		}
	}
	return shares
}()

func (f faded) after(hours int32) (later faded) {
	if int(hours) < len(fading) {
		for k, x := range f {
			later[k] = float32(x * fading[hours][k])
		}
	}
	return later
}

// timelines has the counts of some owners up to each hour.
type timelines struct {
	first int32 // the first owner
	// An owner has a row for each hour with counts, ascending: the hour, the bits of the faded
	// first count at the end of that hour, and the sum of each count up to then.
	rows   [][]int32
	stride int
	// Before this hour, a day keeps only its last row, so only the start of a day may be asked for.
	hourlyFrom int32
	none       []int32 // the row of an owner without counts
	// windowHours has the window of each label, rounded up. nil: the labels have none.
	windowHours []int32
}

const firstSum = 1 + len(halfLives) // in a row

func newTimelines(first, end, width int, hourlyFromMS int64) *timelines {
	t := &timelines{first: int32(first), rows: make([][]int32, end-first), stride: firstSum + width}
	t.hourlyFrom = hourOf(startOfDay(hourlyFromMS))
	t.none = make([]int32, t.stride)
	return t
}

// addCounts adds an hour of an owner, which is not before the owner's last one.
func (t *timelines) addCounts(c cell, counts []int32) {
	rows := t.rows[c.owner-t.first]
	var row []int32
	if n := len(rows); n == 0 {
		rows = append(rows, t.none...)
		rows[0] = c.hour
	} else if last := rows[n-t.stride:]; c.hour >= t.hourlyFrom || firstHourOfDay(last[0]) != firstHourOfDay(c.hour) {
		rows = append(rows, last...)
	}
	t.rows[c.owner-t.first], row = rows, rows[len(rows)-t.stride:]
	for k, x := range readFaded(row).after(max(c.hour-row[0], 0)) {
		row[1+k] = int32(math.Float32bits(x + float32(counts[0])))
	}
	row[0] = c.hour
	for k, n := range counts {
		row[firstSum+k] += n
	}
}

func readFaded(row []int32) (f faded) {
	for k := range f {
		f[k] = math.Float32frombits(uint32(row[1+k]))
	}
	return f
}

func (t *timelines) addTally(from *tally) {
	for _, place := range from.sortCells(nil) {
		t.addCounts(from.cells[place], from.counts[int(place)*from.width:][:from.width])
	}
}

// addTable adds the rows of a file of counts. owners has the owner of each row, or -1 for a row
// that is left out.
func (t *timelines) addTable(ctx context.Context, file *table.Table, owners []int32, names []string) error {
	var all [][]int32
	for _, name := range append([]string{"hour"}, names...) {
		column, err := table.ReadIntegers[int32](ctx, file, name)
		if err != nil {
			return err
		}
		all = append(all, column)
	}
	counts := make([]int32, len(names))
	for row, owner := range owners {
		if owner < 0 {
			continue
		}
		if owner < t.first || int(owner-t.first) >= len(t.rows) {
			return fmt.Errorf("%s: row %d has the number %d: want less than %d", file.Name, row, owner, len(t.rows))
		}
		for k := range counts {
			counts[k] = all[1+k][row]
		}
		t.addCounts(cell{owner, all[0][row]}, counts)
	}
	return nil
}

// timeline has the rows of one owner.
type timeline struct {
	rows []int32
	of   *timelines
}

// timelineOf returns an empty timeline for an owner that t does not have, such as -1.
func (t *timelines) timelineOf(owner int32) timeline {
	if owner < t.first || int(owner-t.first) >= len(t.rows) {
		return timeline{of: t}
	}
	return timeline{t.rows[owner-t.first], t}
}

// beginsBefore tells whether there is a row before an hour.
func (t timeline) beginsBefore(hour int32) bool { return len(t.rows) > 0 && t.rows[0] < hour }

// rowBefore returns the last row before an hour.
func (t timeline) rowBefore(hour int32) []int32 {
	stride := t.of.stride
	end := len(t.rows)
	if end > 0 && t.rows[end-stride] >= hour { // a server asks for the end
		end = stride * sort.Search(end/stride, func(i int) bool { return t.rows[i*stride] >= hour })
	}
	if end == 0 {
		return t.of.none
	}
	return t.rows[end-stride : end]
}

// readBefore returns the sum of the first count before an hour, and that count faded until then.
func (t timeline) readBefore(hour int32) (int32, faded) {
	row := t.rowBefore(hour)
	return row[firstSum], readFaded(row).after(max(hour-1-row[0], 0))
}
