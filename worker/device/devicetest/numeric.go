package devicetest

// toFloat64 converts x to float64.
//
//go:norace
func toFloat64(x []float32) []float64 {
	w := make([]float64, len(x))
	for i, v := range x {
		w[i] = float64(v)
	}
	return w
}

//go:norace
func dotProduct(a, b []float64) float64 {
	var s float64
	for i := range a {
		s += a[i] * b[i]
	}
	return s
}

//go:norace
func addVectors(a, b []float64) []float64 {
	s := make([]float64, len(a))
	for i := range a {
		s[i] = a[i] + b[i]
	}
	return s
}

// derivative returns the derivative of f with respect to *x, by central differences.
func derivative(f func() float64, x *float64) float64 {
	const h = 1e-5
	at := *x
	*x = at + h
	up := f()
	*x = at - h
	down := f()
	*x = at
	return (up - down) / (2 * h)
}

// numericGradient returns the derivative of f with respect to each element of x, which f reads.
func numericGradient(f func() float64, x []float64) []float64 {
	g := make([]float64, len(x))
	for i := range x {
		g[i] = derivative(f, &x[i])
	}
	return g
}

// addScaled adds factor*x to sum.
//
//go:norace
func addScaled(sum []float64, factor float64, x []float64) {
	for i, v := range x {
		sum[i] += factor * v
	}
}
