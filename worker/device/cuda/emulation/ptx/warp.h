// The state that instructions work on. A warp executes each instruction for all its lanes at once.
#pragma once
#include <type_traits>

#include "global_memory.h"
#include "shared_memory.h"

namespace emulation::ptx {
constexpr int warp_size = 32;
constexpr Lanes all_lanes = ~0u;

template <class F> void for_each_lane(Lanes lanes, F f) {
  for (; lanes; lanes &= lanes - 1) f(std::countr_zero(lanes));
}

// A Row holds 32 bits for each lane.
struct alignas(64) Row : std::array<uint32_t, warp_size> {};

// A Register keeps its halves apart, so that 32-bit instructions touch only the low row, and the
// host's compiler can vectorise them. A predicate is the lowest bit.
struct Register {
  Row &low, &high;

  template <class T> T get(int lane) const {
    if constexpr (sizeof(T) == 8) return std::bit_cast<T>(uint64_t(high[lane]) << 32 | low[lane]);
    else if constexpr (sizeof(T) == 4) return std::bit_cast<T>(low[lane]);
    else return static_cast<T>(low[lane]);
  }

  template <class T> void set(int lane, T value) const {
    if constexpr (sizeof(T) == 8) {
      low[lane] = static_cast<uint32_t>(std::bit_cast<uint64_t>(value));
      high[lane] = std::bit_cast<uint64_t>(value) >> 32;
    } else if constexpr (std::is_same_v<T, float>) {
      // The ISA leaves a single-precision NaN unspecified, so kernels must not rely on its payload.
      low[lane] = value != value ? 0x7FFFFFFF : std::bit_cast<uint32_t>(value);
    } else {
      low[lane] = value;
    }
  }

  void fill(uint64_t value) const {
    low.fill(static_cast<uint32_t>(value));
    high.fill(value >> 32);
  }

  Lanes true_lanes() const {
    Lanes lanes = 0;
    for (int lane = 0; lane < warp_size; lane++) lanes |= (low[lane] & 1) << lane;
    return lanes;
  }
};

// AsyncCopies are the cp.async operations that a thread has not yet waited for, oldest first.
struct AsyncCopies {
  struct Copy {
    const void *source;
    uint32_t target, size, source_size;
    uint64_t group;
  };
  std::vector<Copy> pending;
  uint64_t committed_groups = 0;
};

// A Path is a set of lanes that are at the same instruction.
struct Path {
  int pc;
  Lanes lanes;
};

struct Block;

struct Warp {
  Block *block;
  int index;
  std::vector<Row> low, high; // by slot
  std::vector<Path> paths;    // of the lanes that have not exited, ordered by pc
  std::array<AsyncCopies, warp_size> copies;

  Register at(Slot slot) { return {low[slot], high[slot]}; }
  Register operand(const Instruction &i, int n) { return at(i.operands[n]); }
};

struct Block {
  GlobalMemory global;
  SharedMemory shared{};
  std::vector<Warp *> warps{}; // in the order in which they run
  Counts counts{};
};
} // namespace emulation::ptx
