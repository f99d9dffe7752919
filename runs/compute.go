package runs

import (
	"cmp"
	"context"
	"io"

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

// showStages returns an evaluation.Options.Progress.
func showStages(ctx context.Context) func(stage string, done, users int) {
	return func(stage string, done, users int) { progress.Report(ctx, stage+": users", done, users) }
}
