package gateway

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

// plot is a picture of curves over the steps. Its SVG stretches to the width of the page, and its
// labels are text beside the SVG. A script replaces the picture by one that can be magnified.
type plot struct {
	Name, Title   string
	Wide          bool
	IsLogarithmic bool
	Rows, Columns []string // labels, evenly apart: from top to bottom, from left to right
	Lines, Dots   []string // paths
	Marks         []mark
}

// ID returns the id of the picture in its page. A curve's name may have any characters.
func (p plot) ID() string { return fmt.Sprintf("curve-%x", p.Name) }

// The units of a picture's paths.
const (
	plotWidth  = 1000.
	plotHeight = 200.
)

type mark struct {
	stepMark
	At string
}

// drawnPoints is about the number of pixels of a picture.
const drawnPoints = 800

// spanSteps returns the range of steps that the pictures of some curves share.
func spanSteps(curves []api.Curve) span {
	steps := newSpan()
	for _, c := range curves {
		for _, step := range c.Steps {
			steps.include(float64(step))
		}
	}
	return steps
}

// flatRatio is the ratio of the highest value to the median above which a linear scale would press
// half of a curve into a few pixels.
const flatRatio = 50

// needsLogarithm reports whether curves have a peak that hides the rest, and only positive values.
func needsLogarithm(curves []api.Curve) bool {
	var values []float64
	for _, c := range curves {
		values = append(values, c.Values...)
	}
	values = slices.DeleteFunc(values, func(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) })
	slices.Sort(values)
	return len(values) > 0 && values[0] > 0 && values[len(values)-1] > flatRatio*values[len(values)/2]
}

// newPlot draws curves and marks over the range of steps x. Marks outside of it are left out.
func newPlot(name string, wide bool, curves []api.Curve, x span, marks []stepMark) plot {
	p := plot{Name: name, Title: titleOf(name), Wide: wide, IsLogarithmic: needsLogarithm(curves)}
	scale := func(v float64) float64 { return v }
	if p.IsLogarithmic {
		scale = math.Log10
	}
	y := newSpan()
	for _, c := range curves {
		for _, v := range c.Values {
			y.include(scale(v))
		}
	}
	if x.empty() || y.empty() {
		return p
	}
	for _, v := range y.roundOut(4) {
		if p.IsLogarithmic {
			v = math.Pow(10, v)
		}
		p.Rows = append([]string{formatNumber(v)}, p.Rows...)
	}
	for i := range 5 {
		p.Columns = append(p.Columns, formatCount(int64(x.low+(x.high-x.low)*float64(i)/4)))
	}
	for _, m := range marks {
		if s := float64(m.Step); s >= x.low && s <= x.high {
			p.Marks = append(p.Marks, mark{m, coordinate(plotWidth * x.share(s))})
		}
	}
	for _, c := range curves {
		var line, dots strings.Builder
		for i, v := range c.Values {
			if math.IsNaN(v) || math.IsInf(v, 0) {
				continue
			}
			at := coordinate(plotWidth*x.share(float64(c.Steps[i]))) + " " + coordinate(plotHeight*(1-y.share(scale(v))))
			if line.Len() == 0 {
				line.WriteString("M" + at)
			} else {
				line.WriteString("L" + at)
			}
			if len(c.Steps) <= 30 {
				dots.WriteString("M" + at + "h0")
			}
		}
		p.Lines, p.Dots = append(p.Lines, line.String()), append(p.Dots, dots.String())
	}
	return p
}

// drawSparkline returns the path of a small picture of some values, 92 by 26.
func drawSparkline(values []float64) string {
	y := newSpan()
	for _, v := range values {
		y.include(v)
	}
	if len(values) < 2 || y.empty() {
		return ""
	}
	var path strings.Builder
	for i, v := range values {
		command := "L"
		if i == 0 {
			command = "M"
		}
		fmt.Fprintf(&path, "%s%.1f %.1f", command, 2+88*float64(i)/float64(len(values)-1), 24-22*y.share(v))
	}
	return path.String()
}

func coordinate(v float64) string { return fmt.Sprintf("%.1f", v) }

// span is the range of an axis.
type span struct{ low, high float64 }

func newSpan() span { return span{math.Inf(1), math.Inf(-1)} }

func (r *span) include(v float64) {
	if !math.IsNaN(v) && !math.IsInf(v, 0) {
		r.low, r.high = min(r.low, v), max(r.high, v)
	}
}

func (r *span) empty() bool { return r.low > r.high }

// share returns where a value lies in the range, from 0 to 1.
func (r *span) share(v float64) float64 {
	if r.high <= r.low || math.IsNaN(v) {
		return .5
	}
	return min(max((v-r.low)/(r.high-r.low), 0), 1)
}

// roundOut widens the range to round values, and returns about n of them, evenly apart.
func (r *span) roundOut(n int) (values []float64) {
	if r.high == r.low {
		r.low, r.high = r.low-.5, r.high+.5
	}
	apart := roundUp((r.high - r.low) / float64(n))
	first, last := math.Floor(r.low/apart), math.Ceil(r.high/apart)
	for i := first; i <= last; i++ {
		values = append(values, i*apart)
	}
	r.low, r.high = first*apart, last*apart
	return values
}

// roundUp returns the smallest of 1, 2, 5 and 10 times a power of ten that is at least x, and 1 for
// 0.
func roundUp(x float64) float64 {
	if !(x > 0) || math.IsInf(x, 0) {
		return 1
	}
	unit := math.Pow(10, math.Floor(math.Log10(x)))
	for _, n := range []float64{1, 2, 5} {
		if x <= n*unit*(1+1e-9) {
			return n * unit
		}
	}
	return 10 * unit
}
