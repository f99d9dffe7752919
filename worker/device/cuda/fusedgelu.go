//go:build cuda

package cuda

import (
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// The numbers of kernels/hopper/fusedgelu.cu.
const geluTileRows, geluTileColumns, geluCluster = 128, 256, 2

// fusesGELU tells whether the kernels in kernels/hopper compute a product with the result y.
func (o op) fusesGELU(y device.Mat16, inner int) bool {
	return o.l.dev.hopper != nil && y.Rows > 0 && y.Cols > 0 && inner > 0
}

func (n narrow) LinearGELU(y, slope, x, w, bias device.Mat16, drop device.Dropout) {
	o := n.l.beginOp("Narrow.LinearGELU")
	o.checkLinear(y, x, w, bias)
	o.OptionalMat16("slope", slope, y.Rows, y.Cols)
	o.Dropout(drop)
	if o.fusesGELU(y, x.Cols) {
		o.launchFusedGELU(y, x.Cols, kernel.FusedGelu(x, w, y, slope, bias, y.Rows, y.Cols, x.Cols, drop))
		return
	}
	o.queueLinear(y, x, w, bias)
	o.launch(groupGrid(y.Rows*y.Cols), kernel.NarrowGelu(y, slope, y.Rows*y.Cols, drop))
}

func (n narrow) LinearGELUBackward(dx device.Mat16, dbias device.F32, dw device.Mat, dy, x, w, slope device.Mat16) {
	o := n.l.beginOp("Narrow.LinearGELUBackward")
	o.checkLinearBackward(dw, dy, x, w)
	o.Mat16("dx", dx, x.Rows, x.Cols)
	o.Mat16("slope", slope, x.Rows, x.Cols)
	device.CheckVec(o.Check, "dbias", dbias, x.Cols)
	if !o.fusesGELU(dx, dy.Cols) {
		o.queueLinearBackward(dx, dw, dy, x, w)
		o.queueColumnSums(dbias, dx, slope)
		return
	}
	o.queueLinearBackward(device.Mat16{}, dw, dy, x, w)
	count := ceilDiv(dx.Rows, geluTileRows)
	parts := onlyScratch[float32](o, count*dx.Cols)
	o.launchFusedGELU(dx, dy.Cols, kernel.FusedGeluBackward(dy, w, dx, parts, slope, dx.Rows, dx.Cols, dy.Cols))
	o.queueAddRowParts(parts, count, dbias)
}

// launchFusedGELU gives each multiprocessor a block, which takes tiles of y until none is left.
func (o op) launchFusedGELU(y device.Mat16, inner int, c kernel.Call) {
	tiles := ceilDiv(y.Rows, geluCluster*geluTileRows) * ceilDiv(y.Cols, geluTileColumns)
	clusters := min(tiles, max(o.l.dev.hopper.multiprocessors/geluCluster, 1))
	operations := 2 * y.Rows * y.Cols * inner
	o.launch(grid{clusters * geluCluster, 1}, c.WithShared(hopperShared).WithOperations(operations, operations))
}
