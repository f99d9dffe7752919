package dataset

// A linear map of a number's ramps is a piecewise linear function of the number. So a server need
// not expand numbers into ramps: it interpolates between the map's results at the edges, the knots.
// A number with n ramps has n+1 such knots, and then one for a missing value.

// ProjectKnots returns a row of len(bias) results for each knot, and a last row of zeros. weights
// has a row of CountRamps elements for each result. The knots of the first number include the bias.
func (e *FeatureEncoding) ProjectKnots(weights, bias []float32) []float32 {
	cols, stride := len(bias), e.CountRamps()
	table := make([]float32, (stride+len(e.Numbers)+1)*cols)
	for c := range cols {
		row, offset, knot := weights[c*stride:], float64(bias[c]), 0
		for i := range e.Numbers {
			ramps := max(len(e.Numbers[i].Edges)-1, 0)
			sum := offset
			for _, w := range row[:ramps] {
				sum += float64(rampEnds[0] * w)
			}
			for k, w := range row[:ramps+1] {
				table[(knot+k)*cols+c] = float32(sum)
				sum += float64(w)
			}
			table[(knot+ramps+1)*cols+c] = float32(offset) + row[ramps]
			row, offset, knot = row[ramps+1:], 0, knot+ramps+2
		}
	}
	return table
}

// LocateNumbers is WriteRamps for the table of ProjectKnots, and for any number of impressions. For
// each number it writes a knot, and how far the number is on its way to the next one.
func (e *FeatureEncoding) LocateNumbers(knots []int32, shares, numbers []float32) {
	first := 0
	for f := range e.Numbers {
		edges := e.Numbers[f].Edges
		missing := first + max(len(edges), 1)
		for i := f; i < len(numbers); i += len(e.Numbers) {
			if IsMissingNumber(numbers[i]) || len(edges) == 0 {
				knots[i], shares[i] = int32(missing), 0
				continue
			}
			passed := countPassed(numbers[i], edges)
			knots[i], shares[i] = int32(first+passed), measureRise(numbers[i], edges, passed)
		}
		first = missing + 1
	}
}

// countPassed returns the number of ramps whose upper edge is at most x. Its loop compiles without
// a branch on the number, which a processor could not predict.
func countPassed(x float32, edges []float32) (passed int) {
	for n := len(edges); n > 1; n -= n / 2 {
		isAbove := 0
		if x >= edges[passed+n/2] {
			isAbove = 1
		}
		passed += n / 2 & -isAbove
	}
	return passed
}

// measureRise returns how far the first ramp that x has not passed has risen, from 0 to 1.
func measureRise(x float32, edges []float32, passed int) float32 {
	if passed+1 >= len(edges) || x <= edges[passed] {
		return 0
	}
	// in double precision, because the edges may be further apart than any float32
	low, high := float64(edges[passed]), float64(edges[passed+1])
	return float32((float64(x) - low) / (high - low))
}
