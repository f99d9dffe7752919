// The state that a driver has for a process: who started it, what failed, and what is under way.
#pragma once

#include <ATen/core/LegacyTypeDispatch.h>
#include <ATen/core/Tensor.h>
#include <unistd.h>

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace strict {

inline const c10::Device kDevice(c10::kCUDA, 0);

// A Counter gets each launch, wait and copy. It is a function of Python.
using Counter = void (*)(const char* what, int64_t amount, const char* op);

class Driver {
 public:
  // The driver is never destroyed, because tensors outlive static objects.
  static Driver& get() {
    static auto* driver = new Driver;
    return *driver;
  }

  // Starts the driver, and returns false in a fork of a process that has started it.
  bool start() {
    pid_t none = 0;
    owner_.compare_exchange_strong(none, getpid());
    return isStartedHere();
  }
  bool isStartedHere() const { return owner_ == getpid(); }
  bool isStartedElsewhere() const { return owner_ != 0 && !isStartedHere(); }

  // Raises what each call of a broken driver raises.
  void check() {
    if (!start()) raise("CUDA error: initialization error");
    std::lock_guard lock(mutex_);
    if (is_failure_known_) raise(failure_);
  }

  // Returns the text that check would raise, or null.
  const char* readFailure() {
    if (!start()) return "initialization error";
    std::lock_guard lock(mutex_);
    return is_failure_known_ ? failure_.c_str() : nullptr;
  }

  // Makes the host wait for the device. Only now does it see results and failures.
  void wait(const char* op) {
    count("waits", 1, op);
    while (hangs_) pause();
    finishDownloads();
    {
      std::lock_guard lock(mutex_);
      is_failure_known_ = !failure_.empty();
    }
    check();
  }

  void fail(const char* text) {
    std::lock_guard lock(mutex_);
    failure_ = text;
  }
  void hang() { hangs_ = true; }

  void setCounter(Counter counter) { counter_ = counter; }
  void count(const char* what, int64_t amount, const char* op) const {
    if (counter_) counter_(what, amount, op);
  }

  // Lets values reach pinned memory as late as CUDA allows.
  void beginDownload(const at::Tensor& to, const at::Tensor& values) {
    std::lock_guard lock(mutex_);
    downloads_.emplace_back(to, values);
  }
  void finishDownloads() {
    std::unique_lock lock(mutex_);
    auto downloads = std::exchange(downloads_, {});
    lock.unlock();
    at::AutoDispatchBelowADInplaceOrView plain;
    for (auto& [to, values] : downloads) to.copy_(values);
  }

  void pin(const void* address, size_t bytes) {
    std::lock_guard lock(mutex_);
    pinned_[reinterpret_cast<uintptr_t>(address)] = bytes;
  }
  void unpin(const void* address) {
    std::lock_guard lock(mutex_);
    pinned_.erase(reinterpret_cast<uintptr_t>(address));
  }
  bool isPinned(const void* address) {
    std::lock_guard lock(mutex_);
    auto at = reinterpret_cast<uintptr_t>(address);
    auto range = pinned_.upper_bound(at);
    if (range == pinned_.begin()) return false;
    --range;
    return at - range->first < range->second;
  }

 private:
  [[noreturn]] static void raise(const std::string& text) {
    constexpr int kUnknown = 999;  // cudaErrorUnknown
    throw c10::AcceleratorError({__func__, __FILE__, __LINE__}, kUnknown, text);
  }

  std::atomic<pid_t> owner_ = 0;
  std::atomic<bool> hangs_ = false;
  Counter counter_ = nullptr;

  std::mutex mutex_;  // guards the fields below
  std::string failure_;
  bool is_failure_known_ = false;
  std::vector<std::pair<at::Tensor, at::Tensor>> downloads_;
  std::map<uintptr_t, size_t> pinned_;  // sizes by address
};

}  // namespace strict
