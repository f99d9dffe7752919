package device

// This file has the operators for weights that no longer change, such as a server's. They may add
// in another order than the operators of Dense, and the numerics class does not cover them. So
// nothing that decides a job's weights may use them.

// Frozen is a linear map z = x*w^T + bias with constant weights. Its operators run in the order of
// the lane that has made it, whose precision must be Float32. y must not overlap an operand.
type Frozen interface {
	// Linear: y = z.
	Linear(y, x Mat)
	// LinearGELU: y = GELU(z).
	LinearGELU(y, x Mat)
	// Cross is a layer of DCN v2, for a square w: y = x0*z + x, element by element.
	Cross(y, x0, x Mat)
}

// Freezer is a lane that computes faster with a copy of the weights in a layout of its own.
type Freezer interface {
	// Freeze returns nil if the lane has no faster way.
	Freeze(w Mat, bias F32) Frozen
}

// Freeze returns the map with the weights w[O,I] and bias[O], which must stay as they are for as
// long as the map is used. Unless the lane is a Freezer, the map calls the operators of Dense.
func Freeze(l Lane, w Mat, bias F32) Frozen {
	if freezer, ok := l.(Freezer); ok {
		if f := freezer.Freeze(w, bias); f != nil {
			return f
		}
	}
	return denseMap{l, w, bias}
}

type denseMap struct {
	on   Dense
	w    Mat
	bias F32
}

func (m denseMap) Linear(y, x Mat)     { m.on.Linear(y, x, m.w, m.bias) }
func (m denseMap) LinearGELU(y, x Mat) { m.on.LinearGELU(y, Mat{}, x, m.w, m.bias, Dropout{}) }

func (m denseMap) Cross(y, x0, x Mat) {
	m.Linear(y, x)
	m.on.Multiply(y, x0, y, x)
}

// Curves is a sum of piecewise linear functions, each from one number to a vector. A table has the
// vectors at the ends of their pieces, the knots.
type Curves interface {
	// Sum: y[r,:] = the sum over c of (1-s)*table[k,:] + s*table[k+1,:], with k = knots[r*C+c] and
	// s = shares[r,c], for shares of R x C.
	Sum(y Mat, knots I32, shares Mat)
}

// CurveFreezer is a lane that can sum curves. With other lanes, callers expand the numbers into the
// inputs of a linear map.
type CurveFreezer interface {
	// FreezeCurves copies a dense table from the host. It returns nil if the lane cannot sum
	// curves.
	FreezeCurves(table []float32, cols int) Curves
}

// FreezeCurves calls the method of a CurveFreezer, and returns nil for other lanes.
func FreezeCurves(l Lane, table []float32, cols int) Curves {
	if freezer, ok := l.(CurveFreezer); ok {
		return freezer.FreezeCurves(table, cols)
	}
	return nil
}
