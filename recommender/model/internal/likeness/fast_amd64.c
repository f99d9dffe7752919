// See likeness.go, which defines every operation and its order. No multiply-add is fused, because
// the target lacks that instruction, and -std=c23 disables contraction.
#include "fast.h"

#include <immintrin.h>

#define AVX2 __attribute__((target("avx2")))

// square_length is ieee.DotProduct(v, v).
AVX2 static inline float square_length(const float *v, int64_t dim) {
  __m128 sums = _mm_setzero_ps();
  int64_t c = 0;
  for (; c + 4 <= dim; c += 4) sums += _mm_loadu_ps(v + c) * _mm_loadu_ps(v + c);
  for (; c < dim; c++) sums[0] += v[c] * v[c];
  return (sums[0] + sums[1]) + (sums[2] + sums[3]);
}

AVX2 void likeness_normalise(float *vectors, int64_t rows, int64_t dim) {
  for (float *v = vectors; v < vectors + rows * dim; v += dim) {
    float length = _mm_cvtss_f32(_mm_sqrt_ss(_mm_set_ss(square_length(v, dim))));
    float scale = 1 / (length < 1e-12f ? 1e-12f : length);
    for (int64_t c = 0; c < dim; c++) v[c] *= scale;
  }
}

#define TARGET AVX2
#define LANES 8
#define COUNT likeness_count_avx2
#include "count.h"
