// Elementwise operators after the product of a linear map, with the threads of elements.cuh, and
// sums of columns. Element (r, c) of a matrix m is m[r*ldm + c]. All are memory-bound.
#include "columns.cuh"
#include "elements.cuh"

// y = y + bias.
extern "C" __global__ void __launch_bounds__(256)
    add_bias(INOUT float *y, int64_t ldy, int64_t rows, int64_t cols, const float *bias) {
  set_elements(y, ldy, rows, cols, [&](int64_t r, int64_t c) { return y[r * ldy + c] + bias[c]; });
}

// y = dropout(GELU(t)) and, if slope is not null, slope = dropout(GELU'(t)), where t = y + bias.
extern "C" __global__ void __launch_bounds__(256)
    gelu(INOUT float *y, int64_t ldy, float *slope, int64_t lds, int64_t rows, int64_t cols,
         const float *bias, uint64_t key, uint32_t threshold, float keep) {
  auto read = [&](int64_t r, int64_t c) { return y[r * ldy + c] + bias[c]; };
  for_elements(rows, cols, read, [&](int64_t r, int64_t c, float v) {
    float gauss = exp_f(-0.5f * v * v), cdf = normal_cdf(v, gauss);
    float derivative = cdf + v * (0.398942280f * gauss);
    y[r * ldy + c] = apply_dropout(v * cdf, key, threshold, keep, r * cols + c);
    if (slope) slope[r * lds + c] = apply_dropout(derivative, key, threshold, keep, r * cols + c);
  });
}

// y = residual + dropout(y + bias).
extern "C" __global__ void __launch_bounds__(256)
    add_residual(INOUT float *y, int64_t ldy, const float *residual, int64_t ldr, int64_t rows,
                 int64_t cols, const float *bias, uint64_t key, uint32_t threshold, float keep) {
  struct Terms {
    float branch, stream;
  };
  auto read = [&](int64_t r, int64_t c) {
    return Terms{y[r * ldy + c] + bias[c], residual[r * ldr + c]};
  };
  for_elements(rows, cols, read, [&](int64_t r, int64_t c, Terms t) {
    y[r * ldy + c] = t.stream + apply_dropout(t.branch, key, threshold, keep, r * cols + c);
  });
}

// y = a + b.
extern "C" __global__ void __launch_bounds__(256)
    add(float *y, int64_t ldy, const float *a, int64_t lda, const float *b, int64_t ldb,
        int64_t rows, int64_t cols) {
  set_elements(y, ldy, rows, cols,
               [&](int64_t r, int64_t c) { return a[r * lda + c] + b[r * ldb + c]; });
}

// y = a * b + s, or a * b if s is null.
extern "C" __global__ void __launch_bounds__(256)
    multiply(float *y, int64_t ldy, const float *a, int64_t lda, const float *b, int64_t ldb,
             const float *s, int64_t lds, int64_t rows, int64_t cols) {
  set_elements(y, ldy, rows, cols, [&](int64_t r, int64_t c) {
    float product = a[r * lda + c] * b[r * ldb + c];
    return s ? product + s[r * lds + c] : product;
  });
}

// y = dropout(x).
extern "C" __global__ void __launch_bounds__(256)
    dropout(float *y, int64_t ldy, const float *x, int64_t ldx, int64_t rows, int64_t cols,
            uint64_t key, uint32_t threshold, float keep) {
  auto read = [&](int64_t r, int64_t c) { return x[r * ldx + c]; };
  for_elements(rows, cols, read, [&](int64_t r, int64_t c, float v) {
    y[r * ldy + c] = apply_dropout(v, key, threshold, keep, r * cols + c);
  });
}

// y = 0.
extern "C" __global__ void __launch_bounds__(256)
    clear(float *y, int64_t ldy, int64_t rows, int64_t cols) {
  set_elements(y, ldy, rows, cols, [](int64_t, int64_t) { return 0.0f; });
}

// The parts of the sums of y's columns: see columns.cuh.
extern "C" __global__ void __launch_bounds__(256)
    column_sums(double *parts, const float *y, int64_t ldy, int64_t rows, int64_t cols) {
  sum_column_parts(parts, rows, cols,
                   [&](int64_t r, int64_t c) { return static_cast<double>(y[r * ldy + c]); });
}

// to[c] += the sum of parts[p*cols + c] for p < count, in order. Grid (ceil(cols/256)), 256
// threads: one thread per column.
extern "C" __global__ void __launch_bounds__(256)
    add_parts(INOUT float *to, const double *parts, int64_t count, int64_t cols) {
  int64_t c = static_cast<int64_t>(blockIdx.x) * 256 + threadIdx.x;
  if (c >= cols) return;
  double s = 0;
#pragma unroll 8
  for (int64_t p = 0; p < count; p++) s = s + parts[p * cols + c];
  to[c] = to[c] + static_cast<float>(s);
}
