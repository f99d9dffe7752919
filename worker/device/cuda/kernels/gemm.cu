// c = alpha*op(a)*op(b) + beta*c, for systems without cuBLASLt and for shapes that it declines.
//
// c is rows x cols. Grid (ceil(rows/64), ceil(cols/64)): one block per 64 x 64 tile. Each element
// is summed in increasing k by one thread, or in the order of the tensor core's fragments, so the
// result is deterministic.
#include "tile.cuh"

// operand_of describes a matrix whose rows, or whose columns if it is transposed, are summed.
template <class T>
__device__ __forceinline__ OperandOf<T> operand_of(const T *at, int64_t ld, bool transposed,
                                                   int64_t count) {
  return {at, transposed ? 1 : ld, transposed ? ld : 1, count};
}

__device__ __forceinline__ void store_sum(float *c, float sum, float beta) {
  *c = beta == 0 ? sum : sum + beta * *c;
}

extern "C" __global__ void __launch_bounds__(256)
    gemm(INOUT float *c, int64_t ldc, const float *a, int64_t lda, bool trans_a, const float *b,
         int64_t ldb, bool trans_b, int64_t rows, int64_t cols, int64_t inner, float alpha,
         float beta) {
  __shared__ ProductMemory m;
  __shared__ FloatTile exchange;
  float s[4][4];
  int64_t i0 = static_cast<int64_t>(blockIdx.x) * TILE,
          j0 = static_cast<int64_t>(blockIdx.y) * TILE;
  tile_product(s, m, exchange, operand_of(a, lda, trans_a, rows), i0,
               operand_of(b, ldb, !trans_b, cols), j0, inner, false);
  for (int i = 0; i < 4; i++)
    for (int j = 0; j < 4; j++) {
      int64_t r = i0 + threadIdx.x / 16 * 4 + i, q = j0 + threadIdx.x % 16 * 4 + j;
      if (r < rows && q < cols) store_sum(c + r * ldc + q, alpha * s[i][j], beta);
    }
}

// The same on tensor cores. bias is added to each row unless it is null. If `rounded` is set, c is
// bfloat16, and beta is 0.
extern "C" __global__ void __launch_bounds__(256, 2)
    gemm_bf16(INOUT void *c, int64_t ldc, bool rounded, const bfloat16 *a, int64_t lda,
              bool trans_a, const bfloat16 *b, int64_t ldb, bool trans_b, const bfloat16 *bias,
              int64_t rows, int64_t cols, int64_t inner, float alpha, float beta) {
  __shared__ Bf16Operands m;
  __shared__ FloatTile sums;
  int64_t i0 = static_cast<int64_t>(blockIdx.x) * TILE,
          j0 = static_cast<int64_t>(blockIdx.y) * TILE;
  bf16_product(sums, m, operand_of(a, lda, trans_a, rows), i0, operand_of(b, ldb, !trans_b, cols),
               j0, inner);
  for (unsigned e = threadIdx.x; e < TILE * TILE; e += TILE_THREADS) {
    int64_t r = i0 + e / TILE, q = j0 + e % TILE;
    if (r >= rows || q >= cols) continue;
    float sum = alpha * sums[e / TILE][e % TILE];
    if (bias) sum += __uint_as_float(static_cast<uint32_t>(bias[q]) << 16);
    if (rounded) static_cast<bfloat16 *>(c)[r * ldc + q] = bf16_bits(sum);
    else store_sum(static_cast<float *>(c) + r * ldc + q, sum, beta);
  }
}
