package program

import (
	"fmt"
	"sync/atomic"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/training/offload"
)

// The GPU of a PyTorch program computes the mean gradient (averager.go), and may apply a built-in
// optimizer (updater.go). The host is the reference for both, and takes over if the GPU differs.

var _ offload.Lane = (*gradients)(nil)

// Offloads implements offload.Lane.
func (g *gradients) Offloads() (a offload.Averager, u offload.Updater) {
	if g.averager != nil {
		a = g.averager
	}
	u, _ = g.executor.(offload.Updater)
	return a, u
}

func (p *Program) canOffload() bool { return p.Torch && !p.options.isOnHost() }

// trust decides whether the GPU does one kind of work. It outlives lanes and processes.
type trust struct {
	program *Program
	results atomic.Int64 // that the GPU has computed
	isOver  atomic.Bool
}

// ChoosePlace compares the GPU with the host in the worker's first step, and in checked steps.
func (t *trust) ChoosePlace(step ringleader.Step) offload.Place {
	switch {
	case t.isOver.Load():
		return offload.OnHost
	case t.results.Load() == 0 || t.program.isChecked(step) || t.program.isVerified(step):
		return offload.OnBoth
	}
	return offload.OnDevice
}

// Distrust leaves the work to the host after a difference.
func (t *trust) Distrust(step ringleader.Step, difference string) {
	text := fmt.Sprintf("step %d: a worker's GPU and its host differ in %s, so the host computes it from now on; test that GPU", step+1, difference)
	if t.results.Load() > 1 && t.program.options.VerifyEvery != 1 {
		text += fmt.Sprintf("; steps 1 to %d may be wrong: to be sure, train them again with how.verify.every: 1", step)
	}
	t.end(text)
}

// followRefusal leaves the work to the host because the GPU cannot do it.
func (t *trust) followRefusal(work, reason string) {
	t.end(fmt.Sprintf("a worker computes %s on the host, which is slower, because its GPU cannot: %s", work, reason))
}

func (t *trust) end(text string) {
	t.isOver.Store(true)
	t.program.note(text)
	t.program.warn(text)
}

// asPart returns the memory of numbers as an attachment. They must not change until it is sent.
func asPart[T int8 | int32 | int64 | float32](numbers []T) string {
	return unsafe.String((*byte)(unsafe.Pointer(unsafe.SliceData(numbers))), len(numbers)*int(unsafe.Sizeof(T(0))))
}
