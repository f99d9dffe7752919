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

// add_shard converts a gradient to fixed point, adds it to the words, and writes each block's new
// total. A block that is too large for its scale, or not finite, is left to the host. Each warp
// takes one block. See TorchKernel in devicesum.py.
KERNEL add_shard(int32_t *words, const float *gradient, const float *scales, int32_t *peaks,
                 bool *is_left, uint64_t *totals, int64_t blocks, float limit) {
  constexpr int PER_THREAD = BLOCK / WARP;
  int64_t block = warp_in_grid();
  if (block >= blocks) return;
  int64_t first = block * BLOCK + thread_in_warp();

  float values[PER_THREAD];
  uint32_t sums[PER_THREAD];
  int32_t peak = 0; // the bits of the largest magnitude; NaN is above infinity
  for (int i = 0; i < PER_THREAD; i++) {
    values[i] = gradient[first + i * WARP];
    sums[i] = words[first + i * WARP];
    peak = max(peak, __float_as_int(values[i]) & 0x7FFFFFFF);
  }
  peak = max_over_warp(peak);
  float scale = scales[block];
  bool fits = __int_as_float(peak) * scale < limit;

  int64_t total = 0;
  for (int i = 0; i < PER_THREAD; i++) {
    int32_t word = sums[i] + (fits ? __float2int_rn(values[i] * scale) : 0);
    words[first + i * WARP] = word;
    total += word;
  }
  total = sum_over_warp(total);
  if (thread_in_warp() == 0) {
    peaks[block] = max(peaks[block], peak);
    is_left[block] = !fits;
    totals[block] = total;
  }
}

// take_mean converts summed words to the mean gradient, and adds them to their buckets' totals.
// Each thread block takes 4,096 elements, and adds their squares in the order of exact.SquaredNorm.
// Unless a block's entry in carried_rows is negative, its mean is that row of carried_means.
KERNEL take_mean(float *means, const int32_t *words, const double *scales,
                 const int32_t *carried_rows, const float *carried_means, uint64_t *totals,
                 double *squares, int64_t blocks, int64_t blocks_per_bucket) {
  constexpr int PER_THREAD = 4096 / BLOCK;
  int column = threadIdx.x;
  int64_t block = int64_t{blockIdx.x} * PER_THREAD;
  int64_t end = min(block + PER_THREAD, blocks);

  double square_sum = 0;
  for (int64_t bucket = block / blocks_per_bucket; block < end; bucket++) {
    int64_t bucket_end = min(end, (bucket + 1) * blocks_per_bucket);
    int64_t total = 0;
    for (; block < bucket_end; block++) {
      int32_t word = words[block * BLOCK + column];
      int64_t row = carried_rows[block];
      float mean = static_cast<float>(word * scales[block]);
      if (row >= 0) mean = carried_means[row * BLOCK + column];
      means[block * BLOCK + column] = mean;
      total += word;
      square_sum += double{mean} * mean;
    }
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
