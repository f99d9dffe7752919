//go:build cuda

package cuda

/*
#cgo LDFLAGS: -ldl
#include <cuda.h>
#include <dlfcn.h>

// name_result asks the driver directly, because the loader forwards no call after cuInit has failed.
static const char *name_result(CUresult result) {
	const char *name = NULL;
	void *driver = dlopen("libcuda.so.1", RTLD_LAZY | RTLD_NOLOAD);
	if (!driver) return NULL;
	__typeof__(cuGetErrorName) *get_name = dlsym(driver, "cuGetErrorName");
	if (get_name) get_name(result, &name);
	dlclose(driver);
	return name;
}
*/
import "C"

import (
	"errors"
	"fmt"
	"strings"

	"gorgonia.org/cu"
)

const findOthers = "nvidia-smi lists the processes on the GPU: end one, or choose a different GPU"

// remedies explain the errors with which a GPU does not open.
var remedies = map[C.CUresult]string{
	C.CUDA_ERROR_OUT_OF_MEMORY: "the GPU's memory is full; " + findOthers,
	C.CUDA_ERROR_DEVICE_UNAVAILABLE: "the GPU is busy, and its compute mode admits no further process; " +
		"end the other process, start only one worker for each GPU, or run nvidia-smi --compute-mode=DEFAULT",
	C.CUDA_ERROR_JIT_COMPILER_NOT_FOUND: "this GPU needs the driver's libnvidia-ptxjitcompiler.so.1; install it, or pass it to this container",
	C.CUDA_ERROR_ECC_UNCORRECTABLE:      "the GPU's memory has a fault; see nvidia-smi -q -d ECC, and reset the GPU",
}

// nameResult returns the name of an error as NVIDIA's documentation has it, and its number.
func nameResult(result C.CUresult) string {
	if name := C.name_result(result); name != nil {
		return fmt.Sprintf("%s (%d)", C.GoString(name), int(result))
	}
	return fmt.Sprintf("error %d of the driver", int(result))
}

// namedError is an error of gorgonia.org/cu with NVIDIA's name in its text. That package has names
// of its own, and none for recent errors.
type namedError struct {
	cause error
	text  string
}

func (e namedError) Error() string { return e.text }
func (e namedError) Unwrap() error { return e.cause }

// nameError makes a namedError of the driver's errors, and returns others and nil as they are.
func nameError(err error) error {
	if err == nil {
		return nil
	}
	result := cu.Success
	if !errors.As(err, &result) {
		return err
	}
	return namedError{err, strings.ReplaceAll(err.Error(), result.Error(), nameResult(C.CUresult(result)))}
}

// addRemedy is nameError for a GPU that does not open.
func addRemedy(err error) error {
	result := cu.Success
	if errors.As(err, &result) && remedies[C.CUresult(result)] != "" {
		return fmt.Errorf("%w: %s", nameError(err), remedies[C.CUresult(result)])
	}
	return nameError(err)
}
