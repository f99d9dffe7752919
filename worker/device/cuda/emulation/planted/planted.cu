// Kernels with and without defects, as tests of the emulated device.
#include "../../kernels/tensor.cuh"

// y = a*x.
extern "C" __global__ void __launch_bounds__(256) scale(float *y, const float *x, float a, int n) {
  int i = blockIdx.x * blockDim.x + threadIdx.x;
  if (i < n) y[i] = __fmul_rn(a, x[i]);
}

// scale_beyond does not check whether the last block is full.
extern "C" __global__ void __launch_bounds__(256) scale_beyond(float *y, const float *x, float a) {
  int i = blockIdx.x * blockDim.x + threadIdx.x;
  y[i] = __fmul_rn(a, x[i]);
}

template <bool Barrier> __device__ void sum(float *y, const float *x) {
  __shared__ float part[256];
  int t = threadIdx.x;
  part[t] = x[blockIdx.x * 256 + t];
  for (int half = 128; half > 0; half /= 2) {
    __syncthreads();
    if (t < half) part[t] += part[t + half];
    if (!Barrier) break;
  }
  if (!Barrier) // without barriers, each thread reads values that other threads have just written
    for (int half = 64; half > 0; half /= 2)
      if (t < half) part[t] += part[t + half];
  if (t == 0) y[blockIdx.x] = part[0];
}

// Sums of 256 elements in a tree. sum_unsynchronised lacks barriers between the levels.
extern "C" __global__ void __launch_bounds__(256) sum_tree(float *y, const float *x) { sum<true>(y, x); }
extern "C" __global__ void __launch_bounds__(256) sum_unsynchronised(float *y, const float *x) { sum<false>(y, x); }

// A single sum with atomic additions, whose order depends on the threads.
extern "C" __global__ void __launch_bounds__(256) sum_atomic(float *y, const float *x) { atomicAdd(y, x[blockIdx.x * 256 + threadIdx.x]); }

// The sum of each warp, with shuffles.
extern "C" __global__ void __launch_bounds__(256) sum_warp(float *y, const float *x) {
  int i = blockIdx.x * blockDim.x + threadIdx.x;
  float v = x[i];
  for (int by = 16; by > 0; by /= 2) v += __shfl_xor_sync(0xffffffffu, v, by);
  if (threadIdx.x % 32 == 0) y[i / 32] = v;
}

// A deadlock: some lanes wait for their warp, the others for the block.
extern "C" __global__ void __launch_bounds__(64) wait_apart(float *y) {
  if (threadIdx.x < 16) __syncwarp();
  else __syncthreads();
  y[threadIdx.x] = 1;
}

// Reads beyond the end of the dynamic shared memory.
extern "C" __global__ void __launch_bounds__(32) read_shared_beyond(float *y) {
  DYNAMIC_SHARED(float, s);
  s[threadIdx.x] = 1;
  __syncwarp();
  y[threadIdx.x] = s[threadIdx.x + 32];
}

// c[16,8] = a[16,16] * b[8,16]^T in bf16.
extern "C" __global__ void __launch_bounds__(32) products(float *c, const float *a, const float *b) {
  __shared__ __align__(16) __nv_bfloat16 rows[16 * 16], columns[8 * 16];
  int lane = threadIdx.x, g = lane / 4, t = lane % 4;
  for (int i = lane; i < 256; i += 32) rows[i] = __float2bfloat16_rn(a[i]);
  for (int i = lane; i < 128; i += 32) columns[i] = __float2bfloat16_rn(b[i]);
  __syncwarp();
  float sum[4] = {};
  uint32_t fa[4];
  ldmatrix_x4(fa, rows + lane % 16 * 16 + lane / 16 * 8);
  auto column = reinterpret_cast<const uint32_t *>(columns + 16 * g);
  uint32_t fb[2] = {column[t], column[t + 4]};
  mma_bf16(sum, fa, fb);
  for (int i = 0; i < 4; i++) c[(g + i / 2 * 8) * 8 + 2 * t + i % 2] = sum[i];
}
