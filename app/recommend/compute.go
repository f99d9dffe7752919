package recommend

import (
	"cmp"
	"context"
	"io"

	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// openDevice opens the device of --device, or the CPU if it has no name.
func openDevice(o devices.DeviceOptions, warn io.Writer) (device.Device, error) {
	o.Name = cmp.Or(o.Name, "cpu")
	dev, err := devices.OpenDevice(o)
	if err == nil {
		printAdvice(warn, dev)
	}
	return dev, err
}

// showStages returns an evaluation.Options.Progress.
func showStages(ctx context.Context) func(stage string, done, users int) {
	return func(stage string, done, users int) { progress.Report(ctx, stage+": users", done, users) }
}
