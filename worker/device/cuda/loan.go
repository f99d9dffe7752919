//go:build cuda

package cuda

import (
	"errors"
	"slices"
	"sync"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// A loan has at most this part of the free memory. The rest is for those who cannot end a loan:
// other processes, and the driver and cuBLASLt, which load kernels when they first need them.
const spareShare = 4

// loans are those of a GPU that have not ended.
type loans struct {
	mu  sync.Mutex // held while memory is lent or taken back
	all []*loan
}

// loan implements device.Loan.
type loan struct {
	dev  *gpu
	mu   sync.RWMutex // shared by users
	addr uintptr      // 0 after the end
}

// Lend implements device.Lender.
func (d *gpu) Lend(bytes int) device.Loan {
	d.loans.mu.Lock()
	defer d.loans.mu.Unlock()
	l := &loan{dev: d}
	err := d.withContext(func() error {
		free, _, err := cu.MemInfo()
		if err == nil && int64(bytes) <= free/spareShare {
			l.addr, err = d.allocateOnce(bytes)
		}
		return err
	})
	if err != nil || l.addr == 0 { // Sync reports a lost device
		return nil
	}
	d.loans.all = append(d.loans.all, l)
	return l
}

func (l *loan) Use(do func(addr uintptr)) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.addr != 0 {
		do(l.addr)
	}
	return l.addr != 0
}

func (l *loan) Return() {
	d := l.dev
	d.loans.mu.Lock()
	defer d.loans.mu.Unlock()
	if i := slices.Index(d.loans.all, l); i >= 0 {
		d.loans.all = slices.Delete(d.loans.all, i, i+1)
		_ = d.withContext(l.free) // Sync reports a lost device
	}
}

// free waits for the loan's users and their operators. The context must be current.
func (l *loan) free() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	addr := l.addr
	l.addr = 0
	return errors.Join(cu.Synchronize(), l.dev.freeMemory(addr))
}

// freeAll ends all loans. The context must be current, and the caller holds mu.
func (s *loans) freeAll() (err error) {
	for _, l := range s.all {
		err = errors.Join(err, l.free())
	}
	s.all = nil
	return err
}

// allocateZeroed is allocateOnce, but ends the loans rather than fail.
func (d *gpu) allocateZeroed(bytes int) (uintptr, error) {
	addr, err := d.allocateOnce(bytes)
	if !errors.As(err, new(*device.OutOfMemory)) {
		return addr, err
	}
	d.loans.mu.Lock()
	defer d.loans.mu.Unlock()
	if err := d.loans.freeAll(); err != nil {
		return 0, err
	}
	return d.allocateOnce(bytes)
}
