package model

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/device"
)

// laneMemory is what the runners of all models keep from call to call, on one lane of a device.
type laneMemory struct {
	lane      device.Lane
	constants device.F64
	arena     arena
	// item vectors on their way to the device
	vectorRows, vectorRow []float32
}

// openLaneMemory copies constants to the device, and waits for the lane.
func openLaneMemory(dev device.Device, lane device.Lane, constants []float64) (*laneMemory, error) {
	buffer, err := device.Alloc[float64](dev, len(constants))
	if err != nil {
		return nil, fmt.Errorf("open runner: %w", err)
	}
	device.Upload(lane, buffer, constants)
	if err := lane.Sync(); err != nil {
		dev.Free(buffer.Addr)
		return nil, fmt.Errorf("open runner: %w", err)
	}
	return &laneMemory{lane: lane, constants: buffer, arena: arena{dev: dev}}, nil
}

// Close releases the runner's memory. The lane stays open.
func (m *laneMemory) Close() {
	m.arena.close()
	if m.constants.Addr != 0 {
		m.arena.dev.Free(m.constants.Addr)
	}
	m.constants = device.F64{}
}

// uploadRows copies the vectors of some items to the device; the first ones are candidates. The
// device never has the vectors of the whole catalogue, which may be larger than its memory. The
// vectors are multiplied by sqrt(V): the columns of unit vectors then have unit variance.
func (m *laneMemory) uploadRows(to device.Mat, vectors dataset.Vectors, items []int32, candidates int) {
	rows := device.View(m.arena.dev, to.Data)
	if rows == nil {
		m.vectorRows = slices.Grow(m.vectorRows[:0], to.Data.N)[:to.Data.N]
		rows = m.vectorRows
	}
	scale := rootOf(to.Cols)
	m.vectorRow = slices.Grow(m.vectorRow[:0], to.Cols)[:to.Cols]
	for i, item := range items {
		row := rows[i*to.Stride:][:to.Cols]
		read := dataset.Vectors.ReadRow
		if i < candidates {
			read = dataset.Vectors.ReadCandidate
		}
		for c, x := range read(vectors, int(item), m.vectorRow) {
			row[c] = scale * x
		}
	}
	device.Upload(m.lane, to.Data, rows)
}

func rootOf(n int) float32 { return float32(math.Sqrt(float64(n))) }

// loaded is a lane of its own with the parameters of a checkpoint on its device.
type loaded struct {
	dev    device.Device
	lane   device.Lane
	params device.F32
}

// loadTensors opens a lane, and lets it copy params, in the order of Tensors, to the device. It
// refuses parameters of another model.
func (p *parameters) loadTensors(dev device.Device, params []checkpoints.Tensor) (l loaded, err error) {
	flat, err := p.joinTensors(params)
	if err != nil {
		return l, err
	}
	l.dev = dev
	if l.lane, err = dev.NewLane(nil); err != nil {
		return l, fmt.Errorf("open lane: %w", err)
	}
	if l.params, err = device.Alloc[float32](dev, len(flat)); err != nil {
		return l, errors.Join(fmt.Errorf("place parameters: %w", err), l.lane.Close())
	}
	device.Upload(l.lane, l.params, flat)
	return l, nil
}

// unload releases the lane and the parameters.
func (l *loaded) unload() error {
	defer l.dev.Free(l.params.Addr)
	return l.lane.Close()
}

// joinTensors returns the parameters as one flat vector. It refuses those of another model.
func (p *parameters) joinTensors(params []checkpoints.Tensor) ([]float32, error) {
	if len(params) != len(p.tensors) {
		return nil, fmt.Errorf("parameters: %d tensors; the job's model has %d", len(params), len(p.tensors))
	}
	flat := make([]float32, p.length)
	for i, t := range p.tensors {
		if params[i].Name != t.Name || !slices.Equal(params[i].Shape, t.Shape) {
			return nil, fmt.Errorf("parameters: tensor %d is %s %v; the job's model has %s %v",
				i, params[i].Name, params[i].Shape, t.Name, t.Shape)
		}
		if len(params[i].Data) != t.Len() {
			return nil, fmt.Errorf("parameters: tensor %s has %d elements; its shape %v has %d",
				t.Name, len(params[i].Data), t.Shape, t.Len())
		}
		copy(flat[t.Offset:], params[i].Data)
	}
	return flat, nil
}

// checkBuffers refuses parameters and gradients of another length than the model's.
func (p *parameters) checkBuffers(params, grad device.F32) error {
	if params.N != p.length || grad.N != p.length {
		return fmt.Errorf("compute gradient: parameters of %d elements, gradient of %d, want %d",
			params.N, grad.N, p.length)
	}
	return nil
}
