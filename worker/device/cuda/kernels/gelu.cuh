// GELU for results in bfloat16.
#pragma once
#include "vector.cuh"

// normal_tail returns the probability of a normal number above |x|, given the density at x. This
// is formula 26.2.17 of Abramowitz and Stegun's Handbook of Mathematical Functions.
__device__ __forceinline__ float normal_tail(float x, float density) {
  float t = reciprocal_fast(__fmaf_rn(fabsf(x), 0.2316419f, 1.0f));
  float series = __fmaf_rn(1.330274429f, t, -1.821255978f);
  series = __fmaf_rn(series, t, 1.781477937f);
  series = __fmaf_rn(series, t, -0.356563782f);
  series = __fmaf_rn(series, t, 0.319381530f);
  return series * t * density;
}

// store_gelu writes dropout(GELU(x)) to the group of y that begins at element `at` and, unless
// slope is null, dropout(GELU'(x)) to that of slope.
__device__ __forceinline__ void store_gelu(bfloat16 *y, bfloat16 *slope, int64_t at,
                                           float (&x)[GROUP], uint64_t key, uint32_t threshold,
                                           float keep) {
  constexpr float LOG2_DENSITY_AT_0 = -1.32574806f;
  float derivative[GROUP], factor[GROUP];
  dropout_factors(factor, key, threshold, keep, at);
  unrolled<GROUP>([&](int i) {
    float density = exp2_fast(__fmaf_rn(x[i] * x[i], -0.5f * LOG2_E, LOG2_DENSITY_AT_0));
    float tail = normal_tail(x[i], density), cdf = x[i] < 0.0f ? tail : 1.0f - tail;
    derivative[i] = __fmaf_rn(x[i], density, cdf) * factor[i];
    x[i] = x[i] * cdf * factor[i];
  });
  store(y + at, x);
  if (slope) store(slope + at, derivative);
}
