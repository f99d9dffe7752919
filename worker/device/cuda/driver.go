//go:build cuda

package cuda

// #include <cuda.h>
import "C"

import (
	"fmt"

	"gorgonia.org/cu"
)

// oldestDriver is CUDA 12.0, as cuDriverGetVersion writes it. See scripts/cuda-kernels.sh.
const oldestDriver = 12000

// notReady is an unsupported that also matches ErrNoGPU or ErrDriver.
type notReady struct {
	kind error
	unsupported
}

func (n notReady) Unwrap() error { return n.kind }

// countGPUs opens the driver, unless it is open, and returns the number of GPUs, which is not 0.
// Open and List call it before any other function of the driver.
func countGPUs() (int, error) {
	var n C.int
	switch code := C.cuDeviceGetCount(&n); {
	case code == C.CUDA_ERROR_STUB_LIBRARY:
		return 0, notReady{ErrNoGPU, "no NVIDIA driver: libcuda.so.1 cannot be loaded; install a driver for CUDA 12 or newer, or pass the GPU to this container"}
	case code == C.CUDA_ERROR_NO_DEVICE, code == C.CUDA_SUCCESS && n == 0:
		return 0, notReady{ErrNoGPU, "the NVIDIA driver finds no GPU; check nvidia-smi and CUDA_VISIBLE_DEVICES"}
	case code == C.CUDA_ERROR_SYSTEM_DRIVER_MISMATCH, code == C.CUDA_ERROR_COMPAT_NOT_SUPPORTED_ON_DEVICE:
		return 0, notReady{ErrNoGPU, "libcuda.so.1 does not fit NVIDIA's kernel module; reboot after an update of the driver, and remove other copies from LD_LIBRARY_PATH"}
	case code == C.CUDA_ERROR_SYSTEM_NOT_READY:
		return 0, notReady{ErrDriver, unsupported("the NVIDIA driver does not start: cuInit returns " + nameResult(code) + "; start nvidia-fabricmanager")}
	case code != C.CUDA_SUCCESS:
		return 0, notReady{ErrDriver, unsupported(fmt.Sprintf("the NVIDIA driver does not start: cuInit returns %s; check nvidia-smi", nameResult(code)))}
	}
	if version := cu.Version(); version < oldestDriver {
		return 0, unsupported(fmt.Sprintf("the NVIDIA driver is for CUDA %d.%d; install one for CUDA 12 or newer (525 or later)", version/1000, version%1000/10))
	}
	return int(n), nil
}

// checkGPU refuses a GPU that the kernels cannot use. It creates no context, which would take
// memory or the whole GPU from other processes.
func checkGPU(dev cu.Device, o Options) error {
	major, minor, err := dev.ComputeCapability()
	if err != nil {
		return err
	}
	if _, err := imageSuffix(major, minor); err != nil || !o.Shared {
		return err
	}
	exclusive, err := isExclusive(dev)
	if exclusive {
		return unsupported("the GPU admits one process at a time; start the worker without --allow-programs, or run nvidia-smi --compute-mode=DEFAULT")
	}
	return err
}

func isExclusive(dev cu.Device) (bool, error) {
	mode, err := dev.Attribute(cu.ComputeMode)
	return err == nil && mode == C.CU_COMPUTEMODE_EXCLUSIVE_PROCESS, err
}

// DriverVersion returns the newest version of CUDA that the driver supports, or zeros.
func DriverVersion() (major, minor int) {
	var version C.int
	if C.cuDriverGetVersion(&version) != C.CUDA_SUCCESS {
		return 0, 0
	}
	return int(version) / 1000, int(version) % 1000 / 10
}
