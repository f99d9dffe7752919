//go:build !amd64

package ieee

func addProducts(a, b []float32) float32 { return addProductsPlainly(a, b) }
