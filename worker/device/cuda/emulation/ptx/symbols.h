// Assigns slots to the names and constants of one kernel, and lays out its shared memory.
#pragma once
#include <optional>
#include <unordered_map>

#include "ptx.h"

namespace emulation::ptx {
constexpr unsigned max_static_shared = 48 << 10, max_shared_alignment = 128;

// A SharedArray without bytes is the dynamic shared memory.
struct SharedArray {
  unsigned alignment, bytes;
};
using SharedArrays = std::map<std::string_view, SharedArray>;

struct Symbol {
  Slot slot;
  bool writable = false, wide = false;
};

class Symbols {
public:
  Symbols(Kernel &kernel, SharedArrays of_module);

  // Inline assembly declares its registers in a nested scope, where they hide the kernel's.
  void open_scope() { scopes.emplace_back(); }
  void close_scope() { scopes.pop_back(); }

  void declare_parameter(std::string_view name, unsigned bytes);
  void declare_register(std::string_view name, unsigned bytes);
  // declare_registers declares prefix0 to prefix(count-1), as in .reg .b32 %r<count>.
  void declare_registers(std::string_view prefix, unsigned count, unsigned bytes);
  void declare_shared(std::string_view name, SharedArray array) { unplaced[name] = array; }

  std::optional<Symbol> find(std::string_view name);
  Symbol constant(uint64_t value);
  // place_dynamic_shared completes the layout, after the kernel's last instruction.
  void place_dynamic_shared();

private:
  struct Range {
    unsigned count, bytes;
  };
  struct Scope {
    std::unordered_map<std::string_view, Symbol> names;
    std::map<std::string_view, Range> ranges;
  };
  std::optional<Symbol> find_in(Scope &scope, std::string_view name);
  Symbol place_shared(SharedArray array);

  Kernel &kernel;
  SharedArrays unplaced; // an array takes memory only in the kernels that use it
  std::vector<Scope> scopes{1};
  std::unordered_map<uint64_t, Slot> constants;
  Slot dynamic_shared;
};
} // namespace emulation::ptx
