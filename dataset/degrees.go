package dataset

import "math"

// DegreeColumns is the number of columns of popularity at the end of the vectors that an import
// computes.
const DegreeColumns = 3

// degreeDays are windows before a time, in days; 0 is the whole time.
var degreeDays = [DegreeColumns]float64{0, 28, 7}

// Degrees counts the positives of each item up to a time: all, those of 28 days, and those of 7.
type Degrees struct {
	atMS     int64
	positive []bool
	counts   [DegreeColumns][]float64
}

// NewDegrees returns counts of 0. positive is Meta.Positive.
func NewDegrees(items int, positive []bool, atMS int64) *Degrees {
	d := &Degrees{atMS: atMS, positive: positive}
	for w := range d.counts {
		d.counts[w] = make([]float64, items)
	}
	return d
}

// Add counts the positives of a user.
func (d *Degrees) Add(s *Sequence) {
	for i, t := range s.TimeMS {
		if t > d.atMS || !d.positive[s.Action[i]] {
			continue
		}
		for w, days := range degreeDays {
			if days == 0 || float64(d.atMS-t) < days*dayMS {
				d.counts[w][s.Item[i]]++
			}
		}
	}
}

// Columns returns log(1 + count), items x DegreeColumns, for vectors of dim numbers in all. Each
// column has the mean 0 and the mean variance of the other columns of a unit vector, over the first
// fitted items and the later ones that have a positive. So items that were only listed move no
// other item.
func (d *Degrees) Columns(fitted, dim int) []float32 {
	scale := 1 / math.Sqrt(float64(max(dim-DegreeColumns, 1)))
	out := make([]float32, len(d.counts[0])*DegreeColumns)
	var logs []float64
	for w, counts := range d.counts {
		logs = logs[:0]
		var sum, squares float64
		for i, c := range counts {
			if i < fitted || d.counts[0][i] > 0 {
				logs = append(logs, math.Log1p(c))
				sum += math.Log1p(c)
			}
		}
		n := float64(len(logs))
		for _, x := range logs {
			squares += (x - sum/n) * (x - sum/n)
		}
		if squares == 0 {
			continue
		}
		for i, c := range counts {
			out[i*DegreeColumns+w] = float32((math.Log1p(c) - sum/n) / math.Sqrt(squares/n) * scale)
		}
	}
	return out
}

// VectorsAt is Vectors, with the popularity of candidates as of an earlier time than the cut, so
// that their scores do not know what came after it. Such a time needs all users loaded. The
// vectors of an import have the popularity as of its cut at all times.
func (d *Dataset) VectorsAt(ms int64) Vectors {
	v, m := d.Vectors(), &d.Whole().meta
	if v.Recent == nil || ms >= m.CutMS {
		return v
	}
	degrees := NewDegrees(m.Items, m.Positive, ms)
	for u := m.HeldoutUsers; u < m.Users; u++ {
		q := d.Whole().Actions(u)
		degrees.Add(&q)
	}
	v.Recent = degrees.Columns(m.Fitted, m.VectorDim)
	return v
}
