// Opens NVIDIA's driver at the first call of the driver API. scripts/cuda-loader.sh appends a
// FORWARD for each function of cuda.h, and compiles the result into a static libcuda.a.
#include <cuda.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>

static void *driver;
static CUresult driver_status = CUDA_ERROR_STUB_LIBRARY; // as NVIDIA's stub says without a driver

// gorgonia.org/cu calls cuInit before main, and ends the process if that fails.
CUresult cuInit(unsigned flags) { return CUDA_SUCCESS; }

static void open_driver(void) {
  driver = dlopen("libcuda.so.1", RTLD_LAZY | RTLD_LOCAL);
  __typeof__(cuInit) *init = driver ? dlsym(driver, "cuInit") : NULL;
  if (init) driver_status = init(0);
}

// find_function sets *function to the driver's function, or returns an error code.
static CUresult find_function(const char *name, void *_Atomic *function) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, open_driver);
  if (driver_status != CUDA_SUCCESS) return driver_status;
  *function = dlsym(driver, name);
  return *function ? CUDA_SUCCESS : CUDA_ERROR_CALL_REQUIRES_NEWER_DRIVER;
}

#define FORWARD(name, parameters, arguments) \
  CUresult name parameters { \
    static void *_Atomic function; \
    CUresult status = function ? CUDA_SUCCESS : find_function(#name, &function); \
    return status ? status : ((__typeof__(name) *)function)arguments; \
  }
