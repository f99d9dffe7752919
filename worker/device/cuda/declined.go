//go:build cuda

package cuda

import (
	"fmt"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/blaslt"
)

// declinedAdvice names no shape, so that all workers of a job send the same note. Package
// gpucheck looks for its first words.
const declinedAdvice = "cuBLASLt declined some of this model's matrix products, so slower kernels compute them; " +
	"another version of the library may accept them, but changes the numerics class"

// declinedProducts counts the matrix products for which cuBLASLt had no algorithm.
type declinedProducts struct {
	count  atomic.Int64
	latest atomic.Pointer[blaslt.Shape]
	report atomic.Pointer[func(string)] // nil once it has been called
}

func (p *declinedProducts) countProduct(s blaslt.Shape) {
	p.latest.Store(&s)
	p.count.Add(1)
	if report := p.report.Swap(nil); report != nil {
		(*report)(declinedAdvice)
	}
}

// ReportAdvice implements device.LateAdvisor.
func (d *gpu) ReportAdvice(report func(advice string)) { d.declined.report.Store(&report) }

// DeclinedProducts returns how many matrix products fell back to this package's kernels because
// cuBLASLt had no algorithm for them, and describes the latest one. It returns 0 for other devices.
func DeclinedProducts(d device.Device) (count int64, example string) {
	g, ok := d.(*gpu)
	if !ok || g.declined.count.Load() == 0 {
		return 0, ""
	}
	return g.declined.count.Load(), fmt.Sprintf("%+v", *g.declined.latest.Load())
}
