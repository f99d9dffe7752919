// Operators between the last backward and the next step. They use only correctly rounded IEEE
// operations in the order of device.Update, so that every device computes the same bits. Grid
// (ceil(n/256)), 256 threads: one thread per element unless a comment says otherwise. Counts are
// integers, whose order of addition does not matter. All kernels are memory-bound.
#include "scalar.cuh"

constexpr double TWO48 = 281474976710656.0;

__device__ __forceinline__ int64_t vector_index() { return static_cast<int64_t>(blockIdx.x) * 256 + threadIdx.x; }

// count_refused adds the number of NaN to bad[0], the number of values that are too large to
// bad[1], and the sum of the converted integers to bad[2]. `added` is the integer of this thread.
// All threads of the block must call it.
__device__ __forceinline__ void count_refused(int64_t *bad, int nan, int over, uint64_t added) {
  __shared__ uint64_t of_warp[8]; // atomic additions to one address take turns, so a block makes one
  added = warp_sum(added);
  if (threadIdx.x % 32 == 0) of_warp[threadIdx.x / 32] = added;
  int nans = __syncthreads_count(nan), overs = __syncthreads_count(over);
  if (threadIdx.x > 0) return;
  for (int w = 1; w < 8; w++) added += of_warp[w];
  atomicAdd(reinterpret_cast<unsigned long long *>(bad) + 2, static_cast<unsigned long long>(added));
  if (nans) atomicAdd(reinterpret_cast<unsigned long long *>(bad), static_cast<unsigned long long>(nans));
  if (overs) atomicAdd(reinterpret_cast<unsigned long long *>(bad) + 1, static_cast<unsigned long long>(overs));
}

// acc += round(x * 2^48) where |x| < limit.
extern "C" __global__ void __launch_bounds__(256) to_fixed(INOUT int64_t *acc, const float *x, int64_t n, float limit, INOUT int64_t *bad) {
  int64_t i = vector_index();
  float v = i < n ? x[i] : 0.0f;
  bool nan = v != v, over = !nan && (v >= limit || v <= -limit);
  uint64_t k = i < n && !nan && !over ? static_cast<uint64_t>(__double2ll_rn(__dmul_rn(static_cast<double>(v), TWO48))) : 0;
  if (i < n) acc[i] = static_cast<int64_t>(static_cast<uint64_t>(acc[i]) + k);
  count_refused(bad, i < n && nan, i < n && over, k);
}

// x = float(acc / 2^48 / divisor).
extern "C" __global__ void __launch_bounds__(256) from_fixed(float *x, const int64_t *acc, int64_t n, double divisor) {
  int64_t i = vector_index();
  if (i < n) x[i] = __double2float_rn(__ddiv_rn(__ddiv_rn(__ll2double_rn(acc[i]), TWO48), divisor));
}

// Raises the exponent of each block of 256 elements to at least that of its largest magnitude. One
// thread block per block of elements.
extern "C" __global__ void __launch_bounds__(256) raise_exponents(INOUT int8_t *exponents, const float *x, int64_t n) {
  __shared__ int32_t largest[8];
  int64_t i = vector_index();
  int32_t size = i < n ? static_cast<int32_t>(__float_as_uint(x[i]) & 0x7FFFFFFFu) : 0;
  for (int d = 16; d > 0; d /= 2) {
    int32_t other = __shfl_xor_sync(0xFFFFFFFFu, size, d);
    size = other > size ? other : size;
  }
  if (threadIdx.x % 32 == 0) largest[threadIdx.x / 32] = size;
  __syncthreads();
  if (threadIdx.x > 0) return;
  for (int w = 1; w < 8; w++) size = largest[w] > size ? largest[w] : size;
  int32_t beyond = (size >> 23) - 126;
  beyond = beyond < -96 ? -96 : beyond > 96 ? 96 : beyond;
  if (beyond > exponents[blockIdx.x]) exponents[blockIdx.x] = static_cast<int8_t>(beyond);
}

// exp2_double returns 2^e for e in -1022..1023.
__device__ __forceinline__ double exp2_double(int e) { return __longlong_as_double(static_cast<long long>(e + 1023) << 52); }

template <class W, class U> __device__ __forceinline__ void to_blocks(W *acc, const float *x, int64_t n, const int8_t *exponents, int fraction, int64_t *bad) {
  int64_t i = vector_index();
  float v = i < n ? x[i] : 0.0f;
  // both operations are exact
  double y = static_cast<double>(v) * exp2_double(fraction - exponents[blockIdx.x]), limit = exp2_double(fraction) - 0.5;
  bool nan = v != v, over = !nan && (y >= limit || y <= -limit);
  uint64_t k = i < n && !nan && !over ? static_cast<uint64_t>(__double2ll_rn(y)) : 0;
  if (i < n) acc[i] = static_cast<W>(static_cast<U>(static_cast<U>(acc[i]) + static_cast<U>(k)));
  count_refused(bad, i < n && nan, i < n && over, k);
}

// acc += round(x * 2^(fraction-exponent)). One thread block per block of elements.
extern "C" __global__ void __launch_bounds__(256) to_blocks16(INOUT int16_t *acc, const float *x, int64_t n, const int8_t *exponents, int fraction, INOUT int64_t *bad) {
  to_blocks<int16_t, uint16_t>(acc, x, n, exponents, fraction, bad);
}
extern "C" __global__ void __launch_bounds__(256) to_blocks32(INOUT int32_t *acc, const float *x, int64_t n, const int8_t *exponents, int fraction, INOUT int64_t *bad) {
  to_blocks<int32_t, uint32_t>(acc, x, n, exponents, fraction, bad);
}

// x = float(acc * (2^(exponent-fraction) / divisor)).
extern "C" __global__ void __launch_bounds__(256) from_blocks16(float *x, const int16_t *acc, int64_t n, const int8_t *exponents, int fraction, double divisor) {
  int64_t i = vector_index();
  if (i < n) x[i] = __double2float_rn(__dmul_rn(static_cast<double>(acc[i]), __ddiv_rn(exp2_double(exponents[blockIdx.x] - fraction), divisor)));
}
extern "C" __global__ void __launch_bounds__(256) from_blocks32(float *x, const int32_t *acc, int64_t n, const int8_t *exponents, int fraction, double divisor) {
  int64_t i = vector_index();
  if (i < n) x[i] = __double2float_rn(__dmul_rn(static_cast<double>(acc[i]), __ddiv_rn(exp2_double(exponents[blockIdx.x] - fraction), divisor)));
}

// sums[b] = the sum of squares of the 4,096 elements of block b. Thread l adds elements l, l+256,
// ..., then threads are added pairwise, l and l+s for s = 128, 64, ...
extern "C" __global__ void __launch_bounds__(256) squared_norm(double *sums, const float *x, int64_t n) {
  __shared__ double lane[256];
  int l = static_cast<int>(threadIdx.x);
  int64_t first = static_cast<int64_t>(blockIdx.x) * 4096;
  double s = 0;
  for (int64_t i = first + l; i < n && i < first + 4096; i += 256) s = __dadd_rn(s, __dmul_rn(static_cast<double>(x[i]), static_cast<double>(x[i])));
  lane[l] = s;
  for (int d = 128; d > 0; d /= 2) {
    __syncthreads();
    if (l < d) lane[l] = __dadd_rn(lane[l], lane[l + d]);
  }
  if (l == 0) sums[blockIdx.x] = lane[0];
}

// Eight levels of the tree over blocks: to[b] = the sum of the 256 elements of from that begin at
// 256b. Each level adds neighbours. Elements from n on are 0, which carries an odd one over. One
// warp per result, whose lanes add 8 elements each.
extern "C" __global__ void __launch_bounds__(32) add_pairs(double *to, const double *from, int64_t n) {
  int64_t first = static_cast<int64_t>(blockIdx.x) * 256 + threadIdx.x * 8;
  double x[8];
  for (int i = 0; i < 8; i++) x[i] = first + i < n ? from[first + i] : 0.0;
  double s = ((x[0] + x[1]) + (x[2] + x[3])) + ((x[4] + x[5]) + (x[6] + x[7]));
  for (int d = 1; d < WARP_SIZE; d *= 2) s = s + __shfl_xor_sync(ALL_LANES, s, d);
  if (threadIdx.x == 0) to[blockIdx.x] = s;
}

// word_hash implements exact.WordHash.
__device__ __forceinline__ uint64_t word_hash(uint32_t w, uint64_t i) {
  uint64_t x = (i + 1) * GOLDEN;
  uint64_t k = static_cast<uint64_t>(static_cast<uint32_t>(x)) * (x >> 32);
  return static_cast<uint64_t>(w ^ static_cast<uint32_t>(k)) * (k >> 32 | 1);
}
__device__ __forceinline__ uint64_t word_hash(float f, uint64_t i) { return word_hash(__float_as_uint(f), i); }

// add_to_sum adds `part` of every thread to *sum. The order does not matter for integers.
__device__ __forceinline__ void add_to_sum(uint64_t *sum, uint64_t part) {
  part = warp_sum(part);
  if (threadIdx.x % 32 == 0) atomicAdd(reinterpret_cast<unsigned long long *>(sum), static_cast<unsigned long long>(part));
}

// *sum += n signed integers of 2, 4 or 8 bytes. Each thread adds several words.
extern "C" __global__ void __launch_bounds__(256) sum_words(INOUT uint64_t *sum, const void *words, int64_t n, int bytes) {
  uint64_t s = 0;
  for (int64_t i = vector_index(); i < n; i += static_cast<int64_t>(gridDim.x) * 256) {
    int64_t word = bytes == 2 ? static_cast<const int16_t *>(words)[i] : bytes == 4 ? static_cast<const int32_t *>(words)[i] : static_cast<const int64_t *>(words)[i];
    s += static_cast<uint64_t>(word);
  }
  add_to_sum(sum, s);
}

// *sum += the hashes of the words of x. The first word has the index first. Each thread hashes
// several words.
extern "C" __global__ void __launch_bounds__(256) hash(INOUT uint64_t *sum, const uint32_t *x, int64_t n, uint64_t first) {
  uint64_t s = 0;
  for (int64_t i = vector_index(); i < n; i += static_cast<int64_t>(gridDim.x) * 256) s += word_hash(x[i], first + static_cast<uint64_t>(i));
  add_to_sum(sum, s);
}

// AdamW with g scaled: m = b1*m + (1-b1)*g; v = b2*v + (1-b2)*(g*g); p = p - lr*((m/c1) /
// (sqrt(v/c2) + eps) + decay*p). sums += the hashes of the new p, and of the new m and v. The words
// of p have the indices from first on, those of m and v follow size and 2*size words later. Each
// thread updates several elements.
extern "C" __global__ void __launch_bounds__(256) adamw(INOUT float *p, INOUT float *m, INOUT float *v, const float *g, int64_t n, float lr, float beta1, float beta2, float eps, float decay,
    float correction1, float correction2, float scale, INOUT uint64_t *sums, uint64_t first, uint64_t size) {
  uint64_t params = 0, moments = 0;
  for (int64_t i = vector_index(); i < n; i += static_cast<int64_t>(gridDim.x) * 256) {
    uint64_t word = first + static_cast<uint64_t>(i);
    float s = __fmul_rn(g[i], scale), x = p[i];
    float m1 = __fadd_rn(__fmul_rn(beta1, m[i]), __fmul_rn(__fsub_rn(1.0f, beta1), s));
    float v1 = __fadd_rn(__fmul_rn(beta2, v[i]), __fmul_rn(__fsub_rn(1.0f, beta2), __fmul_rn(s, s)));
    float ratio = __fdiv_rn(__fdiv_rn(m1, correction1), __fadd_rn(__fsqrt_rn(__fdiv_rn(v1, correction2)), eps));
    float y = __fsub_rn(x, __fmul_rn(lr, __fadd_rn(ratio, __fmul_rn(decay, x))));
    m[i] = m1, v[i] = v1, p[i] = y;
    params += word_hash(y, word), moments += word_hash(m1, word + size) + word_hash(v1, word + 2 * size);
  }
  add_to_sum(sums, params), add_to_sum(sums + 1, moments);
}

// The update with one moment of device.Update. Hashes are those of adamw, with zeros for v. Each
// thread updates several elements.
extern "C" __global__ void __launch_bounds__(256) momentum(INOUT float *p, INOUT float *m, const float *g, int64_t n, float lr, float scale, float l2, float decay,
    float direction_m, float direction_g, float next_m, float next_g, bool sign, INOUT uint64_t *sums, uint64_t first, uint64_t size) {
  uint64_t params = 0, moments = 0;
  for (int64_t i = vector_index(); i < n; i += static_cast<int64_t>(gridDim.x) * 256) {
    uint64_t word = first + static_cast<uint64_t>(i);
    float x = p[i], s = __fadd_rn(__fmul_rn(g[i], scale), __fmul_rn(l2, x));
    float d = __fadd_rn(__fmul_rn(direction_m, m[i]), __fmul_rn(direction_g, s));
    if (sign) d = d > 0 ? 1.0f : d < 0 ? -1.0f : 0.0f;
    float m1 = __fadd_rn(__fmul_rn(next_m, m[i]), __fmul_rn(next_g, s));
    float y = __fsub_rn(x, __fmul_rn(lr, __fadd_rn(d, __fmul_rn(decay, x))));
    m[i] = m1, p[i] = y;
    params += word_hash(y, word), moments += word_hash(m1, word + size) + word_hash(0.0f, word + 2 * size);
  }
  add_to_sum(sums, params), add_to_sum(sums + 1, moments);
}
