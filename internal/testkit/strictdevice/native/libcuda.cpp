// The strict device's libcuda.so.1: the few functions of NVIDIA's driver that load and launch PTX.
// The emulated GPU's interpreter runs the kernels on the memory of the strict device's tensors.
#include <cstring>
#include <mutex>

#include "configuration.h"
#include "launches.h"
#include "memory.h"
#include "ptx/ptx.h"

namespace {
namespace ptx = emulation::ptx;
using Function = ptx::Module::value_type;

enum Status {
  kSuccess = 0,
  kInvalidValue = 1,
  kInvalidDevice = 101,
  kInvalidContext = 201,
  kInvalidPtx = 218,
  kNotFound = 500,
  kIllegalAddress = 700,
  kUnknown = 999,
};

emulation::Configuration settings;
std::mutex interpreter_mutex;
bool has_faulted = false;
int primary_context; // only its address matters
thread_local void *current_context = nullptr;
thread_local std::string last_error;

Status refuse(Status status, const std::string &text) {
  last_error = text;
  return status;
}

Status check_context() {
  if (current_context != &primary_context) return refuse(kInvalidContext, "invalid device context");
  const char *failure = read_failure();
  if (failure) return refuse(has_faulted ? kIllegalAddress : kUnknown, failure);
  return kSuccess;
}

// Returns the bytes that the kernel has touched. As on a GPU, a fault only shows at the next wait.
uint64_t interpret(const Function &function, const ptx::Launch &launch) try {
  std::lock_guard lock(interpreter_mutex);
  ptx::Counts counts = ptx::run_kernel(function.second, launch);
  return counts.read + counts.written;
} catch (const ptx::Error &error) {
  has_faulted = true;
  fail_kernel(("CUDA error: kernel " + function.first + ", " + error.what()).c_str());
  return 0;
}
} // namespace

// The interpreter calls these functions.
namespace emulation {
const Configuration &configuration() { return settings; }

const Allocation *holding(uintptr_t address) {
  static Allocation found{};
  return find_storage(address, &found.address, &found.bytes) ? &found : nullptr;
}

const char *describe(uintptr_t address) {
  return holding(address) ? "inside a tensor's storage" : "outside of the device's tensors";
}
} // namespace emulation

#pragma GCC visibility push(default)
extern "C" {
// Counting the touched bytes slows a kernel down, so it is off unless the counts are written.
void set_counting(int counts) { settings.counts_kernels = counts; }

int cuGetErrorString(int, const char **text) {
  *text = last_error.c_str();
  return kSuccess;
}

int cuDeviceGet(int *device, int ordinal) {
  *device = 0;
  return ordinal ? refuse(kInvalidDevice, "invalid device ordinal") : kSuccess;
}

int cuDevicePrimaryCtxRetain(void **context, int) {
  *context = &primary_context;
  return kSuccess;
}

int cuCtxSetCurrent(void *context) {
  current_context = context;
  return kSuccess;
}

int cuCtxSynchronize() { return has_faulted ? kIllegalAddress : check_context(); }

int cuModuleLoadData(ptx::Module **module, const char *text) try {
  Status status = check_context();
  if (status == kSuccess) *module = new ptx::Module(ptx::parse_module(text));
  return status;
} catch (const ptx::Error &error) {
  return refuse(kInvalidPtx, std::string("a PTX JIT compilation failed: ") + error.what());
}

int cuModuleGetFunction(Function **function, ptx::Module *module, const char *name) {
  auto found = module->find(name);
  if (found == module->end()) return refuse(kNotFound, "named symbol not found");
  *function = &*found;
  return kSuccess;
}

int cuLaunchKernel(Function *function, unsigned grid_x, unsigned grid_y, unsigned grid_z,
                   unsigned block_x, unsigned block_y, unsigned block_z, unsigned shared,
                   void *stream, void **parameters, void **extra) {
  Status status = check_context();
  if (status != kSuccess) return status;
  const auto &[name, kernel] = *function;
  unsigned threads = block_x * block_y * block_z;
  bool is_empty = !grid_x || !grid_y || !grid_z || !threads;
  if (is_empty || threads > kernel.max_threads || stream || extra)
    return refuse(kInvalidValue, "invalid argument");

  ptx::Launch launch{{grid_x, grid_y, grid_z}, {block_x, block_y, block_z}, shared, {}};
  launch.arguments.resize(kernel.parameters.size());
  for (size_t i = 0; i < kernel.parameters.size(); i++)
    std::memcpy(&launch.arguments[i], parameters[i], kernel.parameters[i].bytes);
  count_launch(name.c_str(), interpret(*function, launch));
  return kSuccess;
}
}
#pragma GCC visibility pop
