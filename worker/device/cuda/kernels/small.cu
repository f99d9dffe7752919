// Small products in bfloat16 of matrices that are stored in float32, such as a ranker's. Launches
// take longer than their arithmetic, so one kernel rounds the operands, multiplies, and does the
// work around the product. Operands go from the caches straight into the fragments of tensor.cuh.
#include "vector.cuh"

constexpr int SIDE = 32, WARPS = 8;

// Lines are the rows of a matrix, or its columns, along which a product sums.
struct Lines {
  const float *at;
  int64_t line, term; // strides
  int count, inner;

  // Elements outside of the matrix are 0.
  __device__ __forceinline__ float read(int i, int k) const {
    return i < count && k < inner ? at[i * line + k * term] : 0.0f;
  }
};

// c = (op(a) * op(b) + bias) * factor, which is added to c if `adds` is set. Unless a_sums is null,
// the sums of the rows of op(a) are added to it. bias and factor may be null. Grid (ceil(rows/32),
// ceil(cols/32)): warp w of a block adds the terms from 16w on, in steps of 128, and the 8 sums are
// then added in order.
extern "C" __global__ void __launch_bounds__(256)
    small_product(INOUT float *c, int64_t ldc, bool adds, INOUT float *a_sums, const float *a,
                  int64_t lda, bool trans_a, const float *b, int64_t ldb, bool trans_b,
                  const float *bias, const float *factor, int64_t ldf, int rows, int cols,
                  int inner) {
  // The last column has the sums of a's rows.
  __shared__ float of_warp[WARPS][SIDE][SIDE + 1];
  Lines left{a, trans_a ? 1 : lda, trans_a ? lda : 1, rows, inner};
  Lines right{b, trans_b ? ldb : 1, trans_b ? 1 : ldb, cols, inner};
  int warp = threadIdx.x / WARP_SIZE, lane = threadIdx.x % WARP_SIZE, g = lane / 4;
  int row = blockIdx.x * SIDE, column = blockIdx.y * SIDE;
  float sums[2][4][4] = {}, totals[4] = {};
  for (int first = 16 * warp; first < inner; first += 16 * WARPS) {
    uint32_t of_a[2][4], of_b[4][2];
    unrolled<8>([&](int i) {
      int line = i / 2 * 8 + g, k = first + i % 2 * 8 + lane_column();
      float low = left.read(row + line, k), high = left.read(row + line, k + 1);
      totals[i / 2] += low + high;
      of_a[i / 4][i % 2 * 2 + i / 2 % 2] = pack_bf16(low, high);
      of_b[i / 2][i % 2] =
          pack_bf16(right.read(column + line, k), right.read(column + line, k + 1));
    });
    unrolled<8>([&](int i) { mma_bf16(sums[i / 4][i % 4], of_a[i / 4], of_b[i % 4]); });
  }
  unrolled<32>([&](int i) {
    of_warp[warp][i / 16 * 16 + i % 4 / 2 * 8 + g][i / 4 % 4 * 8 + lane_column() + i % 2] =
        sums[i / 16][i / 4 % 4][i % 4];
  });
  unrolled<4>([&](int i) {
    float total = quad_sum(totals[i]);
    if (lane_column() == 0) of_warp[warp][8 * i + g][SIDE] = total;
  });
  __syncthreads();
  auto add_warps = [&](int r, int q) {
    float sum = 0;
    unrolled<WARPS>([&](int w) { sum += of_warp[w][r][q]; });
    return sum;
  };
  unrolled<SIDE / WARPS>([&](int i) {
    int r = row + i * WARPS + warp, q = column + lane;
    if (r >= rows || q >= cols) return;
    float sum = add_warps(r - row, lane) + (bias ? bias[q] : 0.0f);
    sum *= factor ? factor[r * ldf + q] : 1.0f;
    c[r * ldc + q] = adds ? c[r * ldc + q] + sum : sum;
  });
  if (a_sums && column == 0 && warp == 0 && row + lane < rows)
    a_sums[row + lane] += add_warps(lane, SIDE);
}
