// The passes between a residual stream in float32 and its branches in bfloat16 (device.Narrow).
//
// Grid (ceil(rows/part_rows)), with whole warps of at least cols/8 threads. A block takes its rows
// one after another, and a thread has the same 8 columns of each. So a row is read once, and sums
// of columns stay in registers. Sums within a row are those of BlockReduction.
#include "vector.cuh"

// Strip is a thread's part of a matrix.
struct Strip {
  int64_t first, end; // rows
  int column;
  bool inside; // the other threads only take part in reductions

  __device__ __forceinline__ Strip(int64_t rows, int cols, int64_t part_rows)
      : first(blockIdx.x * part_rows), end(min(first + part_rows, rows)),
        column(static_cast<int>(threadIdx.x) * GROUP), inside(column < cols) {}

  // read loads the thread's elements of a vector of parameters, which may have any alignment.
  __device__ __forceinline__ void read(float (&x)[GROUP], const float *vector) const {
    unrolled<GROUP>([&](int i) { x[i] = inside ? vector[column + i] : 0.0f; });
  }
};

// y = x + dropout(branch), and normed = layer_norm(y). normed may be branch. If branch is null, y
// stands for x and is not written.
extern "C" __global__ void __launch_bounds__(512)
    residual_norm(float *y, int64_t ldy, bfloat16 *normed, float *mean, float *rstd, const float *x,
                  int64_t ldx, const bfloat16 *branch, const float *gamma, const float *beta,
                  int64_t rows, int cols, int64_t part_rows, uint64_t key, uint32_t threshold,
                  float keep) {
  Strip s(rows, cols, part_rows);
  BlockReduction reduce;
  float scale[GROUP], shift[GROUP], per_column = 1.0f / static_cast<float>(cols);
  s.read(scale, gamma), s.read(shift, beta);
#pragma unroll 1
  for (int64_t r = s.first; r < s.end; r++) {
    int64_t at = r * cols + s.column;
    float v[GROUP] = {}, total = 0, squares = 0;
    if (s.inside) load(v, x + r * ldx + s.column);
    if (s.inside && branch) {
      float added[GROUP], factor[GROUP];
      load(added, branch + at);
      dropout_factors(factor, key, threshold, keep, at);
      unrolled<GROUP>([&](int i) { v[i] = __fmaf_rn(added[i], factor[i], v[i]); });
      store(y + r * ldy + s.column, v);
    }
    unrolled<GROUP>([&](int i) { total += v[i]; });
    float centre = reduce.sum(total) * per_column;
    unrolled<GROUP>([&](int i) { v[i] -= centre, squares = __fmaf_rn(v[i], v[i], squares); });
    float factor = rsqrtf(reduce.sum(s.inside ? squares : 0.0f) * per_column + 1e-5f);
    if (threadIdx.x == 0) mean[r] = centre, rstd[r] = factor;
    unrolled<GROUP>([&](int i) { v[i] = __fmaf_rn(v[i] * factor, scale[i], shift[i]); });
    if (s.inside) store(normed + at, v);
  }
}

// dx += the gradient of layer_norm_backward, and then dbranch = dropout(dx) unless dbranch is null.
// dbranch may be dy. parts receives matrices with a row for each block, for add_row_parts: the
// gradients of gamma and beta and, with a branch, the column sums of dbranch.
extern "C" __global__ void __launch_bounds__(512)
    residual_norm_backward(INOUT float *dx, int64_t lddx, bfloat16 *dbranch, float *parts,
                           const bfloat16 *dy, const float *x, int64_t ldx, const float *gamma,
                           const float *mean, const float *rstd, int64_t rows, int cols,
                           int64_t part_rows, uint64_t key, uint32_t threshold, float keep) {
  Strip s(rows, cols, part_rows);
  BlockReduction reduce;
  float scale[GROUP], per_column = 1.0f / static_cast<float>(cols);
  float dgamma[GROUP] = {}, dbeta[GROUP] = {}, dbias[GROUP] = {};
  s.read(scale, gamma);
#pragma unroll 1
  for (int64_t r = s.first; r < s.end; r++) {
    int64_t at = r * cols + s.column;
    float h[GROUP] = {}, g[GROUP] = {}, stream[GROUP] = {}, centre = mean[r], factor = rstd[r];
    if (s.inside) {
      load(h, x + r * ldx + s.column);
      load(g, dy + at);
      load(stream, dx + r * lddx + s.column);
    }
    float sums[2] = {}; // of g and g*h
    unrolled<GROUP>([&](int i) {
      h[i] = (h[i] - centre) * factor;
      dgamma[i] = __fmaf_rn(g[i], h[i], dgamma[i]), dbeta[i] += g[i];
      g[i] *= scale[i];
      sums[0] += g[i], sums[1] = __fmaf_rn(g[i], h[i], sums[1]);
    });
    reduce.add_each(sums);
    if (!s.inside) continue;
    unrolled<GROUP>([&](int i) {
      float projected = __fmaf_rn(__fmaf_rn(h[i], sums[1], sums[0]), -per_column, g[i]);
      stream[i] = __fmaf_rn(projected, factor, stream[i]);
    });
    store(dx + r * lddx + s.column, stream);
    if (!dbranch) continue;
    dropout_factors(g, key, threshold, keep, at);
    unrolled<GROUP>([&](int i) { g[i] *= stream[i], dbias[i] += g[i]; });
    store(dbranch + at, g);
  }
  if (!s.inside) return;
  auto part = [&](int64_t matrix) {
    return parts + (matrix * gridDim.x + blockIdx.x) * cols + s.column;
  };
  store(part(0), dgamma);
  store(part(1), dbeta);
  if (dbranch) store(part(2), dbias);
}
