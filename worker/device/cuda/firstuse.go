//go:build cuda

package cuda

import (
	"fmt"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/blaslt"
)

// code identifies what the driver may have to load: a product, or something with a name. Only
// cuBLASLt knows which products share a kernel, so each class of shapes counts.
type code struct {
	name        string
	shape       blaslt.Shape
	accumulates bool // the product adds to its result
}

func (c code) describe() string {
	if c.name != "" {
		return c.name
	}
	return fmt.Sprintf("a product of %d x %d x %d", c.shape.Rows, c.shape.Cols, c.shape.Inner)
}

// maxUsed bounds the record of used code, over all jobs.
const maxUsed = 16 * maxPlans

// firstUses records which code a GPU has used, and which first uses have not ended.
type firstUses struct {
	watcher device.FirstUseWatcher // may be nil

	mu      sync.Mutex
	used    map[code]bool
	count   uint64
	pending []device.FirstUse // oldest first
}

// beginUse precedes the calls that queue some code. The caller passes its result to endUse.
func (f *firstUses) beginUse(c code) (number uint64) {
	use := f.recordUse(c)
	if use.Number != 0 && f.watcher != nil {
		f.watcher.BeginFirstUse(use.Name)
	}
	return use.Number
}

// recordUse returns the zero value unless this is the code's first use.
func (f *firstUses) recordUse(c code) device.FirstUse {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.used[c] {
		return device.FirstUse{}
	}
	if f.used == nil || len(f.used) >= maxUsed {
		f.used = make(map[code]bool)
	}
	f.used[c] = true
	f.count++
	use := device.FirstUse{Number: f.count, Name: c.describe()}
	f.pending = append(f.pending, use)
	return use
}

func (f *firstUses) endUse(number uint64) {
	if number == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pending = slices.DeleteFunc(f.pending, func(use device.FirstUse) bool { return use.Number == number })
}

var _ device.LazyLoader = (*gpu)(nil)

// PendingFirstUse implements device.LazyLoader.
func (f *firstUses) PendingFirstUse() (device.FirstUse, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pending) == 0 {
		return device.FirstUse{}, false
	}
	return f.pending[0], true
}
