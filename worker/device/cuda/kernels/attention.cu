// Multi-head attention within segments, causal or mutual, without a T x T matrix in memory.
// qkv is T x 3H (q, k, v side by side; head h is columns h*d..h*d+d-1 of each).
// segments[s]..segments[s+1]-1 are the tokens of segment s. Scores are scaled by 1/sqrt(d).
//
// A thread block processes 64 tokens of one head, and 64 of its columns if d > 64. It iterates over
// the other tokens in tiles of 64, within the segment and, if causal, up to the diagonal. Scores are
// recomputed in each kernel: attention_lse computes the log-sum-exp of each row, and the other kernels need it
// to normalise. A head with d > 64 therefore computes all scores once per 64 columns. Sums run in
// increasing token order, or in the order of the tensor core's fragments, so results are
// deterministic.
//
// With bf16, operands of products are rounded to bfloat16 and products run on tensor cores.
#include "softmax.cuh"
#include "tile.cuh"

// The head that a thread block processes, and its columns from `from` on.
struct Head {
  const float *q, *k, *v; // for token 0
  int64_t ld, d, tokens, head, from;
  float scale;
};

__device__ __forceinline__ Head head_of(const float *qkv, int64_t ld, int64_t tokens, int64_t width, int64_t heads) {
  int64_t d = width / heads, parts = (d + TILE - 1) / TILE, head = blockIdx.y / parts, at = head * d;
  return Head{qkv + at, qkv + width + at, qkv + 2 * width + at, ld, d, tokens, head, blockIdx.y % parts * TILE, 1.0f / __fsqrt_rn(static_cast<float>(d))};
}

__device__ __forceinline__ Operand operand(const float *at, int64_t ld, const Head &h) { return Operand{at, ld, 1, h.tokens}; }

// segment_of returns the last s with segments[s] <= t, by binary search.
__device__ __forceinline__ int64_t segment_of(const int32_t *segments, int64_t count, int64_t t) {
  int64_t lo = 0, hi = count;
  while (hi - lo > 1) {
    int64_t mid = (lo + hi) / 2;
    if (segments[mid] <= t) lo = mid;
    else hi = mid;
  }
  return lo;
}

// Range has, for each of the block's 64 tokens, the range of the other tokens that it works with.
struct Range {
  int32_t from[TILE], to[TILE];
  int32_t end; // of the last range
};

// find_ranges stores the tokens that each token sees or, if `seen` is set, those that see it.
// Missing tokens get an empty range.
__device__ __forceinline__ void find_ranges(Range &range, const int32_t *segments, int64_t count, int64_t tokens, bool seen, bool mutual) {
  int64_t t = static_cast<int64_t>(blockIdx.x) * TILE + threadIdx.x;
  if (threadIdx.x < TILE) {
    int64_t s = t < tokens ? segment_of(segments, count, t) : 0;
    range.from[threadIdx.x] = t >= tokens ? 0x7FFFFFFF : seen && !mutual ? static_cast<int32_t>(t) : segments[s];
    int32_t to = t >= tokens ? 0 : seen || mutual ? segments[s + 1] : static_cast<int32_t>(t + 1);
    range.to[threadIdx.x] = to;
    if (t + 1 == tokens || (threadIdx.x + 1 == TILE && t < tokens)) range.end = to;
  }
  __syncthreads();
}

// contains reports whether a token of the block works with another token.
__device__ __forceinline__ bool contains(const Range &range, int row, int64_t other) {
  int32_t at = static_cast<int32_t>(other);
  return at >= range.from[row] && at < range.to[row];
}

// lse[t*heads+h] = the log of the sum of exponentials. Grid (ceil(tokens/64), heads), 256 threads.
extern "C" __global__ void __launch_bounds__(256, 2) attention_lse(float *lse, const float *qkv, int64_t ldq, const int32_t *segments, int64_t count, int64_t tokens,
    int64_t width, int64_t heads, bool mutual, bool bf16) {
  __shared__ ProductMemory memory;
  __shared__ FloatTile exchange;
  __shared__ Range range;
  int x = static_cast<int>(threadIdx.x) % 16, y = static_cast<int>(threadIdx.x) / 16;
  int64_t d = width / heads, at = blockIdx.y * d, t0 = static_cast<int64_t>(blockIdx.x) * TILE;
  Head h{qkv + at, qkv + width + at, nullptr, ldq, d, tokens, blockIdx.y, 0, 1.0f / __fsqrt_rn(static_cast<float>(d))};
  find_ranges(range, segments, count, tokens, false, mutual != 0);
  float c[4][4];
  ExpSums sums;
  reset_sums(sums);
  for (int64_t j0 = range.from[0] / TILE * TILE; j0 < range.end; j0 += TILE) {
    tile_product(c, memory, exchange, operand(h.q, ldq, h), t0, operand(h.k, ldq, h), j0, d, bf16 != 0);
#pragma unroll
    for (int i = 0; i < 4; i++) {
#pragma unroll
      for (int j = 0; j < 4; j++) {
        int64_t other = j0 + 4 * x + j;
        bool sees = contains(range, 4 * y + i, other);
        c[i][j] = sees ? h.scale * c[i][j] : negative_infinity();
      }
      add_scores(sums, i, c[i]);
    }
  }
#pragma unroll
  for (int i = 0; i < 4; i++) {
    int64_t t = t0 + 4 * y + i;
    if (x == 0 && t < tokens) lse[t * heads + blockIdx.y] = static_cast<float>(static_cast<double>(sums.row_max[i]) + log_d(static_cast<double>(sums.sum[i])));
  }
}

// store_tile writes the block's 64 x 64 sums to its tokens and columns.
__device__ __forceinline__ void store_tile(float *to, int64_t ld, int64_t t0, const Head &h, const float (&c)[4][4], bool bf16) {
#pragma unroll
  for (int i = 0; i < 4; i++)
#pragma unroll
    for (int j = 0; j < 4; j++) {
      Place at = element_place(i, j, bf16);
      if (t0 + at.row < h.tokens && h.from + at.column < h.d) to[(t0 + at.row) * ld + h.head * h.d + h.from + at.column] = c[i][j];
    }
}

// out_t = sum over j of p_tj * v_j, where p_tj = exp(score - lse_t). Grid (ceil(tokens/64), heads *
// ceil(d/64)), 256 threads.
extern "C" __global__ void __launch_bounds__(256, 1) attention(float *out, int64_t ldo, const float *qkv, int64_t ldq, const float *lse, const int32_t *segments, int64_t count,
    int64_t tokens, int64_t width, int64_t heads, bool mutual, bool bf16) {
  __shared__ ChainMemory memory;
  __shared__ Range range;
  int x = static_cast<int>(threadIdx.x) % 16, y = static_cast<int>(threadIdx.x) / 16;
  int64_t t0 = static_cast<int64_t>(blockIdx.x) * TILE;
  Head h = head_of(qkv, ldq, tokens, width, heads);
  find_ranges(range, segments, count, tokens, false, mutual != 0);
  float s[4][4], c[4][4] = {};
  for (int64_t j0 = range.from[0] / TILE * TILE; j0 < range.end; j0 += TILE) {
    tile_product(s, memory.product, memory.weights.whole, operand(h.q, ldq, h), t0, operand(h.k, ldq, h), j0, h.d, bf16 != 0);
#pragma unroll
    for (int i = 0; i < 4; i++)
#pragma unroll
      for (int j = 0; j < 4; j++) {
        int64_t t = t0 + 4 * y + i, other = j0 + 4 * x + j;
        bool sees = contains(range, 4 * y + i, other);
        store_weight(memory.weights, i, j, sees ? round_to_bf16(exp_f(h.scale * s[i][j] - lse[t * heads + h.head]), bf16 != 0) : 0.0f, bf16 != 0);
      }
    accumulate_rows(c, memory, h.v, ldq, j0, tokens, h.from, h.d, bf16 != 0);
  }
  store_tile(out, ldo, t0, h, c, bf16 != 0);
}

// mean[t*heads+h] = <dout_t, out_t> for one head. Grid (ceil(tokens/4), heads), 128 threads: one
// warp per token.
extern "C" __global__ void __launch_bounds__(128) attention_mean(float *mean, const float *dout, int64_t ldg, const float *out, int64_t ldo, int64_t tokens, int64_t width,
    int64_t heads) {
  int64_t t = static_cast<int64_t>(blockIdx.x) * 4 + threadIdx.x / 32, d = width / heads;
  if (t >= tokens) return;
  int lane = static_cast<int>(threadIdx.x) % 32;
  const float *g = dout + t * ldg + blockIdx.y * d, *o = out + t * ldo + blockIdx.y * d;
  float along = 0;
  for (int64_t c = lane; c < d; c += 32) along = along + g[c] * o[c];
  along = warp_sum(along);
  if (lane == 0) mean[t * heads + blockIdx.y] = along;
}

// dq_t = scale * sum over j of p_tj * (<dout_t, v_j> - mean_t) * k_j. Grid (ceil(tokens/64), heads
// * ceil(d/64)), 256 threads.
extern "C" __global__ void __launch_bounds__(256) attention_backward_q(float *dqkv, int64_t ldd, const float *mean, const float *dout, int64_t ldg, const float *qkv,
    int64_t ldq, const float *lse, const int32_t *segments, int64_t count, int64_t tokens, int64_t width, int64_t heads, bool mutual, bool bf16) {
  __shared__ ChainMemory memory;
  __shared__ Range range;
  int x = static_cast<int>(threadIdx.x) % 16, y = static_cast<int>(threadIdx.x) / 16;
  int64_t t0 = static_cast<int64_t>(blockIdx.x) * TILE;
  Head h = head_of(qkv, ldq, tokens, width, heads);
  const float *g = dout + h.head * h.d;
  find_ranges(range, segments, count, tokens, false, mutual != 0);
  float s[4][4], along[4][4], c[4][4] = {};
  for (int64_t j0 = range.from[0] / TILE * TILE; j0 < range.end; j0 += TILE) {
    tile_product(s, memory.product, memory.weights.whole, operand(h.q, ldq, h), t0, operand(h.k, ldq, h), j0, h.d, bf16 != 0);
    tile_product(along, memory.product, memory.weights.whole, operand(g, ldg, h), t0, operand(h.v, ldq, h), j0, h.d, bf16 != 0);
#pragma unroll
    for (int i = 0; i < 4; i++)
#pragma unroll
      for (int j = 0; j < 4; j++) {
        int64_t t = t0 + 4 * y + i, other = j0 + 4 * x + j, at = t * heads + h.head;
        bool sees = contains(range, 4 * y + i, other);
        store_weight(memory.weights, i, j, sees ? round_to_bf16(h.scale * exp_f(h.scale * s[i][j] - lse[at]) * (along[i][j] - mean[at]), bf16 != 0) : 0.0f, bf16 != 0);
      }
    accumulate_rows(c, memory, h.k, ldq, j0, tokens, h.from, h.d, bf16 != 0);
  }
  store_tile(dqkv, ldd, t0, h, c, bf16 != 0);
}

// dv_t = sum over i of p_it * dout_i, and dk_t = scale * sum of p_it * (<dout_i, v_t> - mean_i) *
// q_i, over the tokens that see t. Grid as above.
extern "C" __global__ void __launch_bounds__(256) attention_backward_kv(float *dqkv, int64_t ldd, const float *mean, const float *dout, int64_t ldg, const float *qkv,
    int64_t ldq, const float *lse, const int32_t *segments, int64_t count, int64_t tokens, int64_t width, int64_t heads, bool mutual, bool bf16) {
  __shared__ ChainMemory memory;
  __shared__ Range range;
  int x = static_cast<int>(threadIdx.x) % 16, y = static_cast<int>(threadIdx.x) / 16;
  int64_t t0 = static_cast<int64_t>(blockIdx.x) * TILE;
  Head h = head_of(qkv, ldq, tokens, width, heads);
  const float *g = dout + h.head * h.d;
  find_ranges(range, segments, count, tokens, true, mutual != 0);
  float s[4][4], along[4][4], dk[4][4] = {}, dv[4][4] = {};
  for (int64_t i0 = range.from[0] / TILE * TILE; i0 < range.end; i0 += TILE) {
    tile_product(s, memory.product, memory.weights.whole, operand(h.k, ldq, h), t0, operand(h.q, ldq, h), i0, h.d, bf16 != 0);
    tile_product(along, memory.product, memory.weights.whole, operand(h.v, ldq, h), t0, operand(g, ldg, h), i0, h.d, bf16 != 0);
#pragma unroll
    for (int i = 0; i < 4; i++)
#pragma unroll
      for (int j = 0; j < 4; j++) {
        int64_t other = i0 + 4 * x + j, at = other * heads + h.head;
        bool seen = contains(range, 4 * y + i, other);
        float p = seen ? exp_f(h.scale * s[i][j] - lse[at]) : 0.0f;
        s[i][j] = seen ? round_to_bf16(h.scale * p * (along[i][j] - mean[at]), bf16 != 0) : 0.0f;
        store_weight(memory.weights, i, j, round_to_bf16(p, bf16 != 0), bf16 != 0);
      }
    accumulate_rows(dv, memory, g, ldg, i0, tokens, h.from, h.d, bf16 != 0);
#pragma unroll
    for (int i = 0; i < 4; i++)
#pragma unroll
      for (int j = 0; j < 4; j++) store_weight(memory.weights, i, j, s[i][j], bf16 != 0);
    accumulate_rows(dk, memory, h.q, ldq, i0, tokens, h.from, h.d, bf16 != 0);
  }
  store_tile(dqkv + width, ldd, t0, h, dk, bf16 != 0);
  store_tile(dqkv + 2 * width, ldd, t0, h, dv, bf16 != 0);
}
