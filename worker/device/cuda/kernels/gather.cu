// Operators on rows that are selected by an index. A kernel that finds an index out of range sets
// *bad and skips the row.
#include "elements.cuh"

// dst[i,:] = src[index[i],:], or += if add is set, with the threads of elements.cuh. Memory-bound:
// reads and writes each element once.
extern "C" __global__ void __launch_bounds__(256) gather(INOUT float *dst, int64_t ldd, int64_t rows, int64_t cols, const float *src, int64_t lds, int64_t src_rows,
    const int32_t *index, bool add, int32_t *bad) {
  struct Element {
    float value;
    bool is_inside;
  };
  auto read = [&](int64_t r, int64_t c) {
    int32_t at = index[r];
    bool is_inside = at >= 0 && at < src_rows;
    float value = is_inside ? src[at * lds + c] : 0.0f;
    return Element{add ? dst[r * ldd + c] + value : value, is_inside};
  };
  for_elements(rows, cols, read, [&](int64_t r, int64_t c, Element e) {
    if (e.is_inside) dst[r * ldd + c] = e.value;
    else *bad = 1;
  });
}

// dst[index[i],:] += src[i,:]. Grid (dst_rows, parts), 256 threads: a block adds the rows of one
// part of src that belong to one row of dst. It scans the indices of the part 2,048 at a time, and
// lists the matching ones in order. Each thread then adds the listed rows to its columns. The first
// part goes straight to dst. The others go to `parts`, and scatter_add_parts adds them later. One
// thread writes each element, so the result is deterministic without atomics.
extern "C" __global__ void __launch_bounds__(256) scatter_add(INOUT float *dst, int64_t ldd, int64_t cols, int64_t dst_rows, const float *src, int64_t lds, int64_t rows,
    const int32_t *index, int32_t *bad, float *parts, int64_t part_rows) {
  constexpr int WARPS = 8, ROUNDS = 8, WARP_ROWS = ROUNDS * WARP_SIZE;
  __shared__ int32_t list[WARPS * WARP_ROWS], counts[WARPS];
  int t = static_cast<int>(threadIdx.x), warp = t / WARP_SIZE, lane = t % WARP_SIZE;
  int64_t first = blockIdx.y * part_rows, end = first + part_rows < rows ? first + part_rows : rows;
  float *to = blockIdx.y == 0 ? dst + blockIdx.x * ldd : parts + ((blockIdx.y - 1) * dst_rows + blockIdx.x) * cols;
  for (int64_t c = t; blockIdx.y > 0 && c < cols; c += 256) to[c] = 0;
  for (int64_t lo = first; lo < end; lo += WARPS * WARP_ROWS) {
    int32_t at[ROUNDS];
    uint32_t votes[ROUNDS];
    int own = warp * WARP_ROWS + lane, found = 0, listed = 0, count = 0;
    unrolled<ROUNDS>([&](int i) { at[i] = lo + own + i * WARP_SIZE < end ? index[lo + own + i * WARP_SIZE] : 0; });
    unrolled<ROUNDS>([&](int i) {
      if (at[i] < 0 || at[i] >= dst_rows) *bad = 1;
      votes[i] = __ballot_sync(ALL_LANES, lo + own + i * WARP_SIZE < end && at[i] == static_cast<int32_t>(blockIdx.x));
      found += __popc(votes[i]);
    });
    if (lane == 0) counts[warp] = found;
    __syncthreads(); // all counts are written, and the list before has been read
    unrolled<WARPS>([&](int w) { listed += w < warp ? counts[w] : 0, count += counts[w]; });
    unrolled<ROUNDS>([&](int i) {
      if (votes[i] >> lane & 1) list[listed + __popc(votes[i] & ((1u << lane) - 1))] = own + i * WARP_SIZE;
      listed += __popc(votes[i]);
    });
    __syncthreads(); // the list is written, and all counts are read
    for (int64_t c = t; count > 0 && c < cols; c += 256) {
      float s = to[c];
#pragma unroll 8
      for (int i = 0; i < count; i++) s = s + src[(lo + list[i]) * lds + c];
      to[c] = s;
    }
  }
}

// dst += each of the parts, in order. Grid (dst_rows, ceil(cols/256)), 256 threads: one thread per
// element.
extern "C" __global__ void __launch_bounds__(256) scatter_add_parts(INOUT float *dst, int64_t ldd, int64_t cols, const float *parts, int64_t count) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c >= cols) return;
  float s = dst[r * ldd + c];
#pragma unroll 8
  for (int64_t p = 0; p < count; p++) s = s + parts[(p * gridDim.x + r) * cols + c];
  dst[r * ldd + c] = s;
}

// dst[s,:] = the largest element of each column of src in the rows offsets[s] .. offsets[s+1]-1, and
// best[s,:] the first row that has it. Grid (segments, ceil(cols/256)), 256 threads: one thread per
// column of a segment. Memory-bound: reads src once.
extern "C" __global__ void __launch_bounds__(256) max_rows(float *dst, int64_t ldd, int64_t cols, int32_t *best, const float *src, int64_t lds, const int32_t *offsets) {
  int64_t s = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c >= cols) return;
  int32_t at = offsets[s];
  float most = src[at * lds + c];
  for (int32_t r = at + 1; r < offsets[s + 1]; r++) {
    float x = src[r * lds + c];
    if (x > most) {
      most = x;
      at = r;
    }
  }
  dst[s * ldd + c] = most;
  best[s * cols + c] = at;
}

// dsrc[best[s,c],c] += dy[s,c]. Grid (segments, ceil(cols/256)), 256 threads: one thread per element.
// Segments have different rows, so no two threads write the same element.
extern "C" __global__ void __launch_bounds__(256) max_rows_backward(INOUT float *dsrc, int64_t lds, int64_t rows, const float *dy, int64_t ldy, int64_t cols, const int32_t *best,
    int32_t *bad) {
  int64_t s = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  if (c >= cols) return;
  int32_t at = best[s * cols + c];
  if (at < 0 || at >= rows) {
    *bad = 1;
    return;
  }
  dsrc[at * lds + c] = dsrc[at * lds + c] + dy[s * ldy + c];
}
