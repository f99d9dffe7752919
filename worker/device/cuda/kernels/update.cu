// Operators between the last backward and the next step. They use only correctly rounded IEEE
// operations in the order of device.Update, so that every device computes the same bits. Counts are
// integers, whose order of addition does not matter. All kernels are memory-bound.
#include "vector.cuh"

// add_to_sums adds the N numbers of every thread of a block of 256 to the N sums. Atomic additions
// to one address take turns, so a block makes only one to each. All threads must call it, once.
template <int N> __device__ __forceinline__ void add_to_sums(uint64_t *sums, uint64_t (&parts)[N]) {
  __shared__ uint64_t of_warp[8][N];
  unrolled<N>([&](int i) {
    uint64_t sum = warp_sum(parts[i]);
    if (threadIdx.x % WARP_SIZE == 0) of_warp[threadIdx.x / WARP_SIZE][i] = sum;
  });
  __syncthreads();
  if (threadIdx.x >= N) return;
  uint64_t sum = 0;
  unrolled<8>([&](int w) { sum += of_warp[w][threadIdx.x]; });
  if (sum) atomicAdd(reinterpret_cast<unsigned long long *>(sums + threadIdx.x), static_cast<unsigned long long>(sum));
}

// Block is a warp's block of 256 elements, which share an exponent. Its kernels run on the
// grid (ceil(n/2048)), and each lane has every 32nd element of the block.
struct Block {
  static constexpr int ELEMENTS = 256, EACH = ELEMENTS / WARP_SIZE;
  int64_t number, n;

  __device__ __forceinline__ explicit Block(int64_t n) : number(static_cast<int64_t>(blockIdx.x) * 8 + threadIdx.x / WARP_SIZE), n(n) {}
  __device__ __forceinline__ bool exists() const { return number * ELEMENTS < n; }
  __device__ __forceinline__ int64_t index(int i) const { return number * ELEMENTS + i * WARP_SIZE + threadIdx.x % WARP_SIZE; }

  // Elements from n on are 0.
  template <class T> __device__ __forceinline__ void read(T (&x)[EACH], const void *from) const {
    unrolled<EACH>([&](int i) { x[i] = index(i) < n ? static_cast<const T *>(from)[index(i)] : T{}; });
  }
  template <class T> __device__ __forceinline__ void write(void *to, const T (&x)[EACH]) const {
    unrolled<EACH>([&](int i) {
      if (index(i) < n) static_cast<T *>(to)[index(i)] = x[i];
    });
  }

  // raise raises the block's exponent to at least that of the largest magnitude of x.
  __device__ __forceinline__ void raise(int8_t *exponents, const float (&x)[EACH]) const {
    int32_t size = 0;
    unrolled<EACH>([&](int i) { size = max(size, static_cast<int32_t>(__float_as_uint(x[i]) & 0x7FFFFFFFu)); });
    unrolled<5>([&](int level) { size = max(size, __shfl_xor_sync(ALL_LANES, size, 1 << level)); });
    int32_t beyond = min(max((size >> 23) - 126, -96), 96);
    if (threadIdx.x % WARP_SIZE == 0 && exists() && beyond > exponents[number]) exponents[number] = static_cast<int8_t>(beyond);
  }
};

// exp2_double returns 2^e for e in -1022..1023.
__device__ __forceinline__ double exp2_double(int e) { return __longlong_as_double(static_cast<long long>(e + 1023) << 52); }

constexpr int FIXED_FRACTION = 48; // exact.FractionBits

// add_words_of adds round(x * scale) to the words where |x * scale| < limit. The product is exact.
// counts receives the numbers of NaN and of values that are too large, and the sum of the integers.
template <class Word>
__device__ __forceinline__ void add_words_of(const Block &b, void *acc, bool first, const float (&x)[Block::EACH], double scale, double limit, uint64_t (&counts)[3]) {
  Word words[Block::EACH] = {};
  if (!first) b.read(words, acc);
  unrolled<Block::EACH>([&](int i) {
    double y = static_cast<double>(x[i]) * scale;
    bool nan = x[i] != x[i], over = !nan && (y >= limit || y <= -limit);
    uint64_t k = nan || over ? 0 : static_cast<uint64_t>(__double2ll_rn(y));
    words[i] = static_cast<Word>(words[i] + static_cast<Word>(k));
    counts[0] += nan, counts[1] += over && b.index(i) < b.n, counts[2] += k;
  });
  b.write(acc, words);
}

// Converts x, and adds it to words of 2, 4 or 8 bytes, which are taken for 0 if first is set. Words
// of 8 bytes have a fixed point and a limit, and the others a fraction and exponents. Unless seen is
// null, its exponents are raised. bad receives the counts of device.Update.
extern "C" __global__ void __launch_bounds__(256) to_words(INOUT void *acc, int bytes, bool first, const float *x, int64_t n, float limit, const int8_t *exponents,
    int fraction, INOUT int8_t *seen, INOUT int64_t *bad) {
  Block b(n);
  float values[Block::EACH];
  uint64_t counts[3] = {};
  b.read(values, x);
  if (bytes == 8) {
    add_words_of<uint64_t>(b, acc, first, values, exp2_double(FIXED_FRACTION), static_cast<double>(limit) * exp2_double(FIXED_FRACTION), counts);
  } else {
    double scale = exp2_double(fraction - (b.exists() ? exponents[b.number] : 0)), most = exp2_double(fraction) - 0.5;
    if (bytes == 4) add_words_of<uint32_t>(b, acc, first, values, scale, most, counts);
    else add_words_of<uint16_t>(b, acc, first, values, scale, most, counts);
  }
  if (seen) b.raise(seen, values);
  add_to_sums(reinterpret_cast<uint64_t *>(bad), counts);
}

// Raises the exponent of each block to at least that of its largest magnitude.
extern "C" __global__ void __launch_bounds__(256) raise_exponents(INOUT int8_t *exponents, const float *x, int64_t n) {
  Block b(n);
  float values[Block::EACH];
  b.read(values, x);
  b.raise(exponents, values);
}

template <class Word, class Convert> __device__ __forceinline__ void convert_words(const Block &b, float *x, const void *acc, Convert convert) {
  Word words[Block::EACH];
  float values[Block::EACH];
  b.read(words, acc);
  unrolled<Block::EACH>([&](int i) { values[i] = __double2float_rn(convert(__ll2double_rn(words[i]))); });
  b.write(x, values);
}

// x = float(acc / 2^48 / divisor) for words of 8 bytes, and x = float(acc * (2^(exponent-fraction) /
// divisor)) for those of 2 or 4.
extern "C" __global__ void __launch_bounds__(256) from_words(float *x, const void *acc, int bytes, int64_t n, const int8_t *exponents, int fraction, double divisor) {
  Block b(n);
  if (!b.exists()) return;
  if (bytes == 8) return convert_words<int64_t>(b, x, acc, [&](double word) { return __ddiv_rn(__dmul_rn(word, exp2_double(-FIXED_FRACTION)), divisor); });
  auto scale = [factor = __ddiv_rn(exp2_double(exponents[b.number] - fraction), divisor)](double word) { return __dmul_rn(word, factor); };
  if (bytes == 4) convert_words<int32_t>(b, x, acc, scale);
  else convert_words<int16_t>(b, x, acc, scale);
}

// sums[b] = the sum of squares of the 4,096 elements of block b. Thread l adds elements l, l+256,
// ..., then threads are added pairwise, l and l+s for s = 128, 64, ...
extern "C" __global__ void __launch_bounds__(256) squared_norm(double *sums, const float *x, int64_t n) {
  __shared__ double lane[256];
  int l = static_cast<int>(threadIdx.x);
  int64_t first = static_cast<int64_t>(blockIdx.x) * 4096;
  double s = 0;
  unrolled<4096 / 256>([&](int i) {
    double v = first + i * 256 + l < n ? static_cast<double>(x[first + i * 256 + l]) : 0.0;
    s = __dadd_rn(s, __dmul_rn(v, v));
  });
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

// The kernels below have a grid of limited size, in which each thread takes several elements.
__device__ __forceinline__ int64_t vector_index() { return static_cast<int64_t>(blockIdx.x) * 256 + threadIdx.x; }

// add_terms adds term(i) to *sum for all i < n.
template <class Term> __device__ __forceinline__ void add_terms(uint64_t *sum, int64_t n, Term term) {
  uint64_t s[1] = {};
  int64_t i = vector_index(), step = static_cast<int64_t>(gridDim.x) * 256;
  for (; i + 3 * step < n; i += 4 * step) unrolled<4>([&](int k) { s[0] += term(i + k * step); });
  for (; i < n; i += step) s[0] += term(i);
  add_to_sums(sum, s);
}

template <class Word> __device__ __forceinline__ void add_signed(uint64_t *sum, const void *words, int64_t n) {
  add_terms(sum, n, [&](int64_t i) { return static_cast<uint64_t>(static_cast<int64_t>(static_cast<const Word *>(words)[i])); });
}

// *sum += n signed integers of 2, 4 or 8 bytes.
extern "C" __global__ void __launch_bounds__(256) sum_words(INOUT uint64_t *sum, const void *words, int64_t n, int bytes) {
  if (bytes == 2) add_signed<int16_t>(sum, words, n);
  else if (bytes == 4) add_signed<int32_t>(sum, words, n);
  else add_signed<int64_t>(sum, words, n);
}

// *sum += the hashes of the words of x. The first word has the index first.
extern "C" __global__ void __launch_bounds__(256) hash(INOUT uint64_t *sum, const uint32_t *x, int64_t n, uint64_t first) {
  add_terms(sum, n, [&](int64_t i) { return word_hash(x[i], first + static_cast<uint64_t>(i)); });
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
  uint64_t hashes[] = {params, moments};
  add_to_sums(sums, hashes);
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
  uint64_t hashes[] = {params, moments};
  add_to_sums(sums, hashes);
}
