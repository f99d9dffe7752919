package engine

import "github.com/ringleader-dev/ringleader/device"

// SGD and Lion have no second moment, and the engine reserves no memory for it: m2 is empty. In
// digests, checkpoints and transfers, their states have zeros in its place.

// momentsInMemory returns the moments that the optimizer needs.
func (e *Engine) momentsInMemory() []*device.F32 {
	if e.what.Optimizer.IsAdam() {
		return []*device.F32{&e.m1, &e.m2}
	}
	return []*device.F32{&e.m1}
}

// hashMissingMoment sets missingHash. It reads the zeros of m1, before the first state is written.
func (e *Engine) hashMissingMoment() {
	if e.m2.N < e.m1.N {
		e.missingHash = e.hashVector(e.m1, 2*uint64(e.m1.N))
	}
}

// downloadPart copies elements of a vector of the state to the host, from element lo on.
func (e *Engine) downloadPart(into []float32, vector device.F32, lo int) {
	if vector.N == 0 {
		clear(into)
		return
	}
	device.Download(e.copier, into, vector.Slice(lo, lo+len(into)))
}
