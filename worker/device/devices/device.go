// Package devices opens the CPU or the GPU that --device names.
package devices

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// DeviceNames describes the values of DeviceOptions.Name, for help and error texts.
const DeviceNames = "cpu, or cuda:0, cuda:1, ... (see 'ringleader devices')"

// DeviceOptions selects a device. The fields are named after flags of the command line.
type DeviceOptions struct {
	Name        string // cpu, cuda or cuda:N
	ISA         string // cap on a CPU's instruction set; empty: no cap
	OwnProducts bool   // a GPU multiplies with this program's kernels, not with cuBLASLt
	Lanes       int    // shards computed at the same time; 0: the device's default
	// GPUs is how many GPUs the machine has for programs. If it is not 0, a GPU on which the
	// kernels cannot run is opened for programs alone, unless its driver does not start.
	GPUs int
	// OnlyPrograms leaves a GPU to programs, even if the kernels could run there.
	OnlyPrograms bool
	// Watcher hears of the first uses of a GPU; optional.
	Watcher device.FirstUseWatcher
}

// OpenDevice opens a CPU or a GPU.
func OpenDevice(o DeviceOptions) (device.Device, error) {
	dev, err := openDevice(o)
	if err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	return dev, nil
}

func openDevice(o DeviceOptions) (device.Device, error) {
	if o.Name == "cpu" {
		if o.OwnProducts {
			return nil, fmt.Errorf("--own-products: allowed for GPUs only; --device is %q", o.Name)
		}
		if o.OnlyPrograms {
			return nil, fmt.Errorf("--only-programs: allowed for GPUs only; --device is %q", o.Name)
		}
		return cpu.Open(cpu.Options{Lanes: o.Lanes, ISA: o.ISA})
	}
	ordinal, ok := parseOrdinal(o.Name)
	if !ok {
		return nil, fmt.Errorf("--device %q: allowed: %s", o.Name, DeviceNames)
	}
	if o.ISA != "" {
		return nil, fmt.Errorf("--isa %q: allowed for CPUs only; --device is %q", o.ISA, o.Name)
	}
	dev, err := openGPU(o, ordinal)
	if err != nil {
		return nil, fmt.Errorf("--device %q: %w", o.Name, err)
	}
	return dev, nil
}

func openGPU(o DeviceOptions, ordinal int) (device.Device, error) {
	if o.OnlyPrograms {
		return openProgramDevice(o, ordinal, errors.New("it was started with --only-programs"))
	}
	dev, err := cuda.Open(ordinal, cuda.Options{Lanes: o.Lanes, OwnProducts: o.OwnProducts, WarmUp: true, Shared: o.GPUs > 0, Watcher: o.Watcher})
	if errors.Is(err, cuda.ErrUnsupported) && !errors.Is(err, cuda.ErrDriver) && o.GPUs > 0 {
		return openProgramDevice(o, ordinal, err)
	}
	return dev, err
}

// parseOrdinal returns N of "cuda:N", and 0 of "cuda".
func parseOrdinal(name string) (int, bool) {
	if name == "cuda" {
		return 0, true
	}
	text, ok := strings.CutPrefix(name, "cuda:")
	n, err := strconv.ParseUint(text, 10, 16)
	return int(n), ok && err == nil
}
