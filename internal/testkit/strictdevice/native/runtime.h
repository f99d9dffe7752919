// What PyTorch asks a backend for besides kernels: generators, pinned memory, a stream and events.
#pragma once

#include <ATen/CPUGeneratorImpl.h>
#include <ATen/detail/CUDAHooksInterface.h>
#include <c10/core/CPUAllocator.h>
#include <c10/core/impl/DeviceGuardImplInterface.h>
#include <c10/core/impl/alloc_cpu.h>

#include "driver.h"

namespace strict {

// A Generator gives other numbers than the host's generator with the same seed, as CUDA's does.
class Generator final : public c10::GeneratorImpl {
 public:
  Generator() : GeneratorImpl(kDevice, c10::DispatchKeySet(c10::DispatchKey::CUDA)) {
    set_current_seed(c10::default_rng_seed_val);
  }

  static at::Generator& getDefault() {
    static auto* generator = new at::Generator(at::make_generator<Generator>());
    return *generator;
  }

  void set_current_seed(uint64_t seed) override { source_.set_current_seed(~seed); }
  uint64_t current_seed() const override { return ~source_.current_seed(); }
  uint64_t seed() override { return ~source_.seed(); }
  void set_offset(uint64_t offset) override { source_.set_offset(offset); }
  uint64_t get_offset() const override { return source_.get_offset(); }
  void set_state(const c10::TensorImpl& state) override { source_.unsafeGetGeneratorImpl()->set_state(state); }
  c10::intrusive_ptr<c10::TensorImpl> get_state() const override { return source_.get_state().getIntrusivePtr(); }

 private:
  Generator* clone_impl() const override {
    auto* copy = new Generator;
    copy->set_state(*get_state());
    return copy;
  }

  at::Generator source_ = at::detail::createCPUGenerator();
};

// While a Draw exists, the host's kernels draw from a generator of the device. Passing the
// generator would not do: dropout, for one, has no such argument.
class Draw {
 public:
  explicit Draw(at::Generator device) : device_(std::move(device)) { host_.set_state(device_.get_state()); }
  ~Draw() {
    device_.set_state(host_.get_state());
    host_.set_state(before_);
  }

 private:
  at::Generator device_, host_ = at::detail::getDefaultCPUGenerator();
  at::Tensor before_ = host_.get_state();
};

struct PinnedMemory final : c10::Allocator {
  c10::DataPtr allocate(size_t bytes) override {
    Driver::get().check();
    void* address = c10::alloc_cpu(bytes);
    Driver::get().pin(address, bytes);
    return {address, address, release, c10::kCPU};
  }
  void copy_data(void* to, const void* from, size_t bytes) const override { default_copy_data(to, from, bytes); }

  static void release(void* address) {
    Driver::get().unpin(address);
    c10::free_cpu(address);
  }
};

// As with CUDA, even the question for devices starts the driver, which later forks cannot use.
struct Hooks final : at::CUDAHooksInterface {
  explicit Hooks(at::CUDAHooksArgs) {}

  bool isBuilt() const override { return true; }
  bool hasCUDA() const override { return Driver::get().start(); }
  bool isAvailable() const override { return hasCUDA(); }
  c10::DeviceIndex deviceCount() const override { return hasCUDA() ? 1 : 0; }
  void init() const override { Driver::get().check(); }
  bool hasPrimaryContext(c10::DeviceIndex) const override { return Driver::get().isStartedHere(); }
  c10::DeviceIndex current_device() const override { return 0; }
  c10::DeviceIndex getCurrentDevice() const override { return 0; }

  const at::Generator& getDefaultGenerator(c10::DeviceIndex) const override { return Generator::getDefault(); }
  at::Generator getNewGenerator(c10::DeviceIndex) const override { return at::make_generator<Generator>(); }

  bool isPinnedPtr(const void* address) const override { return Driver::get().isPinned(address); }
  c10::Allocator* getPinnedMemoryAllocator() const override {
    static auto* memory = new PinnedMemory;
    return memory;
  }
};

// There is one device with one stream, so an event has nothing to remember.
struct Guard final : c10::impl::DeviceGuardImplInterface {
  c10::DeviceType type() const override { return c10::kCUDA; }
  c10::DeviceIndex deviceCount() const noexcept override { return Driver::get().start() ? 1 : 0; }
  c10::Device getDevice() const override { return kDevice; }
  void uncheckedSetDevice(c10::Device) const noexcept override {}
  void setDevice(c10::Device device) const override {
    TORCH_CHECK(device.index() < 1, "CUDA error: invalid device ordinal");
  }
  c10::Device exchangeDevice(c10::Device device) const override {
    setDevice(device);
    return kDevice;
  }

  c10::Stream getStream(c10::Device) const override { return c10::Stream(c10::Stream::DEFAULT, kDevice); }
  c10::Stream getDefaultStream(c10::Device) const override { return getStream(kDevice); }
  c10::Stream exchangeStream(c10::Stream) const override { return getStream(kDevice); }

  void record(void**, const c10::Stream&, c10::DeviceIndex, c10::EventFlag) const override {}
  void block(void*, const c10::Stream&) const override {}
  bool queryEvent(void*) const override {
    Driver::get().finishDownloads();
    return true;
  }
  void synchronizeEvent(void*) const override { Driver::get().wait("synchronize"); }
  void synchronizeStream(const c10::Stream&) const override { Driver::get().wait("synchronize"); }
  void synchronizeDevice(c10::DeviceIndex) const override { Driver::get().wait("synchronize"); }
};

}  // namespace strict
