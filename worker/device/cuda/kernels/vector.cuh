// Neighbouring elements that a thread loads and stores with one or two aligned accesses, and
// reductions over the threads of a block.
#pragma once
#include "scalar.cuh"
#include "tensor.cuh"

// GROUP elements of bfloat16 have 16 bytes, the widest access.
constexpr int GROUP = 8;
constexpr float LOG2_E = 1.44269504f;

// unrolled calls f(0) to f(N-1), so that arrays which f indexes stay in registers.
template <int N, class F> __device__ __forceinline__ void unrolled(F f) {
#pragma unroll
  for (int i = 0; i < N; i++) f(i);
}

// Packed are N elements as they lie in memory.
template <class T, int N> struct alignas(sizeof(T) * N) Packed {
  T at[N];
};

// unpack_bf16 returns the lower (0) or upper (1) half of a register.
__device__ __forceinline__ float unpack_bf16(uint32_t pair, int half) {
  return __uint_as_float(half ? pair & 0xFFFF0000u : pair << 16);
}

template <int N> __device__ __forceinline__ void load(float (&x)[N], const bfloat16 *from) {
  auto pairs = *reinterpret_cast<const Packed<uint32_t, N / 2> *>(from);
  unrolled<N>([&](int i) { x[i] = unpack_bf16(pairs.at[i / 2], i % 2); });
}

template <int N> __device__ __forceinline__ void store(bfloat16 *to, const float (&x)[N]) {
  Packed<uint32_t, N / 2> pairs;
  unrolled<N / 2>([&](int i) { pairs.at[i] = pack_bf16(x[2 * i], x[2 * i + 1]); });
  *reinterpret_cast<Packed<uint32_t, N / 2> *>(to) = pairs;
}

template <int N> __device__ __forceinline__ void load(float (&x)[N], const float *from) {
  unrolled<N / 4>([&](int i) {
    float4 four = reinterpret_cast<const float4 *>(from)[i];
    x[4 * i] = four.x, x[4 * i + 1] = four.y, x[4 * i + 2] = four.z, x[4 * i + 3] = four.w;
  });
}

template <int N> __device__ __forceinline__ void store(float *to, const float (&x)[N]) {
  unrolled<N / 4>([&](int i) {
    reinterpret_cast<float4 *>(to)[i] = float4{x[4 * i], x[4 * i + 1], x[4 * i + 2], x[4 * i + 3]};
  });
}

// is_aligned tells whether load and store can access floats at this address.
__device__ __forceinline__ bool is_aligned(const float *at) {
  return reinterpret_cast<uintptr_t>(at) % sizeof(float4) == 0;
}

// lane_column returns the first of the lane's columns in a fragment of sums: see tensor.cuh.
__device__ __forceinline__ int lane_column() { return static_cast<int>(threadIdx.x % 4) * 2; }

// The 4 lanes of a quad have the same rows of a fragment.
__device__ __forceinline__ float quad_sum(float x) {
  unrolled<2>([&](int i) { x += __shfl_xor_sync(ALL_LANES, x, 1 << i); });
  return x;
}
__device__ __forceinline__ float quad_max(float x) {
  unrolled<2>([&](int i) { x = fmaxf(x, __shfl_xor_sync(ALL_LANES, x, 1 << i)); });
  return x;
}

// dropout_factors returns what apply_dropout does to the elements from `first` on, as factors.
__device__ __forceinline__ void dropout_factors(float (&factor)[GROUP], uint64_t key,
                                                uint32_t threshold, float keep, int64_t first) {
  if (threshold == 0) return unrolled<GROUP>([&](int i) { factor[i] = 1.0f; });
  float kept = reciprocal_fast(keep);
  uint64_t counter = key + GOLDEN * static_cast<uint64_t>(first);
  unrolled<GROUP>([&](int i) {
    counter += GOLDEN;
    factor[i] = is_kept(counter, threshold) ? kept : 0.0f;
  });
}

// BlockReduction combines the values of all threads of a block in a fixed order, and returns the
// result to each. It needs 512 bytes of dynamic shared memory. Reductions use its two halves in
// turn, so one barrier is enough: no warp can be two reductions ahead of another.
struct BlockReduction {
  unsigned half = 0;

  template <class T, int N, class Combine>
  __device__ __forceinline__ void operator()(T (&x)[N], Combine combine) {
    static_assert(sizeof(x) <= sizeof(uint64_t));
    DYNAMIC_SHARED(uint64_t, memory);
    T *warps = reinterpret_cast<T *>(memory + half * WARP_SIZE);
    half = 1 - half;
    unrolled<N>([&](int i) {
      unrolled<5>(
          [&](int level) { x[i] = combine(x[i], __shfl_xor_sync(ALL_LANES, x[i], 1 << level)); });
      if (threadIdx.x % WARP_SIZE == 0) warps[threadIdx.x / WARP_SIZE * N + i] = x[i];
    });
    __syncthreads();
    unrolled<N>([&](int i) { x[i] = warps[i]; });
#pragma unroll 1
    for (unsigned w = 1; w < blockDim.x / WARP_SIZE; w++)
      unrolled<N>([&](int i) { x[i] = combine(x[i], warps[w * N + i]); });
  }

  template <class T, int N> __device__ __forceinline__ void add_each(T (&x)[N]) {
    (*this)(x, [](T a, T b) { return a + b; });
  }
  template <class T> __device__ __forceinline__ T sum(T value) {
    T x[] = {value};
    add_each(x);
    return x[0];
  }
  __device__ __forceinline__ float largest(float value) {
    float x[] = {value};
    (*this)(x, [](float a, float b) { return fmaxf(a, b); });
    return x[0];
  }
};
