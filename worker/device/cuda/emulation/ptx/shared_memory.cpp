#include "shared_memory.h"

#include <algorithm>

namespace emulation::ptx {
void SharedMemory::reset(size_t size) {
  bytes.resize(size);
  writers.assign(size / cell_bytes, unwritten);
  readers.assign(size / cell_bytes, 0);
}

void SharedMemory::sync_block() {
  for (Users &users : writers) users &= unwritten | copying;
  std::ranges::fill(readers, 0);
}

// The warp's code stays in the cell, because other warps still race with these accesses.
void SharedMemory::sync_warp(int warp) {
  Users own = user(warp, 0) & warp_bits;
  for (auto cells : {&writers, &readers})
    for (Users &users : *cells) users = (users & warp_bits) == own ? own : users;
}

void SharedMemory::begin_copy(uint32_t address, unsigned size, int warp, int lane) {
  size_t first = first_cell(address, size);
  for (unsigned n = 0; n < size; n += 4) write<4>(address + n, warp, lane);
  std::fill_n(&writers[first], size / cell_bytes, copying);
}

void *SharedMemory::end_copy(uint32_t address, unsigned size, int warp, int lane) {
  std::fill_n(&writers[address / cell_bytes], size / cell_bytes, user(warp, lane));
  return &bytes[address];
}

void SharedMemory::reject_address(size_t address, unsigned size) const {
  throw Error(std::string(address % size ? "misaligned" : "out-of-bounds") + " access to " +
              std::to_string(size) + " bytes at byte " + std::to_string(address) + " of " +
              std::to_string(bytes.size()) + " of shared memory");
}

void SharedMemory::reject(const char *verb, size_t address, Users others) {
  const char *why = others & copying     ? "before the wait for its cp.async"
                    : others & unwritten ? "before any thread has written it"
                    : others & warp_bits ? "in a race with another warp"
                                         : "in a race with another lane";
  throw Error(std::string(verb) + " byte " + std::to_string(address) + " of shared memory " + why);
}
} // namespace emulation::ptx
