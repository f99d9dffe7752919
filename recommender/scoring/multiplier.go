package scoring

import (
	"errors"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// multiplier multiplies rows from the host with matrices on a device.
type multiplier struct {
	dev            device.Device
	lane           device.Lane
	memory         device.F32
	rows, products device.F32
	host           []float32 // the products
	isView         bool      // host is the device's own memory
}

// newMultiplier reserves memory for products of rows x dim with dim x columns.
func newMultiplier(dev device.Device, rows, dim, columns int) (_ *multiplier, err error) {
	m := &multiplier{dev: dev}
	if m.lane, err = dev.NewLane(nil); err != nil {
		return nil, err
	}
	if m.memory, err = device.Alloc[float32](dev, rows*(columns+dim)); err != nil {
		return nil, errors.Join(err, m.lane.Close())
	}
	m.products, m.rows = m.memory.Slice(0, rows*columns), m.memory.Slice(rows*columns, m.memory.N)
	m.host = device.View(dev, m.products)
	if m.isView = m.host != nil; !m.isView {
		m.host = make([]float32, m.products.N)
	}
	return m, nil
}

func (m *multiplier) setRows(rows []float32) { device.Upload(m.lane, m.rows, rows) }

// multiply returns the products of the rows from first up to end. They are valid until the next
// call.
func (m *multiplier) multiply(first, end int, columns device.Mat) ([]float32, error) {
	n, dim := end-first, columns.Rows
	rows := device.Matrix(m.rows.Slice(first*dim, end*dim), n, dim)
	m.lane.MatMul(device.Matrix(m.products.Slice(0, n*columns.Cols), n, columns.Cols), 1, rows, false, columns, false, 0)
	products := m.host[:n*columns.Cols]
	if !m.isView {
		device.Download(m.lane, products, m.products)
	}
	return products, m.lane.Sync()
}

func (m *multiplier) close() error {
	err := m.lane.Close()
	m.dev.Free(m.memory.Addr)
	return err
}
