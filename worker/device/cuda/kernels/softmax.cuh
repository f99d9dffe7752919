// Online softmax: the maximum and the sum of exponentials of each row, updated tile by tile.
// Attention and the loss use it.
#pragma once
#include "scalar.cuh"

// negative_infinity is the score of masked elements.
__device__ __forceinline__ float negative_infinity() { return __uint_as_float(0xFF800000u); }

// softmax_weight returns exp(score - row_max), and 0 for masked elements.
__device__ __forceinline__ float softmax_weight(float score, float row_max, bool bf16) { return score == negative_infinity() ? 0.0f : round_to_bf16(exp_f(score - row_max), bf16); }

// ExpSums has the largest score and the sum of exp(score - row_max) for each of a thread's 4 rows.
// The 16 threads that share a row have the same values.
struct ExpSums {
  float row_max[4], sum[4];
};

// reset_sums starts new sums. row_max is finite from the beginning, so that row_max - row_max is 0.
__device__ __forceinline__ void reset_sums(ExpSums &s) {
#pragma unroll
  for (int i = 0; i < 4; i++) s.row_max[i] = -3.402823466e38f, s.sum[i] = 0;
}

// add_scores adds 4 scores of each of the 16 threads that share row i, in a fixed tree. If the
// maximum grows, the previous sum is scaled down.
__device__ __forceinline__ void add_scores(ExpSums &s, int i, const float (&score)[4]) {
  float largest = s.row_max[i], add = 0;
#pragma unroll
  for (int j = 0; j < 4; j++) largest = score[j] > largest ? score[j] : largest;
  for (int d = 8; d > 0; d /= 2) {
    float other = __shfl_xor_sync(0xFFFFFFFFu, largest, d, 16);
    largest = other > largest ? other : largest;
  }
#pragma unroll
  for (int j = 0; j < 4; j++) add = add + softmax_weight(score[j], largest, false);
  for (int d = 8; d > 0; d /= 2) add = add + __shfl_xor_sync(0xFFFFFFFFu, add, d, 16);
  s.sum[i] = s.sum[i] * exp_f(s.row_max[i] - largest) + add;
  s.row_max[i] = largest;
}
