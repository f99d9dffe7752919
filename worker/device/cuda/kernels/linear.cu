// Elementwise operators after the product of a linear map. Element (r, c) of a matrix m is m[r*ldm
// + c]. Grid (rows, ceil(cols/256)), 256 threads: one thread per element. All are memory-bound.
#include "scalar.cuh"

// y = y + bias.
extern "C" __global__ void __launch_bounds__(256) add_bias(INOUT float *y, int64_t ldy, int64_t cols, const float *bias) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c < cols) y[r * ldy + c] = y[r * ldy + c] + bias[c];
}

// y = dropout(GELU(t)) and, if slope is not null, slope = dropout(GELU'(t)), where t = y + bias.
extern "C" __global__ void __launch_bounds__(256) gelu(INOUT float *y, int64_t ldy, float *slope, int64_t lds, int64_t cols, const float *bias, uint64_t key,
    uint32_t threshold, float keep) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c >= cols) return;
  float v = y[r * ldy + c] + bias[c], gauss = exp_f(-0.5f * v * v), cdf = normal_cdf(v, gauss);
  y[r * ldy + c] = apply_dropout(v * cdf, key, threshold, keep, r * cols + c);
  if (slope) slope[r * lds + c] = apply_dropout(cdf + v * (0.398942280f * gauss), key, threshold, keep, r * cols + c);
}

// y = residual + dropout(y + bias).
extern "C" __global__ void __launch_bounds__(256) add_residual(INOUT float *y, int64_t ldy, const float *residual, int64_t ldr, int64_t cols, const float *bias,
    uint64_t key, uint32_t threshold, float keep) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c < cols) y[r * ldy + c] = residual[r * ldr + c] + apply_dropout(y[r * ldy + c] + bias[c], key, threshold, keep, r * cols + c);
}

// y = y * s.
extern "C" __global__ void __launch_bounds__(256) scale_by(INOUT float *y, int64_t ldy, const float *s, int64_t lds, int64_t cols) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c < cols) y[r * ldy + c] = y[r * ldy + c] * s[r * lds + c];
}

// y = a + b.
extern "C" __global__ void __launch_bounds__(256) add(float *y, int64_t ldy, const float *a, int64_t lda, const float *b, int64_t ldb, int64_t cols) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c < cols) y[r * ldy + c] = a[r * lda + c] + b[r * ldb + c];
}

// y = a * b + s, or a * b if s is null.
extern "C" __global__ void __launch_bounds__(256) multiply(float *y, int64_t ldy, const float *a, int64_t lda, const float *b, int64_t ldb, const float *s, int64_t lds, int64_t cols) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c < cols) y[r * ldy + c] = s ? a[r * lda + c] * b[r * ldb + c] + s[r * lds + c] : a[r * lda + c] * b[r * ldb + c];
}

// y = dropout(x).
extern "C" __global__ void __launch_bounds__(256) dropout(float *y, int64_t ldy, const float *x, int64_t ldx, int64_t cols, uint64_t key, uint32_t threshold, float keep) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c < cols) y[r * ldy + c] = apply_dropout(x[r * ldx + c], key, threshold, keep, r * cols + c);
}

// y = 0.
extern "C" __global__ void __launch_bounds__(256) clear(float *y, int64_t ldy, int64_t cols) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c < cols) y[r * ldy + c] = 0;
}

// parts[p*cols + c] = the sum of column c over rows 256p..256p+255. Grid (ceil(cols/32),
// ceil(rows/256)), 32 x 8 threads: thread (x, y) adds rows y, y+8, ... of one column in float64,
// then the 8 sums are added in order. add_parts adds the parts.
extern "C" __global__ void __launch_bounds__(256) column_sums(double *parts, const float *y, int64_t ldy, int64_t rows, int64_t cols) {
  __shared__ double sums[8][32];
  int x = static_cast<int>(threadIdx.x) % 32, w = static_cast<int>(threadIdx.x) / 32;
  int64_t c = static_cast<int64_t>(blockIdx.x) * 32 + x, first = static_cast<int64_t>(blockIdx.y) * 256;
  double s = 0;
#pragma unroll 8
  for (int64_t r = first + w; c < cols && r < rows && r < first + 256; r += 8) s = s + static_cast<double>(y[r * ldy + c]);
  sums[w][x] = s;
  __syncthreads();
  if (w > 0 || c >= cols) return;
  for (int i = 1; i < 8; i++) s = s + sums[i][x];
  parts[blockIdx.y * cols + c] = s;
}

// to[c] += the sum of parts[p*cols + c] for p < count, in order. Grid (ceil(cols/256)), 256
// threads: one thread per column.
extern "C" __global__ void __launch_bounds__(256) add_parts(INOUT float *to, const double *parts, int64_t count, int64_t cols) {
  int64_t c = static_cast<int64_t>(blockIdx.x) * 256 + threadIdx.x;
  if (c >= cols) return;
  double s = 0;
#pragma unroll 8
  for (int64_t p = 0; p < count; p++) s = s + parts[p * cols + c];
  to[c] = to[c] + static_cast<float>(s);
}
