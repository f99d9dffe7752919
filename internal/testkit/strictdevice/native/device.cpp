// The library of the strict device, and its functions for strictdevice.py. It is one unit of
// compilation, because most of the compiler's time goes into the headers of PyTorch.
#include "launches.h"
#include "operators.h"

using strict::Driver;

C10_REGISTER_GUARD_IMPL(CUDA, strict::Guard)

namespace at {
C10_REGISTER_CLASS(CUDAHooksRegistry, CUDAHooks, strict::Hooks)
}

extern "C" {

void register_kernels() { strict::registerKernels(); }

// Takes the _cdata of a torch.Generator.
void set_default_generator(c10::GeneratorImpl* generator) {
  strict::Generator::getDefault() = at::Generator(c10::intrusive_ptr<c10::GeneratorImpl>::reclaim_copy(generator));
}

int start_driver() { return Driver::get().start(); }
int is_started_elsewhere() { return Driver::get().isStartedElsewhere(); }
void fail_kernel(const char* text) { Driver::get().fail(text); }
void hang_kernel() { Driver::get().hang(); }
void set_counter(strict::Counter counter) { Driver::get().setCounter(counter); }
void pin_memory(const void* address, size_t bytes) { Driver::get().pin(address, bytes); }

const char* read_failure() { return Driver::get().readFailure(); }

bool find_storage(uintptr_t address, uintptr_t* begin, size_t* bytes) {
  return strict::DeviceMemory::get()->findStorage(address, begin, bytes);
}

void count_launch(const char* kernel, int64_t touched) {
  Driver::get().count("launches", 1, kernel);
  Driver::get().count("touched", touched, kernel);
}

void unpin_memory(const void* address) {
  Driver::get().finishDownloads();
  Driver::get().unpin(address);
}
}
