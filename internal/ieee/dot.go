package ieee

// DotProduct adds the products of two vectors in four lanes, in a fixed order, and rounds each
// product before. So the bits are the same at every place and on every machine. The training of
// rankers depends on them.
func DotProduct(a, b []float32) float32 { return addProducts(a, b[:len(a)]) }

func addProductsPlainly(a, b []float32) float32 {
	b = b[:len(a)]
	var s0, s1, s2, s3 float32
	for ; len(a) >= 4 && len(b) >= 4; a, b = a[4:], b[4:] {
		s0 += float32(a[0] * b[0])
		s1 += float32(a[1] * b[1])
		s2 += float32(a[2] * b[2])
		s3 += float32(a[3] * b[3])
	}
	for i := range a {
		s0 += float32(a[i] * b[i])
	}
	return (s0 + s1) + (s2 + s3)
}
