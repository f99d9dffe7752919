//go:build !amd64

package pinnersage

func squaredDistances(items [][]float32) []float64 { return measurePlainly(items) }
