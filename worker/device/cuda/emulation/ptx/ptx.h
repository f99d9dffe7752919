// An interpreter for the PTX that nvcc generates. It follows NVIDIA's PTX ISA reference and knows
// nothing about the kernels' sources. This header is all that the emulated driver uses.
#pragma once
#include <array>
#include <cstdint>
#include <map>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace emulation::ptx {
// Error is thrown for PTX that cannot be loaded, and for a fault of a running kernel.
struct Error : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct Warp;
struct Instruction;

using Lanes = uint32_t; // one bit for each thread of a warp
using Execute = void (*)(Warp &, const Instruction &, Lanes active);

// A Slot numbers a register. Constants, parameters and special registers get slots too, so an
// instruction reads all of its operands in the same way.
using Slot = int;
constexpr Slot no_slot = -1;

// These registers occupy the first slots of every kernel, each with an x, a y and a z component.
enum SpecialSlot { tid = 0, ntid = 3, ctaid = 6, nctaid = 9, special_slots = 12 };

// Flow tells the scheduler how the lanes proceed at an instruction.
enum class Flow { next, branch, exit, warp_sync, block_sync };

struct Instruction {
  Execute execute = nullptr;
  Flow flow = Flow::next;
  Slot guard = no_slot;
  bool guard_negated = false;
  bool wide_result = false;         // the first operand is a 64-bit register
  std::array<Slot, 14> operands{};  // in source order, with vectors flattened
  std::array<int32_t, 2> offsets{}; // one for each [address+offset] operand
  int target = 0;                   // of a branch, as an index into Kernel::code
  int line = 0;
  const char *name = "";
};

struct Kernel {
  struct Parameter {
    Slot slot;
    unsigned bytes;
  };
  std::vector<Instruction> code;
  std::vector<Parameter> parameters;
  std::vector<std::pair<Slot, uint64_t>> constants;
  int slots = special_slots;
  unsigned static_shared = 0; // bytes; dynamic shared memory follows them
  unsigned max_threads = 1024;
};

using Module = std::map<std::string, Kernel>;

// parse_module decodes every instruction, so an unknown one is an error even if it never runs.
Module parse_module(std::string_view text);

struct Launch {
  std::array<unsigned, 3> grid, block;
  unsigned dynamic_shared;
  std::vector<uint64_t> arguments;
};

// Counts describe the work of one launch.
struct Counts {
  uint64_t read = 0, written = 0; // bytes of distinct 32-byte sectors; only with kernels=counted
  uint64_t mma = 0;               // tensor core instructions
  uint64_t bank_conflicts = 0;    // ldmatrix rows that had to wait for another row
};

// run_kernel runs the blocks of a launch one after another. The caller holds the device lock.
Counts run_kernel(const Kernel &kernel, const Launch &launch);
} // namespace emulation::ptx
