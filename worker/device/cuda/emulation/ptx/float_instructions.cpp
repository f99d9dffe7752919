// Floating-point arithmetic and comparisons.
#include <cmath>

#include "instructions.h"

namespace emulation::ptx {
namespace {
// add, sub and mul are deliberately unknown without .rn. The assembler may fuse those forms, so
// the PTX would not determine their results.
template <class T> void add_arithmetic(InstructionSet &set) {
  std::string type = suffix<T>();
  set.add_lanewise("add.rn" + type, [](T a, T b) { return a + b; });
  set.add_lanewise("sub.rn" + type, [](T a, T b) { return a - b; });
  set.add_lanewise("mul.rn" + type, [](T a, T b) { return a * b; });
  set.add_lanewise("div.rn" + type, [](T a, T b) { return a / b; });
  set.add_lanewise("fma.rn" + type, [](T a, T b, T c) { return std::fma(a, b, c); });
  set.add_lanewise("rcp.rn" + type, [](T a) { return 1 / a; });
  set.add_lanewise("sqrt.rn" + type, [](T a) { return std::sqrt(a); });
  set.add_lanewise("neg" + type, [](T a) { return -a; });
  set.add_lanewise("abs" + type, [](T a) { return std::fabs(a); });
  // These ignore a NaN operand, and order -0 before +0.
  set.add_lanewise("max" + type,
                   [](T a, T b) { return a > b || b != b || (a == b && std::signbit(b)) ? a : b; });
  set.add_lanewise("min" + type,
                   [](T a, T b) { return a < b || b != b || (a == b && std::signbit(a)) ? a : b; });
}

// With a NaN operand, the comparisons that end in u (unordered) are true, and the others false.
template <class T> void add_comparisons(InstructionSet &set) {
  std::string type = suffix<T>();
  set.add_lanewise("setp.eq" + type, [](T a, T b) { return a == b; });
  set.add_lanewise("setp.ne" + type, [](T a, T b) { return a < b || a > b; });
  set.add_lanewise("setp.lt" + type, [](T a, T b) { return a < b; });
  set.add_lanewise("setp.le" + type, [](T a, T b) { return a <= b; });
  set.add_lanewise("setp.gt" + type, [](T a, T b) { return a > b; });
  set.add_lanewise("setp.ge" + type, [](T a, T b) { return a >= b; });
  set.add_lanewise("setp.equ" + type, [](T a, T b) { return !(a < b || a > b); });
  set.add_lanewise("setp.neu" + type, [](T a, T b) { return a != b; });
  set.add_lanewise("setp.ltu" + type, [](T a, T b) { return !(a >= b); });
  set.add_lanewise("setp.leu" + type, [](T a, T b) { return !(a > b); });
  set.add_lanewise("setp.gtu" + type, [](T a, T b) { return !(a <= b); });
  set.add_lanewise("setp.geu" + type, [](T a, T b) { return !(a < b); });
  set.add_lanewise("setp.num" + type, [](T a, T b) { return !std::isunordered(a, b); });
  set.add_lanewise("setp.nan" + type, [](T a, T b) { return std::isunordered(a, b); });
}

float flush_subnormal(float x) { return std::fabs(x) < 0x1p-126f ? std::copysign(0.0f, x) : x; }

// approximate adds a repeatable error of up to `bound` to a result, unless a float holds it
// exactly.
float approximate(double exact, double bound) {
  float rounded = static_cast<float>(exact);
  if (rounded == exact || !std::isfinite(rounded)) return rounded;
  auto hash = static_cast<int32_t>(std::bit_cast<uint32_t>(rounded) * 0x9E3779B9u);
  return static_cast<float>(exact + bound * hash * 0x1p-31);
}

// The ISA only bounds the error of these instructions. They are inexact on purpose, so that no test
// passes on accuracy that a GPU does not promise. The bounds leave room for the final rounding.
void add_approximations(InstructionSet &set) {
  set.add_lanewise("ex2.approx.ftz.f32", [](float a) { // 2 units in the last place
    double exact = std::exp2(double(flush_subnormal(a)));
    return flush_subnormal(approximate(exact, exact * 0x1p-23));
  });
  set.add_lanewise("rcp.approx.ftz.f32", [](float a) { // 1 unit in the last place
    double exact = 1.0 / flush_subnormal(a);
    return flush_subnormal(approximate(exact, exact * 0x1p-25));
  });
  set.add_lanewise("rsqrt.approx.f32", [](float a) { // 2^-22.9, relative
    double exact = 1 / std::sqrt(double(a));
    return approximate(exact, exact * 0x1p-24);
  });
  set.add_lanewise("lg2.approx.f32", [](float a) { // 2^-22, absolute near a = 1 and else relative
    double exact = std::log2(double(a));
    return approximate(exact, std::fmax(std::fabs(exact), 1) * 0x3p-24);
  });
}
} // namespace

void add_float_instructions(InstructionSet &set) {
  add_arithmetic<float>(set);
  add_arithmetic<double>(set);
  add_comparisons<float>(set);
  add_comparisons<double>(set);
  add_approximations(set);
}
} // namespace emulation::ptx
