// See likeness.go, which defines every operation and its order. No multiply-add is fused, because
// the target lacks that instruction, and -std=c11 disables contraction.
#include "fast.h"

#include <immintrin.h>

#define AVX2 __attribute__((target("avx2")))

enum { RANGES = 7, WEIGHTS = 4, GROUP = 8 };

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

// load_halves returns four floats of each of two rows.
AVX2 static inline __m256 load_halves(const float *low, const float *high) {
  return _mm256_insertf128_ps(_mm256_castps128_ps256(_mm_loadu_ps(low)), _mm_loadu_ps(high), 1);
}

// multiply_group returns ieee.DotProduct of v with each of eight rows. Vector k has the four
// partial sums of the rows k and k+4.
AVX2 static inline __m256 multiply_group(const float *v, const float *const *rows, int64_t dim) {
  __m256 sums[4] = {0};
  int64_t c = 0;
  for (; c + 4 <= dim; c += 4) {
    __m256 twice = load_halves(v + c, v + c);
    for (int k = 0; k < 4; k++) sums[k] += twice * load_halves(rows[k] + c, rows[k + 4] + c);
  }
  for (; c < dim; c++) {
    for (int k = 0; k < 4; k++) {
      __m256 products = _mm256_setr_ps(v[c] * rows[k][c], 0, 0, 0, v[c] * rows[k + 4][c], 0, 0, 0);
      sums[k] = _mm256_blend_ps(sums[k], sums[k] + products, 0x11);
    }
  }
  return _mm256_hadd_ps(_mm256_hadd_ps(sums[0], sums[1]), _mm256_hadd_ps(sums[2], sums[3]));
}

// half_log returns float32(ieee.Log(1 + count) / 2) for four counts. A count of 0 gives 0.
AVX2 static inline __m128 half_log(__m128 counts) {
  // math.Frexp. With the bits of 2^52 in front, the biased exponent becomes a double.
  __m256i bits = _mm256_castpd_si256(1 + _mm256_cvtps_pd(counts));
  __m256d f = _mm256_castsi256_pd((bits & 0x000FFFFFFFFFFFFF) | 0x3FE0000000000000);
  __m256d e = _mm256_castsi256_pd(_mm256_srli_epi64(bits, 52) | 0x4330000000000000);
  e -= 0x1p52 + 1022;

  __m256d is_small = _mm256_cmp_pd(f, _mm256_set1_pd(0.70710678118654752440), _CMP_LT_OQ);
  f = _mm256_blendv_pd(f, f * 2, is_small);
  e = _mm256_blendv_pd(e, e - 1, is_small);
  __m256d s = (f - 1) / (f + 1);
  __m256d z = s * s;
  __m256d sum = _mm256_setzero_pd();
  for (int k = 11; k >= 0; k--) sum = sum * z + 1.0 / (2 * k + 1);
  __m256d log = e * 6.93147180369123816490e-01 + (2 * (s * sum) + e * 1.90821492927058770002e-10);
  return _mm256_cvtpd_ps(log / 2);
}

// load_ranges returns a number of each range, and 1 in the last element.
AVX2 static inline __m256 load_ranges(const float *x) {
  return _mm256_setr_ps(x[0], x[1], x[2], x[3], x[4], x[5], x[6], 1);
}

// The eight elements of a vector are the ranges and the same interest. Where the Go code skips a
// likeness, this code adds 0, which changes no bit of a count.
AVX2 void likeness_count(float *out, int64_t stride, const float *unit, const int32_t *interest,
                         int64_t dim, const int32_t *candidates, int64_t count, const int32_t *past,
                         const float *weights, int64_t actions, const float *centres,
                         const float *widths) {
  const __m256 centre = load_ranges(centres);
  const __m256 width = load_ranges(widths);
  const __m256 zero = _mm256_setzero_ps();
  for (int64_t n = 0; n < count; n++, out += stride) {
    int32_t candidate = candidates[n];
    __m256i own_interest = _mm256_set1_epi32(interest[candidate]);
    __m256 by_weight[WEIGHTS] = {0};
    __m128 same_item = _mm_setzero_ps();
    for (int64_t first = 0; first < actions; first += GROUP) {
      // The last group is filled up with its first row.
      int size = actions - first < GROUP ? actions - first : GROUP;
      const float *rows[GROUP];
      for (int k = 0; k < GROUP; k++) rows[k] = unit + past[first + (k < size ? k : 0)] * dim;
      __m256 cosines = multiply_group(unit + candidate * dim, rows, dim);

      for (int k = 0; k < size; k++) {
        int32_t item = past[first + k];
        const float *w = weights + (first + k) * WEIGHTS;
        __m256 distance = _mm256_andnot_ps(_mm256_set1_ps(-0.0f), cosines[k] - centre);
        __m256 share = _mm256_max_ps(1 - distance / width, zero); // 0 for NaN
        __m256i is_same = _mm256_cmpeq_epi32(_mm256_set1_epi32(interest[item]), own_interest);
        __m256 one_if_same = _mm256_and_ps(_mm256_castsi256_ps(is_same), _mm256_set1_ps(1));
        share = _mm256_blend_ps(share, one_if_same, 1 << RANGES);
        for (int j = 0; j < WEIGHTS; j++) by_weight[j] += share * w[j];
        if (item == candidate) same_item += _mm_loadu_ps(w);
      }
    }
    for (int k = 0; k <= RANGES; k++) {
      __m128 counts = {by_weight[0][k], by_weight[1][k], by_weight[2][k], by_weight[3][k]};
      _mm_storeu_ps(out + k * WEIGHTS, half_log(counts));
    }
    _mm_storeu_ps(out + (RANGES + 1) * WEIGHTS, half_log(same_item));
  }
}
