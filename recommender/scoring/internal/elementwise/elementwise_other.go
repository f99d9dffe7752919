//go:build !amd64

package elementwise

// Activate computes no element.
func Activate(_, _ []float64) int { return 0 }

// Log1p computes no element.
func (*Table) Log1p([]float32, []float64) int { return 0 }

// Asinh computes no element.
func (*Table) Asinh(_, _ []float32, _, _ float64) int { return 0 }
