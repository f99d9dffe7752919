package runs

import (
	"cmp"
	"io"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// openDevice opens the device of --device, or the CPU if it has no name.
func openDevice(o backends.DeviceOptions, warn io.Writer) (device.Device, error) {
	o.Name = cmp.Or(o.Name, "cpu")
	dev, err := backends.OpenDevice(o)
	if err == nil {
		printAdvice(warn, dev)
	}
	return dev, err
}

// quietTime is how long an evaluation shows no progress, so that a short one shows none.
const quietTime = 3 * time.Second

// showStages returns an evaluation.Options.Progress.
func showStages(show *progress.Display) func(stage string, done, users int) {
	began := time.Now()
	return func(stage string, done, users int) {
		if time.Since(began) > quietTime {
			show.Update(progress.State{Step: ringleader.Step(done), Steps: ringleader.Step(users), Unit: stage + ": users"})
		}
	}
}
