package evaluation

import (
	"math"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// curve is a line chart of the loss of each step and of a trailing mean. Lengths are in units of
// the drawing.
type curve struct {
	Width, Height, Left, Right, Bottom, TickY, NameX coordinate
	X, Y                                             []tick
	Each, Mean                                       string // SVG paths
	Last                                             string // last value of the mean
	Over                                             int    // number of steps in the mean
}

const (
	curveWidth  = 940
	curveHeight = 240
	curveLeft   = 52
	curveTop    = 8
	mostPoints  = 800 // more points would not be visible
	meanShare   = 20  // the mean covers 1/meanShare of the run
)

// newCurve draws the losses, which are in the order of steps. It returns nil if there are fewer
// than two points.
func newCurve(losses []curves.StepLoss) *curve {
	x, y, binned := averageRuns(losses)
	if len(x) < 2 {
		return nil
	}
	over := max(1, len(y)/meanShare)
	mean := trailingMean(y, over)
	lo, hi := math.Inf(1), math.Inf(-1)
	for _, v := range y {
		lo, hi = min(lo, v), max(hi, v)
	}
	if lo == hi {
		lo, hi = lo-.5, hi+.5
	}
	c := &curve{
		Width: curveWidth, Height: curveHeight + 22, Left: curveLeft, Right: curveWidth - 8, Bottom: curveHeight, TickY: curveHeight + 16,
		NameX: curveLeft - 8, Over: over * binned, Last: formatFigure(mean[len(mean)-1]),
	}
	first, last := x[0], x[len(x)-1]
	atX := func(v float64) coordinate { return c.Left + (c.Right-c.Left)*coordinate((v-first)/(last-first)) }
	atY := func(v float64) coordinate { return curveTop + (c.Bottom-curveTop)*coordinate((hi-v)/(hi-lo)) }
	c.X, c.Y = placeTicks(first, last, 10, atX), placeTicks(lo, hi, 6, atY)
	path := func(values []float64) string {
		var b strings.Builder
		for i, v := range values {
			b.WriteByte("ML"[min(i, 1)])
			b.WriteString(atX(x[i]).String() + " " + atY(v).String())
		}
		return b.String()
	}
	c.Each, c.Mean = path(y), path(mean)
	return c
}

// averageRuns averages runs of binned steps, so that at most mostPoints points remain. It leaves
// out losses that are not finite.
func averageRuns(losses []curves.StepLoss) (x, y []float64, binned int) {
	binned = (len(losses) + mostPoints - 1) / mostPoints
	for i := 0; i < len(losses); i += binned {
		var steps, sum, n float64
		for _, l := range losses[i:min(i+binned, len(losses))] {
			if !math.IsNaN(l.Loss) && !math.IsInf(l.Loss, 0) {
				steps, sum, n = steps+float64(l.Step), sum+l.Loss, n+1
			}
		}
		if n > 0 {
			x, y = append(x, steps/n), append(y, sum/n)
		}
	}
	return x, y, binned
}

// trailingMean returns, for each value, the mean of that value and up to over-1 values before it.
func trailingMean(y []float64, over int) []float64 {
	out := make([]float64, len(y))
	for i := range y {
		from := max(0, i-over+1)
		for _, v := range y[from : i+1] {
			out[i] += v / float64(i+1-from)
		}
	}
	return out
}

// placeTicks returns at most few+1 ticks at round values from lo to hi.
func placeTicks(lo, hi, few float64, at func(float64) coordinate) []tick {
	var list []tick
	step, decimals := tickStep(hi-lo, few)
	for i := math.Ceil(lo / step); i*step <= hi; i++ {
		list = append(list, tick{at(i * step), strconv.FormatFloat(i*step, 'f', decimals, 64)})
	}
	return list
}
