// Adds rows to a large table. This image is not part of the numerics class (image.go), so its
// results must equal, bit for bit, those of scatter_add in gather.cu with a single part.
#include "common.cuh"

constexpr int SCATTER_THREADS = 256, SCATTER_WARPS = SCATTER_THREADS / WARP_SIZE;

// dst[index[i],:] += src[i,:], in the order of i. Block b owns the rows of dst whose number is b
// modulo the size of the grid, so the work does not depend on the size of the table. A block scans
// the indices 256 at a time, and each warp's ballot marks the ones that it owns. Only one thread
// ever adds to an element, so any grid gives the same result. An index out of range sets *bad.
extern "C" __global__ void __launch_bounds__(256)
    scatter_rows(INOUT float *dst, int64_t ldd, int64_t cols, int64_t dst_rows, const float *src,
                 int64_t lds, int64_t rows, const int32_t *index, int32_t *bad) {
  __shared__ uint32_t ballots[SCATTER_WARPS];
  for (int64_t first = 0; first < rows; first += SCATTER_THREADS) {
    bool owned = false;
    if (first + threadIdx.x < rows) {
      int32_t row = index[first + threadIdx.x];
      if (row < 0 || row >= dst_rows) *bad = 1;
      else owned = static_cast<uint32_t>(row) % gridDim.x == blockIdx.x;
    }
    uint32_t ballot = __ballot_sync(ALL_LANES, owned);
    if (threadIdx.x % WARP_SIZE == 0) ballots[threadIdx.x / WARP_SIZE] = ballot;
    __syncthreads(); // all ballots are written
    for (int warp = 0; warp < SCATTER_WARPS; warp++)
      for (uint32_t left = ballots[warp]; left; left &= left - 1) {
        int64_t i = first + warp * WARP_SIZE + __ffs(static_cast<int>(left)) - 1;
        float *to = dst + index[i] * ldd;
        for (int64_t c = threadIdx.x; c < cols; c += SCATTER_THREADS)
          to[c] = __fadd_rn(to[c], src[i * lds + c]);
      }
    __syncthreads(); // all ballots are read
  }
}
