// The table of known instructions. Each is listed under its full name, so the interpreter never
// ignores a modifier such as .ftz or .sat.
#pragma once
#include <unordered_map>
#include <utility>

#include "warp.h"

namespace emulation::ptx {
struct Form {
  // shape spells the operands, with r for a writable register and v for any value: "{r,r},[v]".
  std::string shape;
  Execute execute;
  Flow flow;
};

struct InstructionSet : std::unordered_map<std::string, std::vector<Form>> {
  void add(const std::string &name, const std::string &shape, Execute execute,
           Flow flow = Flow::next) {
    (*this)[name].push_back({shape, execute, flow});
  }

  // add_lanewise defines an instruction by a lambda that computes one lane's result. The lambda's
  // signature gives the types of the operands. It also runs for inactive lanes, so it must not
  // trap.
  template <class F> void add_lanewise(const std::string &name, F);
};

template <class F, class Signature = decltype(+F())> struct Lanewise;
template <class F, class Result, class... Source> struct Lanewise<F, Result (*)(Source...)> {
  static constexpr size_t sources = sizeof...(Source);

  template <size_t... N>
  static void compute(Register out, Warp &w, const Instruction &i, std::index_sequence<N...>) {
    const Register in[] = {w.operand(i, 1 + N)...};
#pragma GCC ivdep // out may be one of the sources, but lanes are independent
    for (int lane = 0; lane < warp_size; lane++)
      out.set(lane, F()(in[N].template get<Source>(lane)...));
  }

  static void execute(Warp &w, const Instruction &i, Lanes active) {
    Register result = w.operand(i, 0);
    Row low, high;
    compute(active == all_lanes ? result : Register{low, high}, w, i,
            std::make_index_sequence<sources>());
    if (active == all_lanes) return;
    blend(result.low, low, active);
    if constexpr (sizeof(Result) == 8) blend(result.high, high, active);
  }

  static void blend(Row &to, const Row &from, Lanes active) {
    for (int lane = 0; lane < warp_size; lane++) {
      uint32_t chosen = -(active >> lane & 1);
      to[lane] = (from[lane] & chosen) | (to[lane] & ~chosen);
    }
  }
};

template <class F> void InstructionSet::add_lanewise(const std::string &name, F) {
  std::string shape = "r";
  for (size_t n = 0; n < Lanewise<F>::sources; n++) shape += ",v";
  add(name, shape, Lanewise<F>::execute);
}

// suffix returns the PTX name of a type, such as ".s32", and bits_suffix that of its size: ".b32".
template <class T> std::string suffix() {
  return std::string(std::is_floating_point_v<T> ? ".f"
                     : std::is_signed_v<T>       ? ".s"
                                                 : ".u")
      .append(std::to_string(8 * sizeof(T)));
}
template <class T> std::string bits_suffix() {
  return std::string(".b").append(std::to_string(8 * sizeof(T)));
}

void add_integer_instructions(InstructionSet &set);
void add_float_instructions(InstructionSet &set);
void add_move_instructions(InstructionSet &set);
void add_memory_instructions(InstructionSet &set);
void add_control_instructions(InstructionSet &set);
void add_tensor_instructions(InstructionSet &set);
} // namespace emulation::ptx
