package recommend

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// AddDays is importer.Add. It also computes the user vectors of the ranking requests on a device,
// if the data set keeps a model for them.
func AddDays(ctx context.Context, old dataset.Source, o importer.AddOptions, on devices.DeviceOptions, warn io.Writer) (_ dataset.Meta, err error) {
	var dev device.Device
	// Opening a GPU may restart the process, which must not have read a piped source by then.
	if strings.HasPrefix(on.Name, "cuda") {
		if dev, err = openDevice(on, warn); err != nil {
			return dataset.Meta{}, err
		}
	}
	o.OpenEmbedder = model.OpenCopiesOn(func() (_ device.Device, err error) {
		if dev == nil {
			dev, err = openDevice(on, warn)
		}
		return dev, err
	})
	meta, err := importer.Add(ctx, old, o)
	if dev != nil {
		err = errors.Join(err, dev.Close())
	}
	return meta, err
}
