// Fused kernels for the work around each step of a PyTorch program. Each one gives the same bits as
// the PyTorch operators that it replaces, so they are not part of any numerics class.
//
// fused.py launches them with 256 threads per thread block. Parameters must be pointers, int64_t or
// float. Indices have 64 bits, and no access is wider than an element, so that views of any length
// and offset work. After a change, run `make generate` to update fused.ptx.
#include <stdint.h>

#define KERNEL extern "C" __global__ void __launch_bounds__(THREADS)
#define HELPER static __device__ __forceinline__

constexpr int THREADS = 256;
constexpr int WARP = 32;
constexpr unsigned WHOLE_WARP = 0xFFFFFFFF;
constexpr int BLOCK = 256; // elements of the gradient that share an exponent

HELPER int64_t warp_in_grid() {
  return int64_t{blockIdx.x} * (THREADS / WARP) + threadIdx.x / WARP;
}

HELPER int thread_in_warp() { return threadIdx.x % WARP; }

HELPER uint64_t sum_over_warp(uint64_t x) {
  for (int d = WARP / 2; d > 0; d /= 2) x += __shfl_xor_sync(WHOLE_WARP, x, d);
  return x;
}

HELPER int32_t max_over_warp(int32_t x) {
  for (int d = WARP / 2; d > 0; d /= 2) x = max(x, __shfl_xor_sync(WHOLE_WARP, x, d));
  return x;
}

// Integer sums wrap around, so the order of the atomic additions does not matter.
HELPER void add_atomically(uint64_t *sum, uint64_t x) {
  atomicAdd(reinterpret_cast<unsigned long long *>(sum), x);
}

constexpr int MAX_EXPONENT = 96; // see exact.MaxExponent

HELPER void round_to_word(int32_t *word, float x) { *word = __float2int_rn(x); }
HELPER void round_to_word(int64_t *word, float x) { *word = __double2ll_rn(x); }

// add_block converts a block of a gradient to fixed point and adds it to the words, which stand for
// 0 if it is the first. It writes the block's new total, and the exponent of its largest magnitude
// so far. A block that is too large for its scale, or not finite, is left to the host. Each warp
// takes one block. See TorchKernel in devicesum.py.
template <class Word>
HELPER void add_block(Word *words, const float *gradient, const float *scales, int8_t *seen,
                      bool *is_left, uint64_t *totals, int64_t blocks, float limit, bool is_first) {
  constexpr int PER_THREAD = BLOCK / WARP;
  int64_t block = warp_in_grid();
  if (block >= blocks) return;
  int64_t first = block * BLOCK + thread_in_warp();

  float values[PER_THREAD];
  Word sums[PER_THREAD] = {};
  for (int i = 0; i < PER_THREAD; i++) values[i] = gradient[first + i * WARP];
  float scale = scales[block];
  int exponent = INT8_MIN;
  if (!is_first) {
    for (int i = 0; i < PER_THREAD; i++) sums[i] = words[first + i * WARP];
    exponent = seen[block];
  }
  int32_t peak = 0; // the bits of the largest magnitude; NaN is above infinity
  for (int i = 0; i < PER_THREAD; i++) peak = max(peak, __float_as_int(values[i]) & 0x7FFFFFFF);
  peak = max_over_warp(peak);
  bool fits = __int_as_float(peak) * scale < limit;

  uint64_t total = 0;
  for (int i = 0; i < PER_THREAD; i++) {
    Word word;
    round_to_word(&word, fits ? values[i] * scale : 0);
    word = static_cast<Word>(static_cast<uint64_t>(word) + sums[i]);
    words[first + i * WARP] = word;
    total += word;
  }
  total = sum_over_warp(total);
  if (thread_in_warp() == 0) {
    seen[block] = max(exponent, min((peak >> 23) - 126, MAX_EXPONENT));
    is_left[block] = !fits;
    totals[block] = total;
  }
}

KERNEL add_shard32(int32_t *words, const float *gradient, const float *scales, int8_t *seen,
                   bool *is_left, uint64_t *totals, int64_t blocks, float limit, int64_t is_first) {
  add_block(words, gradient, scales, seen, is_left, totals, blocks, limit, is_first);
}

KERNEL add_shard64(int64_t *words, const float *gradient, const float *scales, int8_t *seen,
                   bool *is_left, uint64_t *totals, int64_t blocks, float limit, int64_t is_first) {
  add_block(words, gradient, scales, seen, is_left, totals, blocks, limit, is_first);
}

// average_words converts summed words to the mean gradient with mean_of(word, block), and adds them
// to their buckets' totals. Each thread block takes 4,096 elements, and adds their squares in the
// order of exact.SquaredNorm.
template <class Word, class Mean>
HELPER void average_words(float *means, const Word *words, uint64_t *totals, double *squares,
                          int64_t blocks, int64_t blocks_per_bucket, Mean mean_of) {
  constexpr int PER_THREAD = 4096 / BLOCK;
  constexpr int IN_FLIGHT = 4; // loads of a thread; one would leave the memory half idle
  int column = threadIdx.x;
  int64_t block = int64_t{blockIdx.x} * PER_THREAD;
  int64_t end = min(block + PER_THREAD, blocks);

  double square_sum = 0;
  for (int64_t bucket = block / blocks_per_bucket; block < end; bucket++) {
    int64_t bucket_end = min(end, (bucket + 1) * blocks_per_bucket);
    uint64_t total = 0;
#pragma unroll 1
    for (; block < bucket_end; block += IN_FLIGHT) {
      Word loaded[IN_FLIGHT];
      for (int i = 0; i < IN_FLIGHT; i++) {
        loaded[i] = words[min(block + i, bucket_end - 1) * BLOCK + column];
      }
      for (int i = 0; i < IN_FLIGHT && block + i < bucket_end; i++) {
        float mean = mean_of(loaded[i], block + i);
        means[(block + i) * BLOCK + column] = mean;
        total += loaded[i];
        square_sum += double{mean} * mean;
      }
    }
    block = bucket_end;
    total = sum_over_warp(total);
    if (thread_in_warp() == 0) add_atomically(&totals[bucket], total);
  }

  __shared__ double partial[THREADS];
  partial[column] = square_sum;
  for (int d = THREADS / 2; d > 0; d /= 2) {
    __syncthreads();
    if (column < d) partial[column] += partial[column + d];
  }
  if (column == 0) squares[blockIdx.x] = partial[0];
}

// take_mean32 follows exact.FromBlocks and exact.JoinOutlier. Unless a block's entry in
// carried_rows is negative, that row of carries has its high parts, in units of carry_unit.
KERNEL take_mean32(float *means, const int32_t *words, uint64_t *totals, double *squares,
                   int64_t blocks, int64_t blocks_per_bucket, const double *scales,
                   const int32_t *carried_rows, const int32_t *carries, int64_t carry_unit) {
  average_words(means, words, totals, squares, blocks, blocks_per_bucket,
                [&](int64_t word, int64_t block) {
                  int64_t row = carried_rows[block];
                  if (row >= 0) word += carries[row * BLOCK + threadIdx.x] * carry_unit;
                  return static_cast<float>(word * scales[block]);
                });
}

// take_mean64 follows exact.FromFixed.
KERNEL take_mean64(float *means, const int64_t *words, uint64_t *totals, double *squares,
                   int64_t blocks, int64_t blocks_per_bucket, int64_t count) {
  average_words(means, words, totals, squares, blocks, blocks_per_bucket,
                [&](int64_t word, int64_t) { return static_cast<float>(word * 0x1p-48 / count); });
}

// for_each_element calls update(element, run) for up to 8 elements per thread. A run is a range of
// elements with the same learning rate and decay, and ends lists where each one ends.
template <class Update>
HELPER void for_each_element(const int64_t *ends, int64_t runs, Update update) {
  constexpr int PER_THREAD = 8;
  int64_t first = int64_t{blockIdx.x} * THREADS * PER_THREAD + threadIdx.x;
  int64_t end = min(first + THREADS * PER_THREAD, ends[runs - 1]);

  int64_t run = 0;
  for (int64_t last = runs - 1; run < last;) {
    int64_t middle = (run + last) >> 1;
    if (ends[middle] <= first) run = middle + 1;
    else last = middle;
  }
#pragma unroll 1
  for (int64_t i = first; i < end; i += THREADS) {
    while (ends[run] <= i) run++;
    update(i, run);
  }
}

// update_adam applies AdamW. The compiler fuses no multiplication with an addition (-fmad=false),
// so each operation rounds once, as in optimizer.py.
KERNEL update_adam(float *parameters, float *moments1, float *moments2, const float *gradient,
                   const int64_t *ends, int64_t runs, const float *lr, const float *decay,
                   float scale, float keep1, float take1, float keep2, float take2,
                   float correction1, float correction2, float eps) {
  for_each_element(ends, runs, [&](int64_t i, int64_t run) {
    float p = parameters[i];
    float g = gradient[i] * scale;
    float m = moments1[i] * keep1 + g * take1;
    float v = moments2[i] * keep2 + g * g * take2;
    float direction = m / correction1 / (sqrtf(v / correction2) + eps);
    parameters[i] = p - (direction + p * decay[run]) * lr[run];
    moments1[i] = m;
    moments2[i] = v;
  });
}

// update_momentum applies SGD or Lion.
KERNEL update_momentum(float *parameters, float *moments, const float *gradient,
                       const int64_t *ends, int64_t runs, const float *lr, const float *decay,
                       const float *l2, float scale, float keep1, float take1,
                       float direction_gradient, float direction_moment, int64_t is_lion) {
  for_each_element(ends, runs, [&](int64_t i, int64_t run) {
    float p = parameters[i];
    float m = moments[i];
    float g = gradient[i] * scale + p * l2[run];
    float direction = g * direction_gradient + m * direction_moment;
    if (is_lion) direction = (direction > 0) - (direction < 0);
    parameters[i] = p - (direction + p * decay[run]) * lr[run];
    moments[i] = m * keep1 + g * take1;
  });
}

// sum_table adds up the rows and the columns of a table, for hash_vectors in mean.py. The sums must
// start at zero. Each warp takes a tile of 32 rows and 256 columns.
KERNEL sum_table(uint64_t *row_sums, uint64_t *column_sums, const uint64_t *table, int64_t rows) {
  constexpr int COLUMNS = 8192;
  constexpr int TILE_ROWS = 32;
  constexpr int PER_THREAD = 8;
  constexpr int TILES_ACROSS = COLUMNS / (WARP * PER_THREAD);
  int64_t column = warp_in_grid() % TILES_ACROSS * WARP * PER_THREAD + thread_in_warp();
  int64_t first = warp_in_grid() / TILES_ACROSS * TILE_ROWS;
  int64_t end = min(first + TILE_ROWS, rows);

  uint64_t sums[PER_THREAD] = {};
#pragma unroll 1
  for (int64_t row = first; row < end; row++) {
    uint64_t row_sum = 0;
    for (int i = 0; i < PER_THREAD; i++) {
      uint64_t word = table[row * COLUMNS + column + i * WARP];
      sums[i] += word;
      row_sum += word;
    }
    row_sum = sum_over_warp(row_sum);
    if (thread_in_warp() == 0) add_atomically(&row_sums[row], row_sum);
  }
  for (int i = 0; i < PER_THREAD; i++) add_atomically(&column_sums[column + i * WARP], sums[i]);
}

// weigh_rows writes the weighted and the plain sum of each row of many tensors: see devicehash.py.
// Rows are numbered across all tensors, and bases has the address at which row 0 would be for each
// tensor. Each warp takes one row.
KERNEL weigh_rows(uint64_t *terms, uint64_t *totals, const uint64_t *bases, const int64_t *owners,
                  const uint64_t *column_weights, const int64_t *kinds, const uint64_t *row_weights,
                  int64_t rows) {
  constexpr int COLUMNS = 1024;
  int64_t row = warp_in_grid();
  if (row >= rows) return;
  uint64_t address = bases[owners[row]] + row * COLUMNS * sizeof(uint64_t);
  auto words = static_cast<const uint64_t *>(__cvta_global_to_generic(address));
  const uint64_t *weights = &column_weights[kinds[row] * COLUMNS];

  uint64_t term = 0;
  uint64_t total = 0;
#pragma unroll 8
  for (int i = 0; i < COLUMNS / WARP; i++) {
    int column = i * WARP + thread_in_warp();
    term += words[column] * weights[column];
    total += words[column];
  }
  term = sum_over_warp(term);
  total = sum_over_warp(total);
  if (thread_in_warp() == 0) {
    terms[row] = term + total * row_weights[row];
    totals[row] = total;
  }
}

// weigh_tails writes the weighted bytes that follow the rows of those tensors. The bytes are
// numbered like the rows, and each thread takes one.
KERNEL weigh_tails(uint64_t *terms, const uint64_t *bases, const int64_t *owners,
                   const uint64_t *weights, int64_t bytes) {
  int64_t i = int64_t{blockIdx.x} * THREADS + threadIdx.x;
  if (i >= bytes) return;
  auto byte = static_cast<const uint8_t *>(__cvta_global_to_generic(bases[owners[i]] + i));
  terms[i] = *byte * weights[i];
}
