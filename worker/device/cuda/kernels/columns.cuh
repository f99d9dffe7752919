// Sums over the rows of a matrix, in float64 and in a fixed order. A first kernel adds parts of
// PART_ROWS rows, and add_parts of linear.cu adds the parts.
#pragma once
#include "common.cuh"

constexpr int PART_ROWS = 256;

// sum_column_parts writes parts[p*cols + c] = the sum of term(r, c) over the rows of part p. Grid
// (ceil(cols/32), ceil(rows/256)), 32 x 8 threads: thread (x, y) adds rows y, y+8, ... of one
// column, and then the 8 sums are added in order.
template <class Term>
__device__ __forceinline__ void sum_column_parts(double *parts, int64_t rows, int64_t cols,
                                                 Term term) {
  __shared__ double sums[8][WARP_SIZE];
  int x = static_cast<int>(threadIdx.x) % WARP_SIZE, y = static_cast<int>(threadIdx.x) / WARP_SIZE;
  int64_t c = static_cast<int64_t>(blockIdx.x) * WARP_SIZE + x;
  int64_t first = static_cast<int64_t>(blockIdx.y) * PART_ROWS;
  int count = c < cols ? static_cast<int>(min(rows - first, static_cast<int64_t>(PART_ROWS))) : 0;
  double s = 0;
#pragma unroll 8
  for (int r = y; r < count; r += 8) s = s + term(first + r, c);
  sums[y][x] = s;
  __syncthreads();
  if (y > 0 || c >= cols) return;
  for (int i = 1; i < 8; i++) s = s + sums[i][x];
  parts[blockIdx.y * cols + c] = s;
}
