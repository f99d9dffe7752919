package timed

import "github.com/ringleader-dev/ringleader/worker/device"

// Product describes a matrix product C[M,N] = op(A) op(B) with inner size K.
type Product struct {
	M, N, K        int
	TransA, TransB bool
}

// FLOPs returns the number of multiplications and additions.
func (p Product) FLOPs() float64 { return 2 * float64(p.M) * float64(p.N) * float64(p.K) }

// blockRows is the number of rows of scores that the loss and attention compute at a time, because
// all scores would not fit into memory.
const blockRows = 128

func matMulProducts(dst, a device.Mat, transA, transB bool) []Product {
	p := Product{M: dst.Rows, N: dst.Cols, K: a.Cols, TransA: transA, TransB: transB}
	if transA {
		p.K = a.Rows
	}
	return []Product{p}
}

// linearProducts returns the product of a linear map.
func linearProducts(x, w device.Mat) []Product {
	return []Product{{M: x.Rows, N: w.Rows, K: x.Cols, TransB: true}}
}

// linearBackwardProducts returns the products for the gradients of the input and the weight,
// without those that are not wanted.
func linearBackwardProducts(dx, dw, dy, x device.Mat) (list []Product) {
	if !dx.IsZero() {
		list = append(list, Product{M: dy.Rows, N: x.Cols, K: dy.Cols})
	}
	if !dw.IsZero() {
		list = append(list, Product{M: dy.Cols, N: x.Cols, K: dy.Rows, TransA: true})
	}
	return list
}

// attentionProducts returns the two products of each head and block: the scores, and the weighted
// sum of values. A block needs only the scores up to its last row.
func attentionProducts(qkv device.Mat, seg device.Segments, heads int) (list []Product) {
	forEachBlock(qkv, seg, heads, func(rows, columns, d int) {
		list = append(list, Product{M: rows, N: columns, K: d, TransB: true}, Product{M: rows, N: d, K: columns})
	})
	return list
}

// attentionBackwardProducts returns five products of each head and block: the scores again, and the
// gradients of values, weights, queries and keys.
func attentionBackwardProducts(qkv device.Mat, seg device.Segments, heads int) (list []Product) {
	forEachBlock(qkv, seg, heads, func(rows, columns, d int) {
		scores := Product{M: rows, N: columns, K: d, TransB: true}
		values := Product{M: columns, N: d, K: rows, TransA: true}
		list = append(list, scores, scores, values, values, Product{M: rows, N: d, K: columns})
	})
	return list
}

func forEachBlock(qkv device.Mat, seg device.Segments, heads int, yield func(rows, columns, d int)) {
	if heads < 1 || len(seg.Host) == 0 {
		return // invalid arguments, which the device will report
	}
	d := qkv.Cols / 3 / heads
	for s := range seg.Count() {
		n := int(seg.Host[s+1] - seg.Host[s])
		for lo := 0; lo < n; lo += blockRows {
			hi := min(lo+blockRows, n)
			for range heads {
				yield(hi-lo, hi, d)
			}
		}
	}
}

// lossProducts returns the products with the pool (scores, gradient of the users and, if wanted,
// gradient of the items), and the same products with the positives of neighbouring tokens.
func lossProducts(dItems device.Mat, a *device.AllAction) (list []Product) {
	if a == nil || len(a.Seg.Host) == 0 || len(a.Lo) != len(a.Hi) || len(a.Lo) != int(a.Seg.Host[a.Seg.Count()]) {
		return nil
	}
	add := func(rows, columns int) {
		d := a.Users.Cols
		list = append(list, Product{M: rows, N: columns, K: d, TransB: true}, Product{M: rows, N: d, K: columns})
		if !dItems.IsZero() {
			list = append(list, Product{M: columns, N: d, K: rows, TransA: true})
		}
	}
	const neighbours = 32
	tokens := 0
	for s := range a.Seg.Count() {
		for first := int(a.Seg.Host[s]); first < int(a.Seg.Host[s+1]); first += neighbours {
			lo, hi, rows := int32(0), int32(0), 0
			for m := first; m < min(first+neighbours, int(a.Seg.Host[s+1])); m++ {
				if a.Lo[m] >= a.Hi[m] {
					continue
				}
				if rows++; rows == 1 {
					lo = a.Lo[m]
				}
				hi = a.Hi[m]
			}
			if tokens += rows; rows > 0 {
				add(rows, int(hi-lo))
			}
		}
	}
	for lo := 0; lo < tokens; lo += blockRows {
		add(min(blockRows, tokens-lo), a.Pool)
	}
	return list
}
