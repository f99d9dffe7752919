package devices

import (
	"cmp"
	"fmt"
	"path"
	"runtime"

	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// A program computes on a GPU with its own library. The state of its job, and the sums, are on the
// CPU.

// programLanes is how many processes of a program share a GPU, if a user does not choose: some read
// and copy data while another one computes.
const programLanes = 4

// OpenProgramHost opens the CPU for the state of programs that compute on a GPU. It returns nil if
// dev has the state itself.
func OpenProgramHost(dev device.Device, o DeviceOptions) (device.Device, error) {
	if _, shares := device.As[device.Sharer](dev); shares {
		return nil, nil
	}
	return openHostCPU(o)
}

// openHostCPU opens the CPU beside a GPU. Its lanes are the processes of a program. They leave the
// cores idle, so sums and updates use all cores.
func openHostCPU(o DeviceOptions) (device.Device, error) {
	return cpu.Open(cpu.Options{Lanes: cmp.Or(o.Lanes, programLanes), Threads: runtime.GOMAXPROCS(0)})
}

// programDevice is a GPU without our kernels: only programs can compute there.
type programDevice struct {
	device.Device // the CPU
	name          string
	cause         error // why the kernels do not run
}

// Name implements device.Device.
func (d programDevice) Name() string { return d.name }

// Class implements device.Device. It names the compiler and the kernels of the CPU, which updates
// the state. Workers with unlike GPUs find out when they open a program: its job has the hash of
// the first gradient.
func (d programDevice) Class() string {
	return numerics.OnHost(numerics.OnlyPrograms+path.Base(d.Device.Class()), runtime.GOARCH)
}

// Unwrap implements device.Wrapper.
func (d programDevice) Unwrap() device.Device { return d.Device }

// CheckKernels returns an error with the cause if nothing but programs can compute on a device.
func CheckKernels(d device.Device) error {
	if gpu, only := device.As[programDevice](d); only {
		return fmt.Errorf("this worker trains only programs on its GPU: %w", gpu.cause)
	}
	return nil
}

func openProgramDevice(o DeviceOptions, ordinal int, cause error) (device.Device, error) {
	if ordinal >= o.GPUs {
		return nil, fmt.Errorf("this machine has %d NVIDIA GPUs for programs; check nvidia-smi, and CUDA_VISIBLE_DEVICES or else /dev/nvidia*", o.GPUs)
	}
	host, err := openHostCPU(o)
	if err != nil {
		return nil, err
	}
	return programDevice{host, fmt.Sprintf("cuda:%d", ordinal), cause}, nil
}
