package scoring

import (
	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/internal/rowsum"
)

// DotProduct adds the products of two vectors in four lanes, in a fixed order, and rounds each
// product before. So the bits are the same at every place and on every machine. The training of
// rankers depends on them.
func DotProduct(a, b []float32) float32 { return ieee.DotProduct(a, b) }

// itemsAtATime is the number of items whose products are summed together. Their sums stay in the
// processor's cache.
const itemsAtATime = 256

// Columns holds the embeddings of items by column. So vector instructions can multiply a user with
// all items, which is several times as fast as DotProduct.
type Columns struct {
	items, dim int
	data       []float32 // dim x items
}

// NewColumns transposes embeddings that lie one after the other.
func NewColumns(embeddings []float32, dim int) *Columns {
	c := &Columns{items: len(embeddings) / dim, dim: dim, data: make([]float32, len(embeddings))}
	for i := range c.items {
		for k, x := range embeddings[i*dim : (i+1)*dim] {
			c.data[k*c.items+i] = x
		}
	}
	return c
}

// Elements returns the columns one after the other: dim x items.
func (c *Columns) Elements() []float32 { return c.data }

// Multiply sets dst[j][i] to the product of user j and item i. The users lie one after the other.
// It adds in the order of DotProduct, so the products are the same.
func (c *Columns) Multiply(users []float32, dst [][]float64) {
	var lanes [4][itemsAtATime]float32
	var sums [4]rowsum.Adder[float32]
	for lo := 0; lo < c.items; lo += itemsAtATime {
		n := min(itemsAtATime, c.items-lo)
		for j := range dst {
			clear(lanes[:])
			for lane := range sums {
				sums[lane].Sum = lanes[lane][:n]
			}
			for k, x := range users[j*c.dim:][:c.dim] {
				lane := k % 4
				if k >= c.dim/4*4 {
					lane = 0
				}
				sums[lane].Add(x, c.data[k*c.items+lo:])
			}
			for lane := range sums {
				sums[lane].Flush()
			}
			for i := range n {
				dst[j][lo+i] = float64((lanes[0][i] + lanes[1][i]) + (lanes[2][i] + lanes[3][i]))
			}
		}
	}
}
