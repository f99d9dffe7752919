// A storage of the device owns a storage of the host, and shows an address at which nothing is
// mapped. An operator computes on twins: tensors of the host with the same layout and values.
#pragma once

#include <ATen/SparseTensorImpl.h>
#include <c10/core/CPUAllocator.h>

#include <unordered_map>

#include "driver.h"

namespace strict {

struct DeviceMemory final : c10::Allocator {
  static DeviceMemory* get() {
    static auto* memory = new DeviceMemory;
    return memory;
  }

  // Returns the pointer of the device that owns a storage of the host.
  static c10::DataPtr conceal(const c10::Storage& host) {
    constexpr uintptr_t kBeyondAddressSpace = uintptr_t{1} << 62;
    auto address = reinterpret_cast<uintptr_t>(host.data());
    auto* shown = reinterpret_cast<void*>(address ? address | kBeyondAddressSpace : 0);
    auto* owned = new c10::Storage(host);
    std::lock_guard lock(get()->mutex_);
    get()->live_[owned] = {reinterpret_cast<uintptr_t>(shown), host.nbytes()};
    return {shown, owned, release, kDevice};
  }

  // Finds the storage that contains an address of the device, to check a kernel's accesses.
  bool findStorage(uintptr_t address, uintptr_t* begin, size_t* bytes) {
    std::lock_guard lock(mutex_);
    for (const auto& [_, range] : live_) {
      std::tie(*begin, *bytes) = range;
      if (address - *begin < *bytes) return true;
    }
    return false;
  }

  static const c10::Storage& reveal(const c10::Storage& device) {
    auto* host = device.data_ptr().cast_context<c10::Storage>(release);
    TORCH_CHECK(host, "the strict device has not allocated this memory");
    return *host;
  }

  c10::DataPtr allocate(size_t bytes) override {
    return conceal(c10::Storage({}, bytes, c10::GetCPUAllocator(), /*resizable=*/true));
  }
  void copy_data(void*, const void*, size_t) const override {
    TORCH_CHECK(false, "the strict device has no lazy clones");
  }

 private:
  static void release(void* host) {
    {
      std::lock_guard lock(get()->mutex_);
      get()->live_.erase(host);
    }
    delete static_cast<c10::Storage*>(host);
  }

  std::mutex mutex_;
  std::unordered_map<void*, std::pair<uintptr_t, size_t>> live_;  // each storage's address and size
};

// Twins pairs the tensors and storages of one call of an operator.
class Twins {
 public:
  c10::Storage toHost(const c10::Storage& device) {
    const c10::Storage& host = DeviceMemory::reveal(device);
    storages_.emplace(host.unsafeGetStorageImpl(), device);
    return host;
  }

  // A tensor that is passed twice has one twin, since kernels compare their arguments.
  at::Tensor toHost(const at::Tensor& device) {
    at::Tensor& twin = twins_[device.unsafeGetTensorImpl()];
    if (!twin.defined()) {
      twin = makeLike(device, c10::DispatchKey::CPU, c10::DispatchKey::SparseCPU);
      originals_[twin.unsafeGetTensorImpl()] = device;
      copyLayout(twin, device, [this](const auto& part) { return toHost(part); });
    }
    return twin;
  }

  c10::Storage toDevice(const c10::Storage& host) {
    c10::Storage& device = storages_[host.unsafeGetStorageImpl()];
    if (!device) {
      device = c10::Storage({}, host.nbytes(), DeviceMemory::conceal(host), DeviceMemory::get(), true);
    } else if (device.nbytes() != host.nbytes()) {  // the kernel has resized it
      device.set_data_ptr_noswap(DeviceMemory::conceal(host));
      device.set_nbytes(host.nbytes());
    }
    return device;
  }

  // Returns the original of a twin, with the layout that the kernel has left, or a new tensor.
  at::Tensor toDevice(const at::Tensor& host) {
    at::Tensor& device = originals_[host.unsafeGetTensorImpl()];
    if (!device.defined()) {
      device = makeLike(host, c10::DispatchKey::CUDA, c10::DispatchKey::SparseCUDA);
      twins_[device.unsafeGetTensorImpl()] = host;
    }
    copyLayout(device, host, [this](const auto& part) { return toDevice(part); });
    return device;
  }

 private:
  static at::SparseTensorImpl* asSparse(const at::Tensor& t) {
    return static_cast<at::SparseTensorImpl*>(t.unsafeGetTensorImpl());
  }

  at::Tensor makeLike(const at::Tensor& t, c10::DispatchKey dense, c10::DispatchKey sparse) {
    if (t.is_sparse()) {
      return at::detail::make_tensor<at::SparseTensorImpl>(c10::DispatchKeySet(sparse), t.dtype());
    }
    TORCH_CHECK(t.layout() == c10::kStrided, "the strict device lacks the layout ", t.layout());
    c10::Storage storage = t.is_cuda() ? toHost(t.storage()) : toDevice(t.storage());
    auto made = at::detail::make_tensor<c10::TensorImpl>(std::move(storage), c10::DispatchKeySet(dense), t.dtype());
    made._set_conj(t.is_conj());
    made._set_neg(t.is_neg());
    made._set_zero(t._is_zerotensor());
    return made;
  }

  // convert takes a tensor or a storage to the side of `to`.
  template <class Convert>
  static void copyLayout(const at::Tensor& to, const at::Tensor& from, Convert convert) {
    if (from.is_sparse()) {
      auto *target = asSparse(to), *source = asSparse(from);
      target->raw_resize_(source->sparse_dim(), source->dense_dim(), from.sizes());
      target->set_indices_and_values_unsafe(convert(source->indices()), convert(source->values()));
      target->set_coalesced(source->coalesced());
      return;
    }
    c10::Storage storage = convert(from.storage());
    if (!storage.is_alias_of(to.storage())) to.unsafeGetTensorImpl()->set_storage_keep_dtype(storage);
    if (to.sizes() != from.sizes() || to.strides() != from.strides() || to.storage_offset() != from.storage_offset()) {
      to.unsafeGetTensorImpl()->set_sizes_and_strides(from.sizes(), from.strides(), from.storage_offset());
    }
  }

  std::unordered_map<c10::TensorImpl*, at::Tensor> twins_, originals_;
  std::unordered_map<c10::StorageImpl*, c10::Storage> storages_;  // of the device, by the host's
};

}  // namespace strict
