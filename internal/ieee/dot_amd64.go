package ieee

// addProducts is addProductsPlainly with the four lanes in one register of SSE.
//
//go:noescape
func addProducts(a, b []float32) float32
