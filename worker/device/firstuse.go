package device

import "time"

// FirstUseLimit is how long a first use may take, unless a job's hang deadline is longer.
const FirstUseLimit = time.Minute

// FirstUse is a call in which a driver may load or compile the code of a kernel or a matrix
// product. That can take seconds, during which all lanes of the device may stand still.
type FirstUse struct {
	Number uint64 // counts the first uses of a device, from 1
	Name   string // of the kernel or product
}

// LazyLoader is a device that loads code when it is first used.
type LazyLoader interface {
	// PendingFirstUse returns the oldest first use that has not ended, or false. It never waits for
	// the device.
	PendingFirstUse() (FirstUse, bool)
}

// FirstUseWatcher follows the progress of a LazyLoader.
type FirstUseWatcher interface {
	// BeginFirstUse is called from any goroutine, with FirstUse.Name.
	BeginFirstUse(name string)
}
