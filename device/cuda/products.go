//go:build cuda

package cuda

import (
	"fmt"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/device/cuda/blaslt"
)

// openProducts opens cuBLASLt, or records why that is not possible. The context must be current.
func (d *gpu) openProducts(own bool) error {
	d.products = "kernels of this program"
	if own {
		return nil
	}
	library, err := blaslt.Open()
	if err != nil {
		d.products += fmt.Sprintf(", without cuBLASLt: %v", err)
		return nil
	}
	d.library = library
	multiprocessors, err := d.dev.Attribute(cu.MultiprocessorCount)
	if err != nil {
		return fmt.Errorf("count multiprocessors: %w", err)
	}
	fingerprint := library.Fingerprint
	if d.noBFloat16 != nil {
		fingerprint = library.FingerprintFloat32
	}
	algorithms, err := fingerprint()
	if err != nil {
		return err
	}
	d.class += fmt.Sprintf("/cublaslt-%s/%dsm-%s", library.Version(), multiprocessors, algorithms)
	d.products = fmt.Sprintf("cuBLASLt %s (%s)", library.Version(), library.File())
	return nil
}

// Products describes for users what computes the matrix products of a device of this package. It
// returns an empty string for other devices.
func Products(d device.Device) string {
	if g, ok := d.(*gpu); ok {
		return g.products
	}
	return ""
}

// maxPlans limits the number of plans that a lane keeps, because the number of tokens differs
// between shards. A plan depends only on its shape, so plans can be dropped and created again.
const maxPlans = 4096

// planFor returns the plan for a shape, or nil if cuBLASLt has no algorithm for it.
func (o op) planFor(s blaslt.Shape) *blaslt.Plan {
	l := o.l
	p, known := l.plans[s]
	if known || !o.OK() {
		return p
	}
	if len(l.plans) >= maxPlans {
		l.dropPlans()
	}
	err := l.dev.withContext(func() (err error) {
		if l.workspace == 0 {
			if l.workspace, err = l.dev.allocateZeroed(blaslt.Workspace); err != nil {
				return err
			}
		}
		p, err = l.dev.library.Plan(s)
		return err
	})
	if err != nil {
		o.Fail("plan a product of %d x %d x %d: %w", s.Rows, s.Cols, s.Inner, err)
		return nil
	}
	if l.plans == nil {
		l.plans = make(map[blaslt.Shape]*blaslt.Plan)
	}
	l.plans[s] = p
	return p
}

func (l *lane) dropPlans() {
	for _, p := range l.plans {
		if p != nil {
			p.Close()
		}
	}
	clear(l.plans)
}
