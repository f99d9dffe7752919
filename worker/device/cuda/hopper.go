//go:build cuda

package cuda

/*
#include <cuda.h>

enum { most_maps = 2, most_slots = 32 };

// A dense matrix of bfloat16.
struct mapped { uint64_t address, rows, cols; };

// launch_mapped launches a kernel whose first parameters are tensor maps. The maps use the box
// size and the layout that kernels/hopper/hopper.cuh expects.
static CUresult launch_mapped(CUfunction f, unsigned blocks, unsigned threads, unsigned shared, CUstream stream,
		const struct mapped *matrices, int count, uint64_t *slots, int slot_count) {
	CUtensorMap maps[most_maps];
	void *parameters[most_maps + most_slots];
	if (count > most_maps || slot_count > most_slots) return CUDA_ERROR_INVALID_VALUE;
	for (int i = 0; i < count; i++) {
		cuuint64_t size[] = {matrices[i].cols, matrices[i].rows}, row_bytes = 2 * matrices[i].cols;
		cuuint32_t box[] = {64, 64}, step[] = {1, 1};
		CUresult status = cuTensorMapEncodeTiled(&maps[i], CU_TENSOR_MAP_DATA_TYPE_BFLOAT16, 2, (void *)matrices[i].address,
			size, &row_bytes, box, step, CU_TENSOR_MAP_INTERLEAVE_NONE, CU_TENSOR_MAP_SWIZZLE_128B,
			CU_TENSOR_MAP_L2_PROMOTION_L2_256B, CU_TENSOR_MAP_FLOAT_OOB_FILL_NONE);
		if (status) return status;
		parameters[i] = &maps[i];
	}
	for (int i = 0; i < slot_count; i++) parameters[count + i] = &slots[i];
	return cuLaunchKernel(f, blocks, 1, 1, threads, 1, 1, shared, stream, parameters, NULL);
}
*/
import "C"

import (
	"errors"
	"fmt"
	"unsafe"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// This file has the calls of the driver that the kernels in kernels/hopper need, and that
// gorgonia.org/cu lacks.

// hopperShared is SHARED_BYTES of kernels/hopper/hopper.cuh.
const hopperShared = 227 << 10

// hopper describes a GPU that runs the kernels in kernels/hopper.
type hopper struct{ multiprocessors int }

// findHopper returns nil for other GPUs. The machine code runs only on compute capability 9.0, and
// needs clusters of blocks, which the emulated device lacks.
func findHopper(dev cu.Device, major, minor int) (*hopper, error) {
	if major != 9 || minor != 0 {
		return nil, nil
	}
	hasClusters, err1 := dev.Attribute(cu.DeviceAttribute(C.CU_DEVICE_ATTRIBUTE_CLUSTER_LAUNCH))
	multiprocessors, err2 := dev.Attribute(cu.MultiprocessorCount)
	if err := errors.Join(err1, err2); err != nil || hasClusters == 0 {
		return nil, err
	}
	return &hopper{multiprocessors}, nil
}

// handleOf returns the only field of a cu.Function.
func handleOf(f cu.Function) C.CUfunction {
	_ = [1]struct{}{}[unsafe.Sizeof(f)-unsafe.Sizeof(C.CUfunction(nil))]
	return *(*C.CUfunction)(unsafe.Pointer(&f))
}

func resultError(result C.CUresult) error {
	if result == C.CUDA_SUCCESS {
		return nil
	}
	return errors.New(nameResult(result))
}

// allowAllShared lets a kernel have hopperShared bytes of dynamic shared memory. The context must
// be current.
func allowAllShared(f cu.Function) error {
	result := C.cuFuncSetAttribute(handleOf(f), C.CU_FUNC_ATTRIBUTE_MAX_DYNAMIC_SHARED_SIZE_BYTES, hopperShared)
	if err := resultError(result); err != nil {
		return fmt.Errorf("allow %d bytes of shared memory: %w", hopperShared, err)
	}
	return nil
}

// launchMapped launches a call that has Maps. The context must be current.
func launchMapped(f cu.Function, blocks int, stream cu.Stream, c *kernel.Call) error {
	matrices := make([]C.struct_mapped, len(c.Maps))
	for i, m := range c.Maps {
		matrices[i] = C.struct_mapped{C.uint64_t(m.Data.Addr), C.uint64_t(m.Rows), C.uint64_t(m.Cols)}
	}
	return resultError(C.launch_mapped(handleOf(f), C.unsigned(blocks), C.unsigned(c.Threads), C.unsigned(c.Shared),
		C.CUstream(unsafe.Pointer(stream.C())), &matrices[0], C.int(len(matrices)), (*C.uint64_t)(&c.Slots[0]), C.int(len(c.Slots))))
}
