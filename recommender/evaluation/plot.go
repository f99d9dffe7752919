package evaluation

import (
	"cmp"
	"math"
	"strconv"
)

// plot is a chart of horizontal bars with whiskers for their intervals. Lengths are in units of the
// drawing.
type plot struct {
	Title                                     string
	Width, Height, Left, Bottom, TickY, NameX coordinate
	Thick                                     coordinate // thickness of a bar
	Ticks                                     []tick
	Bars                                      []bar
}

type tick struct {
	X    coordinate // position along the axis
	Text string
}

type bar struct {
	Name, Value, Interval, Class, Weight                     string
	Y, TextY, Length, Lo, Hi, CapTop, CapEnd, Middle, ValueX coordinate
}

// coordinate is a length in a drawing, written with one decimal.
type coordinate float64

func (c coordinate) String() string {
	return strconv.FormatFloat(math.Round(float64(c)*10)/10, 'f', -1, 64)
}

const (
	plotWidth  = 460
	nameWidth  = 122
	barsWidth  = 270
	rowHeight  = 28
	thickness  = 16
	tickHeight = 22
	barTicks   = 4
)

// newPlot draws a bar for one recall of each row.
func newPlot(title string, rows []tableRow, recallOf func(tableRow) Recall) plot {
	bottom := coordinate(rowHeight * len(rows))
	p := plot{
		Title: title, Width: plotWidth, Height: bottom + tickHeight, Left: nameWidth, Bottom: bottom,
		TickY: bottom + 16, NameX: nameWidth - 8, Thick: thickness,
	}
	most := 0.0
	for _, row := range rows {
		most = max(most, recallOf(row).RecallAt10, recallOf(row).Interval[1])
	}
	most = cmp.Or(most, 1)
	at := func(x float64) coordinate { return coordinate(nameWidth + barsWidth*x/most) }
	p.Ticks = placeTicks(0, most, barTicks, at)
	for i, row := range rows {
		r, y := recallOf(row), coordinate(rowHeight*i+(rowHeight-thickness)/2)
		b := bar{
			Name: row.Name, Value: formatFigure(r.RecallAt10), Interval: formatInterval(r.Interval), Class: "baseline",
			Y: y, TextY: y + 12, Length: at(r.RecallAt10) - nameWidth, Lo: at(r.Interval[0]), Hi: at(r.Interval[1]),
			CapTop: y + 4, CapEnd: y + thickness - 4, Middle: y + thickness/2,
		}
		if row.Strong {
			b.Class, b.Weight = "model", "strong"
		}
		b.ValueX = max(b.Hi, b.Length+nameWidth) + 8
		p.Bars = append(p.Bars, b)
	}
	return p
}

// tickStep returns the smallest of 1, 2 and 5 times a power of ten that gives at most few
// intervals, and its number of decimals.
func tickStep(most, few float64) (step float64, decimals int) {
	exponent := int(math.Floor(math.Log10(most / few)))
	for _, factor := range []float64{1, 2, 5, 10} {
		if step = factor * math.Pow10(exponent); step*few >= most {
			break
		}
	}
	return step, max(0, -int(math.Floor(math.Log10(step)+1e-9)))
}
