// Tensor core instructions. The fragment layouts follow NVIDIA's CuTe (mma_traits_sm80.hpp and
// copy_traits_sm75.hpp in CUTLASS), so they are independent of ../../kernels/tensor.cuh.
#include <cstring>

#include "instructions.h"

namespace emulation::ptx {
namespace {
// layout tabulates a CuTe layout. Entry [value][lane] is the index of a fragment's element in its
// matrix: lane + 32*value is split into digits by the shape, and the digits are weighted by
// strides.
template <int Values, size_t N>
constexpr auto layout(const int (&shape)[N], const int (&strides)[N]) {
  std::array<std::array<uint8_t, warp_size>, Values> table{};
  for (int n = 0; n < Values * warp_size; n++)
    for (size_t digit = 0, rest = n; digit < N; rest /= shape[digit++])
      table[n / warp_size][n % warp_size] += rest % shape[digit] * strides[digit];
  return table;
}

constexpr int M = 16, N = 8, K = 16;
constexpr auto a_layout = layout<8>({4, 8, 2, 2, 2}, {32, 1, 16, 8, 128}); // m + M*k
constexpr auto b_layout = layout<4>({4, 8, 2, 2}, {16, 1, 8, 64});         // n + N*k
constexpr auto c_layout = layout<4>({4, 8, 2, 2}, {32, 1, 16, 8});         // m + M*n
constexpr auto loaded_layout = layout<8>({32, 2, 4}, {2, 1, 64});          // column + 8*row
constexpr auto transposed_layout = layout<8>({4, 8, 2, 4}, {16, 1, 8, 64});

void require_all_lanes(Lanes active) {
  if (active != all_lanes)
    throw Error(std::to_string(std::popcount(active)) + " lanes take part: want all 32");
}

// unpack_fragments reads a bfloat16 matrix from consecutive operands, which hold two values each.
void unpack_fragments(double *matrix, const auto &layout, Warp &w, const Instruction &i,
                      int first) {
  for (size_t n = 0; n < layout.size() / 2; n++) {
    const Row &pairs = w.operand(i, first + n).low;
    for (int lane = 0; lane < warp_size; lane++) {
      matrix[layout[2 * n][lane]] = std::bit_cast<float>(pairs[lane] << 16);
      matrix[layout[2 * n + 1][lane]] = std::bit_cast<float>(pairs[lane] & 0xFFFF0000);
    }
  }
}

float truncate_to_float(double x) {
  constexpr int extra_bits = 52 - 23;
  return static_cast<float>(
      std::bit_cast<double>(std::bit_cast<uint64_t>(x) >> extra_bits << extra_bits));
}

// d = a*b + c. The ISA does not specify how the sum is rounded. This one is truncated, which is
// the less forgiving choice, because its errors do not cancel.
void multiply_matrices(Warp &w, const Instruction &i, Lanes active) {
  require_all_lanes(active);
  w.block->counts.mma++;
  double a[M * K], b[N * K], products[M * N];
  unpack_fragments(a, a_layout, w, i, 4);
  unpack_fragments(b, b_layout, w, i, 8);
  for (int n = 0; n < N; n++)
    for (int m = 0; m < M; m++) {
      double sum = 0;
      for (int k = 0; k < K; k++) sum += a[m + M * k] * b[n + N * k];
      products[m + M * n] = sum;
    }
  float d[4][warp_size]; // c and d may share registers
  for (int n = 0; n < 4; n++)
    for (int lane = 0; lane < warp_size; lane++)
      d[n][lane] =
          truncate_to_float(products[c_layout[n][lane]] + w.operand(i, 10 + n).get<float>(lane));
  for (int n = 0; n < 4; n++) {
    Register result = w.operand(i, n);
    for (int lane = 0; lane < warp_size; lane++) result.set(lane, d[n][lane]);
  }
}

// Each lane supplies the address of one row of four 8 x 8 matrices.
template <const auto &Layout> void load_matrices(Warp &w, const Instruction &i, Lanes active) {
  require_all_lanes(active);
  uint16_t elements[warp_size * 8];
  bool busy[4][8] = {}; // by matrix and group of four banks
  for (int lane = 0; lane < warp_size; lane++) {
    uint32_t address = w.operand(i, 4).low[lane] + i.offsets[0];
    std::memcpy(&elements[8 * lane], w.block->shared.read<16>(address, w.index, lane), 16);
    w.block->counts.bank_conflicts += std::exchange(busy[lane / 8][address / 16 % 8], true);
  }
  for (int n = 0; n < 4; n++) {
    Row &pairs = w.operand(i, n).low;
    for (int lane = 0; lane < warp_size; lane++)
      pairs[lane] = elements[Layout[2 * n][lane]] | uint32_t(elements[Layout[2 * n + 1][lane]])
                                                        << 16;
  }
}
} // namespace

void add_tensor_instructions(InstructionSet &set) {
  set.add("mma.sync.aligned.m16n8k16.row.col.f32.bf16.bf16.f32",
          "{r,r,r,r},{v,v,v,v},{v,v},{v,v,v,v}", multiply_matrices, Flow::warp_sync);
  set.add("ldmatrix.sync.aligned.m8n8.x4.shared.b16", "{r,r,r,r},[v]", load_matrices<loaded_layout>,
          Flow::warp_sync);
  set.add("ldmatrix.sync.aligned.m8n8.x4.trans.shared.b16", "{r,r,r,r},[v]",
          load_matrices<transposed_layout>, Flow::warp_sync);
}
} // namespace emulation::ptx
