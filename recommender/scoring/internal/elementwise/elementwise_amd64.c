// See package scoring, which defines every operation and its order. No multiply-add is fused,
// because the target lacks that instruction.
#include "elementwise.h"

#include <immintrin.h>

#define AVX2 __attribute__((target("avx2")))

AVX2 void elementwise_activate(double *values, double *slopes, int64_t n) {
  for (int64_t i = 0; i < n; i += 4) {
    __m256d x = _mm256_loadu_pd(values + i);
    __m256d r = 1 / _mm256_sqrt_pd(1 + x * x);
    __m256d gate = (1 + x * r) / 2;
    _mm256_storeu_pd(values + i, x * gate);
    _mm256_storeu_pd(slopes + i, gate + x * r * r * r / 2);
  }
}

AVX2 static inline __m256d log1p_of(__m256d x, const double *table) {
  __m256i bits = _mm256_castpd_si256(1 + x);
  __m256i row = _mm256_srli_epi64(bits, 43) & 0x1FE; // twice the first 8 bits of the mantissa
  __m256d even = _mm256_loadu2_m128d(table + row[2], table + row[0]);
  __m256d odd = _mm256_loadu2_m128d(table + row[3], table + row[1]);
  __m256d mantissa = _mm256_castsi256_pd((bits & 0x000FFFFFFFFFFFFF) | 0x3FF0000000000000);
  // With the bits of 2^52 in front, the biased exponent becomes a double.
  __m256d exponent =
      _mm256_castsi256_pd(_mm256_srli_epi64(bits, 52) | 0x4330000000000000) - (0x1p52 + 1023);
  __m256d is_tabled = _mm256_cmp_pd(x, _mm256_set1_pd(1. / 256), _CMP_GE_OQ);
  __m256d r = _mm256_blendv_pd(x, mantissa * _mm256_unpackhi_pd(even, odd) - 1, is_tabled);
  __m256d tabled =
      _mm256_and_pd(exponent * 0.693147180559945309417 + _mm256_unpacklo_pd(even, odd), is_tabled);
  return tabled + r * (1 - r * (1. / 2 - r * (1. / 3 - r * (1. / 4 - r * (1. / 5)))));
}

AVX2 void elementwise_log1p(float *to, const double *x, int64_t n, const double *table) {
  for (int64_t i = 0; i < n; i += 4)
    _mm_storeu_ps(to + i, _mm256_cvtpd_ps(log1p_of(_mm256_loadu_pd(x + i), table)));
}

AVX2 void elementwise_asinh(float *to, const float *from, int64_t n, double factor, double divisor,
                            const double *table) {
  const __m256d sign = _mm256_set1_pd(-0.0);
  for (int64_t i = 0; i < n; i += 4) {
    __m256d x = factor * _mm256_cvtps_pd(_mm_loadu_ps(from + i)) / divisor;
    __m256d y =
        log1p_of(_mm256_andnot_pd(sign, x) + x * x / (1 + _mm256_sqrt_pd(1 + x * x)), table);
    _mm_storeu_ps(to + i,
                  _mm256_cvtpd_ps(_mm256_or_pd(_mm256_andnot_pd(sign, y), _mm256_and_pd(sign, x))));
  }
}
