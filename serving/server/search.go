package server

import (
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/device"
)

// search scores all items with a matrix product of the device. The product adds numbers in an order
// of its own, so its scores differ from exact ones by at most searchError.
type search struct {
	dev                  device.Device
	lane                 device.Lane
	items, users, scores device.Mat
	host                 []float32 // the scores in host memory
}

// searchError is far above the rounding errors of inner products of unit vectors, and far below the
// differences of scores that matter.
const searchError = 1e-4

// newSearch opens a lane of the device. items has the item embeddings on the device, one in each
// column. Several searches share items.
func newSearch(dev device.Device, items device.Mat) (_ *search, err error) {
	s := &search{dev: dev, items: items}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("open search: %w", err), s.close())
		}
	}()
	if s.lane, err = dev.NewLane(nil); err != nil {
		return nil, err
	}
	if s.users, err = allocateMatrix(dev, tasksAtATime, items.Rows); err != nil {
		return nil, err
	}
	if s.scores, err = allocateMatrix(dev, tasksAtATime, items.Cols); err != nil {
		return nil, err
	}
	if s.host = device.View(dev, s.scores.Data); s.host == nil {
		s.host = make([]float32, s.scores.Data.N)
	}
	return s, nil
}

func allocateMatrix(dev device.Device, rows, cols int) (device.Mat, error) {
	b, err := device.Alloc[float32](dev, rows*cols)
	if err != nil {
		return device.Mat{}, err
	}
	return device.Matrix(b, rows, cols), nil
}

// freeMatrices releases those of the matrices that were allocated.
func freeMatrices(dev device.Device, matrices ...device.Mat) {
	for _, m := range matrices {
		if m.Data.Addr != 0 {
			dev.Free(m.Data.Addr)
		}
	}
}

// scoreItems returns the inner products of user embeddings with all items, users x items. They are
// valid until the next call.
func (s *search) scoreItems(users []float32) ([]float32, error) {
	n := len(users) / s.items.Rows
	scores := s.host[:n*s.items.Cols]
	device.Upload(s.lane, s.users.Data, users)
	s.lane.MatMul(s.scores.RowRange(0, n), 1, s.users.RowRange(0, n), false, s.items, false, 0)
	device.Download(s.lane, scores, s.scores.Data)
	return scores, s.lane.Sync()
}

func (s *search) close() error {
	freeMatrices(s.dev, s.users, s.scores)
	if s.lane == nil {
		return nil
	}
	return s.lane.Close()
}
