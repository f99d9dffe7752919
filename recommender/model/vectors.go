package model

import (
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// vectorTable brings the frozen vectors of a pass's items to a device. It multiplies them by
// sqrt(V): the columns of unit vectors then have unit variance.
type vectorTable struct {
	dataset.Vectors
	dev      device.Device
	resident *residentVectors // nil: the device never has the whole table
}

// chosenRows are rows of a vectorTable on their way to the device. Buffers are reused.
type chosenRows struct {
	items      []int32
	candidates int // the first items are read as candidates
	index      device.I32

	isGathered bool      // host has the rows
	host       []float32 // pinned, if the device can pin that much
	freeHost   func()
}

func (c *chosenRows) release() {
	if c.freeHost != nil {
		c.freeHost()
	}
	c.host, c.freeHost = nil, nil
}

// choose does the host's part for the rows of some items. Any goroutine may call it.
func (t *vectorTable) choose(c *chosenRows, items []int32, candidates int) {
	c.items, c.candidates, c.isGathered = items, candidates, false
	if _, onHost := device.As[device.Hosted](t.dev); !onHost && !t.resident.isComplete() {
		t.gatherOnHost(c)
	}
}

func (t *vectorTable) gatherOnHost(c *chosenRows) {
	if n := len(c.items) * rowStride(t.Cols); n > len(c.host) {
		c.release()
		var err error
		if c.host, c.freeHost, err = device.AllocHost[float32](t.dev, n+n/4); err != nil {
			c.host = make([]float32, n+n/4)
		}
	}
	t.writeRows(c.host, rowStride(t.Cols), c.items, c.candidates)
	c.isGathered = true
}

func (t *vectorTable) writeRows(to []float32, stride int, items []int32, candidates int) {
	scale, scratch := rootOf(t.Cols), make([]float32, t.Cols)
	for i, item := range items {
		read := dataset.Vectors.ReadRow
		if i < candidates {
			read = dataset.Vectors.ReadCandidate
		}
		vector := read(t.Vectors, int(item), scratch)
		row := to[i*stride:][:len(vector)]
		for c, x := range vector {
			row[c] = scale * x
		}
	}
}

func rootOf(n int) float32 { return float32(math.Sqrt(float64(n))) }

// reserve returns the matrix that upload fills.
func (t *vectorTable) reserve(a *arena, c *chosenRows) device.Mat {
	c.index = takeBuffer[int32](a, len(c.items))
	return a.takeMatrix(len(c.items), t.Cols)
}

func (t *vectorTable) upload(lane device.Lane, to device.Mat, c *chosenRows) {
	if rows := device.View(t.dev, to.Data); rows != nil {
		t.writeRows(rows, to.Stride, c.items, c.candidates)
		return
	}
	if t.resident.gather(lane, to, c) {
		return
	}
	if !c.isGathered { // the device has taken the table's memory back
		t.gatherOnHost(c)
	}
	device.Upload(lane, to.Data, c.host[:to.Data.N])
}
