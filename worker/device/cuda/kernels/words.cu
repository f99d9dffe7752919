// Sums of the words of exact reductions. This image is no part of the numerics class (image.go), so
// its kernels compute with integers only.
#include "common.cuh"

template <class U> __device__ __forceinline__ void add_word(void *dst, const void *src, int64_t i) {
  static_cast<U *>(dst)[i] = static_cast<U>(static_cast<U *>(dst)[i] + static_cast<const U *>(src)[i]);
}

// dst += src for n integers of 2, 4 or 8 bytes, which wrap around. One thread per integer.
extern "C" __global__ void __launch_bounds__(256) add_words(INOUT void *dst, const void *src, int64_t n, int bytes) {
  int64_t i = static_cast<int64_t>(blockIdx.x) * 256 + threadIdx.x;
  if (i >= n) return;
  if (bytes == 2) add_word<uint16_t>(dst, src, i);
  else if (bytes == 4) add_word<uint32_t>(dst, src, i);
  else add_word<uint64_t>(dst, src, i);
}
