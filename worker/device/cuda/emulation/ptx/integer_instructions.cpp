// Integer arithmetic, comparisons, logic and shifts.
#include <algorithm>

#include "instructions.h"

namespace emulation::ptx {
namespace {
// Wrapping is an unsigned type that holds T, and whose overflow C++ defines.
template <class T> using Wrapping = std::conditional_t<sizeof(T) == 8, uint64_t, uint32_t>;

// The ISA leaves the result of a division by zero unspecified.
template <class T> T divide(T a, T b) {
  if (b == 0) return T(-1);
  if (std::is_signed_v<T> && b == T(-1)) return -Wrapping<T>(a); // the host would trap on overflow
  return a / b;
}

template <class T> T shift_right(T a, uint32_t n) {
  constexpr unsigned bits = 8 * sizeof(T);
  if constexpr (std::is_signed_v<T>) return a >> std::min(n, bits - 1);
  else return n < bits ? a >> n : 0;
}

template <class T> void add_arithmetic(InstructionSet &set) {
  using W = Wrapping<T>;
  std::string type = suffix<T>();
  set.add_lanewise("add" + type, [](W a, W b) -> T { return a + b; });
  set.add_lanewise("sub" + type, [](W a, W b) -> T { return a - b; });
  set.add_lanewise("mul.lo" + type, [](W a, W b) -> T { return a * b; });
  set.add_lanewise("mad.lo" + type, [](W a, W b, W c) -> T { return a * b + c; });
  set.add_lanewise("div" + type, [](T a, T b) { return divide(a, b); });
  set.add_lanewise("rem" + type, [](T a, T b) -> T { return a - W(divide(a, b)) * b; });
  set.add_lanewise("min" + type, [](T a, T b) { return a < b ? a : b; });
  set.add_lanewise("max" + type, [](T a, T b) { return a > b ? a : b; });
  set.add_lanewise("shr" + type, [](T a, uint32_t n) { return shift_right(a, n); });
  if constexpr (std::is_signed_v<T>) set.add_lanewise("neg" + type, [](W a) -> T { return -a; });
  if constexpr (sizeof(T) < 8)
    set.add_lanewise("mul.wide" + type, [](T a, T b) { return uint64_t(a) * uint64_t(b); });

  set.add_lanewise("setp.eq" + type, [](T a, T b) { return a == b; });
  set.add_lanewise("setp.ne" + type, [](T a, T b) { return a != b; });
  set.add_lanewise("setp.lt" + type, [](T a, T b) { return a < b; });
  set.add_lanewise("setp.le" + type, [](T a, T b) { return a <= b; });
  set.add_lanewise("setp.gt" + type, [](T a, T b) { return a > b; });
  set.add_lanewise("setp.ge" + type, [](T a, T b) { return a >= b; });
}

template <class T> void add_logic(InstructionSet &set, const std::string &type) {
  set.add_lanewise("and" + type, [](T a, T b) -> T { return a & b; });
  set.add_lanewise("or" + type, [](T a, T b) -> T { return a | b; });
  set.add_lanewise("xor" + type, [](T a, T b) -> T { return a ^ b; });
  set.add_lanewise("not" + type, [](T a) -> T { return ~a; });
}

// add_width adds the signed, unsigned and untyped instructions for the size of T.
template <class T> void add_width(InstructionSet &set) {
  std::string type = bits_suffix<T>();
  add_arithmetic<T>(set);
  add_arithmetic<std::make_signed_t<T>>(set);
  add_logic<T>(set, type);
  set.add_lanewise("shl" + type,
                   [](Wrapping<T> a, uint32_t n) -> T { return n < 8 * sizeof(T) ? a << n : 0; });
  for (const char *name : {"shr", "setp.eq", "setp.ne"})
    set[name + type] = set.at(name + suffix<T>());
}

void add_bit_fields(InstructionSet &set) {
  set.add_lanewise("bfi.b32", [](uint32_t field, uint32_t into, uint8_t position, uint8_t length) {
    if (position >= 32) return into;
    uint32_t mask = (length < 32 ? (1u << length) - 1 : ~0u) << position;
    return (into & ~mask) | (field << position & mask);
  });
  set.add_lanewise("bfi.b64", [](uint64_t field, uint64_t into, uint8_t position, uint8_t length) {
    if (position >= 64) return into;
    uint64_t mask = (length < 64 ? (uint64_t{1} << length) - 1 : ~uint64_t{0}) << position;
    return (into & ~mask) | (field << position & mask);
  });
  set.add_lanewise("bfind.shiftamt.u32", [](uint32_t a) { return a ? std::countl_zero(a) : -1; });
  set.add_lanewise("popc.b32", [](uint32_t a) { return std::popcount(a); });
  set.add_lanewise("brev.b32", [](uint32_t a) {
    uint32_t reversed = 0;
    for (int bit = 0; bit < 32; bit++) reversed |= (a >> bit & 1) << (31 - bit);
    return reversed;
  });
}
} // namespace

void add_integer_instructions(InstructionSet &set) {
  add_width<uint16_t>(set);
  add_width<uint32_t>(set);
  add_width<uint64_t>(set);
  add_logic<uint32_t>(set, ".pred");
  add_bit_fields(set);
}
} // namespace emulation::ptx
