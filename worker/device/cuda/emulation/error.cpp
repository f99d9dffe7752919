// Names of errors, and functions that are not emulated.
#include <cuda.h>

#include "fault.h"

struct Name {
  CUresult result;
  const char *text;
};
static const Name names[] = {
    {CUDA_SUCCESS, "no error"},
    {CUDA_ERROR_INVALID_VALUE, "invalid argument"},
    {CUDA_ERROR_OUT_OF_MEMORY, "out of memory"},
    {CUDA_ERROR_NOT_INITIALIZED, "initialization error"},
    {CUDA_ERROR_INVALID_DEVICE, "invalid device ordinal"},
    {CUDA_ERROR_INVALID_IMAGE, "device kernel image is invalid"},
    {CUDA_ERROR_INVALID_PTX, "a PTX JIT compilation failed"},
    {CUDA_ERROR_INVALID_CONTEXT, "invalid device context"},
    {CUDA_ERROR_FILE_NOT_FOUND, "file not found"},
    {CUDA_ERROR_INVALID_HANDLE, "invalid resource handle"},
    {CUDA_ERROR_ILLEGAL_STATE, "the operation cannot be performed in the present state"},
    {CUDA_ERROR_NOT_FOUND, "named symbol not found"},
    {CUDA_ERROR_NOT_READY, "device not ready"},
    {CUDA_ERROR_ILLEGAL_ADDRESS, "an illegal memory access was encountered"},
    {CUDA_ERROR_NOT_SUPPORTED, "operation not supported"},
    {CUDA_ERROR_UNKNOWN, "unknown error"},
};

static const Name *find(CUresult result) {
  for (auto &n : names)
    if (n.result == result) return &n;
  return nullptr;
}

extern "C" const char *emulation_name_result(int result); // stubs.sh generates it

CUresult CUDAAPI cuGetErrorName(CUresult result, const char **text) {
  *text = emulation_name_result(result);
  return *text ? CUDA_SUCCESS : CUDA_ERROR_INVALID_VALUE;
}
CUresult CUDAAPI cuGetErrorString(CUresult result, const char **text) {
  auto n = find(result);
  return *text = n ? n->text : nullptr, n ? CUDA_SUCCESS : CUDA_ERROR_INVALID_VALUE;
}

// Called by the stubs that stubs.sh generates.
extern "C" CUresult emulation_not_emulated(const char *name) {
  emulation::report("%s is not emulated", name);
  return CUDA_ERROR_NOT_SUPPORTED;
}
