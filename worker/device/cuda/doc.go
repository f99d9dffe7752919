// Package cuda implements device.Device on NVIDIA GPUs, with the kernels of kernels/*.cu and the
// CUDA driver API. It is compiled with the build tag cuda (make cuda, and all packages). In other
// builds, Open returns an error that says so. The first call of Open or List loads the driver
// (loader/loader.h).
//
// A lane is a CUDA stream. Operators queue their work and return immediately. Only operators that
// return a value wait for the GPU. Another lane may read the results of a lane after Sync.
//
// The bits of a result depend on the kernels and their compiler. The numerics class has a hash of
// both, and the GPU's architecture. Grids depend on shapes alone, so the size of the GPU does not
// change the bits of a kernel. If cuBLASLt is installed, it computes matrix products (package
// blaslt). The class then also names its version and the number of multiprocessors.
package cuda

import (
	"errors"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// ErrBuild is the error of builds without this backend.
var ErrBuild error = unsupported("this build has no kernels for GPUs: those of `make cuda` and `make package` have; programs train there with --allow-programs")

// ErrUnsupported matches the errors of a build, a driver or a GPU with which the kernels cannot
// run. A program may still compute on the GPU, with its own library.
var ErrUnsupported = errors.New("the kernels cannot run here")

// unsupported is an ErrUnsupported that names its cause and a remedy.
type unsupported string

func (u unsupported) Error() string { return string(u) }

func (unsupported) Is(target error) bool { return target == ErrUnsupported }

// Two kinds of ErrUnsupported may pass, for example later in a boot.
var (
	// ErrNoGPU matches the errors of a driver that is missing, does not fit, or finds no GPU.
	ErrNoGPU = errors.New("no GPU is found")
	// ErrDriver matches the errors of a driver that does not start, for any program.
	ErrDriver = errors.New("the driver does not start")
)

// Options configure a device.
type Options struct {
	// Lanes is the number of shards that the device computes concurrently. 0 means one, because a
	// single shard should fill the GPU.
	Lanes int
	// OwnProducts computes matrix products with this package's kernels even if cuBLASLt is
	// installed.
	OwnProducts bool
	// WarmUp makes Open compute small matrix products, so that cuBLASLt loads its kernels at this
	// time. Otherwise the first step loads them, which may take seconds while other workers wait.
	WarmUp bool
	// Shared says that other processes will use the GPU too. Open then refuses a GPU whose compute
	// mode would lock them out.
	Shared bool
	// Watcher, if it is not nil, hears of each first use from the beginning of Open on.
	Watcher device.FirstUseWatcher
}

// Info describes a GPU.
type Info struct {
	Name  string // the name that the command line uses: "cuda:0"
	Model string // "NVIDIA H100 80GB HBM3"
	Arch  string // "sm_90"
	Bytes int64  // size of the memory

	Class    string // numerics class
	Products string // what computes matrix products, and if it is not cuBLASLt, the reason
	Limit    error  // why no built-in model computes in bfloat16 there, or nil

	IsExclusive bool  // the GPU admits one process at a time
	NoLibrary   error // why no cuBLASLt computes correct products there, or nil
	NoPinning   error // why the driver pins no host memory, or nil

	// Problem is the reason why this process cannot open the GPU, for example that it is full or
	// that another process uses it exclusively. Class and Products are then empty.
	Problem error
}
