// Operators on rows that are selected by an index. A kernel that finds an index out of range sets
// *bad and skips the row.
#include "common.cuh"

// dst[i,:] = src[index[i],:], or += if add is set. Grid (rows, ceil(cols/256)), 256 threads: one
// thread per element. Memory-bound: reads and writes each element once.
extern "C" __global__ void __launch_bounds__(256) gather(INOUT float *dst, int64_t ldd, int64_t cols, const float *src, int64_t lds, int64_t src_rows, const int32_t *index,
    bool add, int32_t *bad) {
  int64_t r = blockIdx.x, c = static_cast<int64_t>(blockIdx.y) * 256 + threadIdx.x;
  int32_t at = index[r];
  if (at < 0 || at >= src_rows) {
    *bad = 1;
    return;
  }
  if (c < cols) dst[r * ldd + c] = add ? dst[r * ldd + c] + src[at * lds + c] : src[at * lds + c];
}

// dst[index[i],:] += src[i,:]. Grid (dst_rows, parts), 256 threads: a block adds the rows of one
// part of src that belong to one row of dst. It scans all indices of the part, 256 at a time. Each
// warp's ballot marks the matching ones, and each thread adds the marked rows in order to its
// columns. The first part is added to dst itself, and the others to `parts`, from where
// scatter_add_parts adds them. One thread writes each element, so the result is deterministic
// without atomics.
extern "C" __global__ void __launch_bounds__(256) scatter_add(INOUT float *dst, int64_t ldd, int64_t cols, int64_t dst_rows, const float *src, int64_t lds, int64_t rows,
    const int32_t *index, int32_t *bad, float *parts, int64_t part_rows) {
  __shared__ uint32_t votes[8];
  int t = static_cast<int>(threadIdx.x);
  int64_t first = blockIdx.y * part_rows, end = first + part_rows < rows ? first + part_rows : rows;
  float *to = blockIdx.y == 0 ? dst + blockIdx.x * ldd : parts + ((blockIdx.y - 1) * dst_rows + blockIdx.x) * cols;
  for (int64_t c = t; blockIdx.y > 0 && c < cols; c += 256) to[c] = 0;
  for (int64_t lo = first; lo < end; lo += 256) {
    int32_t at = lo + t < end ? index[lo + t] : 0;
    if (at < 0 || at >= dst_rows) *bad = 1;
    int own = lo + t < end && at == static_cast<int32_t>(blockIdx.x);
    uint32_t vote = __ballot_sync(0xFFFFFFFFu, own);
    if (t % 32 == 0) votes[t / 32] = vote;
    if (__syncthreads_or(own))
      for (int64_t c = t; c < cols; c += 256) {
        float s = to[c];
        for (int w = 0; w < 8; w++)
          for (uint32_t v = votes[w]; v; v &= v - 1) s = s + src[(lo + w * 32 + __ffs(static_cast<int>(v)) - 1) * lds + c];
        to[c] = s;
      }
    __syncthreads();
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
