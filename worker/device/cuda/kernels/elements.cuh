// The threads of kernels that compute the elements of a matrix independently. A block of 256
// threads spans up to 256 columns, and as many rows as it then has threads for. ../dense.go has the
// grid.
#pragma once
#include "vector.cuh"

// A thread has one column of this many rows, so that enough reads are on their way.
constexpr int THREAD_ROWS = 4;

// for_elements calls write(r, c, read(r, c)) for the thread's elements, with all reads first.
template <class Read, class Write>
__device__ __forceinline__ void for_elements(int64_t rows, int64_t cols, Read read, Write write) {
  int shift = 8; // the logarithm of the block's columns
  while (shift > 0 && cols <= 1 << (shift - 1)) shift--;
  int64_t step = 256 >> shift, first = blockIdx.x * step * THREAD_ROWS + (threadIdx.x >> shift);
  int64_t c = static_cast<int64_t>(blockIdx.y) * 256 + (threadIdx.x & ((1 << shift) - 1));
  if (c >= cols || first >= rows) return;
  decltype(read(first, c)) values[THREAD_ROWS];
  // Behind the last row, a thread reads its first element again.
  unrolled<THREAD_ROWS>(
      [&](int i) { values[i] = read(first + i * step < rows ? first + i * step : first, c); });
  unrolled<THREAD_ROWS>([&](int i) {
    if (first + i * step < rows) write(first + i * step, c, values[i]);
  });
}

// set_elements sets y[r,c] = value(r, c).
template <class Value>
__device__ __forceinline__ void set_elements(float *y, int64_t ldy, int64_t rows, int64_t cols,
                                             Value value) {
  for_elements(rows, cols, value, [&](int64_t r, int64_t c, float v) { y[r * ldy + c] = v; });
}
