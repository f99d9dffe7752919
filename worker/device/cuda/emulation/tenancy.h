// A context's share of a device. With shared=FOLDER, each device has a file there, in which each
// context locks a slot and records its bytes. The lock ends with its process, so a killed process
// frees its memory. Callers hold the device lock.
#pragma once
#include <cstddef>
#include <cuda.h>

namespace emulation {
class Tenancy {
public:
  Tenancy() = default;
  Tenancy(const Tenancy &) = delete;
  ~Tenancy();
  // enter_device admits a new context, unless the device is full or taken.
  CUresult enter_device(CUdevice device);
  // claim_memory sets the sum of the context's allocations, or returns false if that does not fit.
  bool claim_memory(size_t allocated);
  size_t count_free_bytes() const;

private:
  struct Others {
    size_t contexts = 0, bytes = 0;
  };
  Others count_others() const;
  CUresult take_slot();
  bool record_bytes(size_t allocated);

  int file = -1; // -1: the device is not shared
  int slot = 0;
  size_t bytes = 0; // with those of the context itself
};
} // namespace emulation
