// Building blocks for 64 x 64 tiles of matrix products with 256 threads, which gemm.cu and
// attention.cu use. The order of additions is fixed. Products are computed in float32, or on tensor
// cores with operands rounded to bfloat16.
//
// On tensor cores, each of the 8 warps computes 16 rows x 32 columns: 4 fragments of 16 x 8.
// Operands are in shared memory. Their rows are 16 bytes longer than a power of two, so that the 8
// rows that ldmatrix loads are in different banks.
#pragma once
#include "scalar.cuh"
#include "tensor.cuh"

constexpr int TILE = 64, DEPTH = 16, TILE_THREADS = 256;

// An operand in global memory. Element (row, inner) is at[row*rows + inner*inners]. Rows from
// `count` on read as zero.
template <class T> struct OperandOf {
  const T *at;
  int64_t rows, inners, count;
};
using Operand = OperandOf<float>;

struct TileMemory {
  float a[DEPTH][TILE + 4], b[DEPTH][TILE + 4];
};

// load_operand copies 64 rows x 16 inner elements to shared memory, beginning at (first, lo).
// Neighbouring threads read neighbouring addresses.
__device__ __forceinline__ void load_operand(float (&to)[DEPTH][TILE + 4], const Operand &o, int64_t first, int64_t lo, int64_t inner) {
  for (int e = static_cast<int>(threadIdx.x); e < TILE * DEPTH; e += TILE_THREADS) {
    int r = o.inners == 1 ? e / DEPTH : e % TILE, k = o.inners == 1 ? e % DEPTH : e / TILE;
    bool in = first + r < o.count && lo + k < inner;
    to[k][r] = in ? o.at[(first + r) * o.rows + (lo + k) * o.inners] : 0.0f;
  }
}

// Both operands in bfloat16, row by row.
constexpr int BF16_DEPTH = 32;
struct alignas(16) Bf16Operands {
  uint16_t a[TILE][BF16_DEPTH + 8], b[TILE][BF16_DEPTH + 8];
};

// A 64 x 64 tile in bfloat16 and in float32.
using Bf16Tile = uint16_t[TILE][TILE + 8];
using FloatTile = float[TILE][TILE + 1];

__device__ __forceinline__ uint16_t bf16_bits(float x) { return static_cast<uint16_t>(__float_as_uint(round_to_bf16(x, true)) >> 16); }
__device__ __forceinline__ uint16_t bf16_bits(bfloat16 x) { return x; }

// can_load_8 reports whether the rows of a matrix consist of whole groups of 8 elements that are
// aligned for load_8_bf16. ld is the distance between rows in elements.
template <class T> __device__ __forceinline__ bool can_load_8(const T *at, int64_t ld, int64_t columns) {
  return ((reinterpret_cast<uintptr_t>(at) | static_cast<uintptr_t>(ld) * sizeof(T)) & 15) == 0 && columns % 8 == 0;
}

// load_8_bf16 loads 8 neighbouring elements with two instructions and rounds them to bfloat16.
__device__ __forceinline__ uint4 load_8_bf16(const float *at) {
  float4 x = reinterpret_cast<const float4 *>(at)[0], y = reinterpret_cast<const float4 *>(at)[1];
  return uint4{pack_bf16(x.x, x.y), pack_bf16(x.z, x.w), pack_bf16(y.x, y.y), pack_bf16(y.z, y.w)};
}
__device__ __forceinline__ uint4 load_8_bf16(const bfloat16 *at) { return *reinterpret_cast<const uint4 *>(at); }

// load_bf16 copies 64 rows x 32 inner elements to shared memory, beginning at (first, lo). If the
// alignment allows it, each thread copies 8 neighbouring elements.
template <class T>
__device__ __forceinline__ void load_bf16(uint16_t (&to)[TILE][BF16_DEPTH + 8], const OperandOf<T> &o, int64_t first, int64_t lo, int64_t inner) {
  if (o.inners == 1 && can_load_8(o.at, o.rows, inner)) {
    int r = static_cast<int>(threadIdx.x) / 4, k = static_cast<int>(threadIdx.x) % 4 * 8;
    bool in = first + r < o.count && lo + k < inner;
    *reinterpret_cast<uint4 *>(&to[r][k]) = in ? load_8_bf16(o.at + (first + r) * o.rows + lo + k) : uint4{0, 0, 0, 0};
    return;
  }
  for (int e = static_cast<int>(threadIdx.x); e < TILE * BF16_DEPTH; e += TILE_THREADS) {
    int r = o.inners == 1 ? e / BF16_DEPTH : e % TILE, k = o.inners == 1 ? e % BF16_DEPTH : e / TILE;
    bool in = first + r < o.count && lo + k < inner;
    to[r][k] = in ? bf16_bits(o.at[(first + r) * o.rows + (lo + k) * o.inners]) : static_cast<uint16_t>(0);
  }
}

// The accumulator fragments of a warp. Element j of fragment i is at row fragment_row(j) and column
// fragment_column(i, j) of the tile.
using Fragments = float[4][4];
__device__ __forceinline__ int fragment_row(int j) {
  int warp = static_cast<int>(threadIdx.x) / 32, lane = static_cast<int>(threadIdx.x) % 32;
  return warp / 2 * 16 + lane / 4 + j / 2 * 8;
}
__device__ __forceinline__ int fragment_column(int i, int j) {
  int warp = static_cast<int>(threadIdx.x) / 32, lane = static_cast<int>(threadIdx.x) % 32;
  return warp % 2 * 32 + i * 8 + lane % 4 * 2 + j % 2;
}

// multiply adds a*b over DEPTH_ inner elements. a is [row][inner]. b is [column][inner], or
// [inner][column] if TRANSPOSED is set.
template <int DEPTH_, bool TRANSPOSED, int LDA, int LDB>
__device__ __forceinline__ void multiply(Fragments &c, const uint16_t (&a)[TILE][LDA], const uint16_t (&b)[TILE][LDB]) {
  int warp = static_cast<int>(threadIdx.x) / 32, lane = static_cast<int>(threadIdx.x) % 32, row = warp / 2 * 16, column = warp % 2 * 32;
#pragma unroll
  for (int k = 0; k < DEPTH_; k += 16) {
    uint32_t p[4], q[4];
    ldmatrix_x4(p, &a[row + lane % 16][k + lane / 16 * 8]);
#pragma unroll
    for (int i = 0; i < 4; i += 2) { // two fragments per iteration
      if (TRANSPOSED) ldmatrix_x4_trans(q, &b[k + lane % 16][column + 8 * i + lane / 16 * 8]);
      else ldmatrix_x4(q, &b[column + 8 * i + lane % 8 + lane / 16 * 8][k + lane / 8 % 2 * 8]);
      uint32_t first[2] = {q[0], q[1]}, second[2] = {q[2], q[3]};
      mma_bf16(c[i], p, first);
      mma_bf16(c[i + 1], p, second);
    }
  }
}

// bf16_product computes a tile and stores it in `to`. All threads of the block must call it.
template <class T>
__device__ __forceinline__ void bf16_product(FloatTile &to, Bf16Operands &m, const OperandOf<T> &a, int64_t i0, const OperandOf<T> &b, int64_t j0, int64_t inner) {
  Fragments c = {};
#pragma unroll 1
  for (int64_t lo = 0; lo < inner; lo += BF16_DEPTH) {
    load_bf16(m.a, a, i0, lo, inner);
    load_bf16(m.b, b, j0, lo, inner);
    __syncthreads();
    multiply<BF16_DEPTH, false>(c, m.a, m.b);
    __syncthreads();
  }
#pragma unroll
  for (int i = 0; i < 4; i++)
#pragma unroll
    for (int j = 0; j < 4; j++) to[fragment_row(j)][fragment_column(i, j)] = c[i][j];
  __syncthreads();
}

// Shared memory for tile_product, which also needs `exchange` to distribute the fragments to
// threads. The caller may use `exchange` for other purposes between two calls.
union ProductMemory {
  TileMemory whole;
  Bf16Operands bf16;
};

// tile_product returns to thread (x, y) of 16 x 16 the 4 x 4 sums of rows i0 + 4y.. and columns j0
// + 4x.., added in increasing inner index. All threads of the block must call it.
__device__ __forceinline__ void tile_product(float (&c)[4][4], ProductMemory &memory, FloatTile &exchange, const Operand &a, int64_t i0, const Operand &b, int64_t j0,
    int64_t inner, bool bf16) {
  int x = static_cast<int>(threadIdx.x) % 16, y = static_cast<int>(threadIdx.x) / 16;
  if (bf16) {
    bf16_product(exchange, memory.bf16, a, i0, b, j0, inner);
    for (int i = 0; i < 4; i++)
      for (int j = 0; j < 4; j++) c[i][j] = exchange[4 * y + i][4 * x + j];
    __syncthreads();
    return;
  }
  TileMemory &m = memory.whole;
  for (int i = 0; i < 4; i++)
    for (int j = 0; j < 4; j++) c[i][j] = 0;
  for (int64_t lo = 0; lo < inner; lo += DEPTH) {
    load_operand(m.a, a, i0, lo, inner);
    load_operand(m.b, b, j0, lo, inner);
    __syncthreads();
#pragma unroll
    for (int k = 0; k < DEPTH; k++) {
      float p[4], q[4];
      for (int i = 0; i < 4; i++) p[i] = m.a[k][4 * y + i];
      for (int j = 0; j < 4; j++) q[j] = m.b[k][4 * x + j];
      for (int i = 0; i < 4; i++)
        for (int j = 0; j < 4; j++) c[i][j] = c[i][j] + p[i] * q[j];
    }
    __syncthreads();
  }
}

// Shared memory for two chained products, as in attention: weights are computed from the elements
// of the first product and then multiply rows of another operand. The fragments of the first
// product are exchanged in the memory of the weights.
union WeightTile {
  FloatTile whole;
  alignas(16) Bf16Tile bf16;
};
struct ChainMemory {
  ProductMemory product;
  WeightTile weights, rows;
};

// store_weight stores one of the thread's 4 x 4 weights, which are already rounded if bf16 is set.
__device__ __forceinline__ void store_weight(WeightTile &to, int i, int j, float share, bool bf16) {
  int x = static_cast<int>(threadIdx.x) % 16, y = static_cast<int>(threadIdx.x) / 16;
  if (bf16) to.bf16[4 * y + i][4 * x + j] = bf16_bits(share);
  else to.whole[4 * y + i][4 * x + j] = share;
}

// accumulate_rows adds weights * b to c, for the 64 columns from c0 on of the rows from r0 on of b.
// element_place returns the position of the thread's elements of c.
__device__ __forceinline__ void accumulate_rows(float (&c)[4][4], ChainMemory &m, const float *b, int64_t ldb, int64_t r0, int64_t rows, int64_t c0, int64_t cols,
    bool bf16) {
  if (bf16 && can_load_8(b, ldb, cols)) {
#pragma unroll 1
    for (int e = static_cast<int>(threadIdx.x) * 8; e < TILE * TILE; e += TILE_THREADS * 8) {
      int64_t r = r0 + e / TILE, k = c0 + e % TILE;
      uint4 v = r < rows && k < cols ? load_8_bf16(b + r * ldb + k) : uint4{0, 0, 0, 0};
      *reinterpret_cast<uint4 *>(&m.rows.bf16[e / TILE][e % TILE]) = v;
    }
  } else {
    for (int e = static_cast<int>(threadIdx.x); e < TILE * TILE; e += TILE_THREADS) {
      int64_t r = r0 + e / TILE, k = c0 + e % TILE;
      float v = r < rows && k < cols ? b[r * ldb + k] : 0.0f;
      if (bf16) m.rows.bf16[e / TILE][e % TILE] = bf16_bits(v);
      else m.rows.whole[e / TILE][e % TILE] = v;
    }
  }
  __syncthreads();
  if (bf16) {
    multiply<TILE, true>(c, m.weights.bf16, m.rows.bf16);
  } else {
    int x = static_cast<int>(threadIdx.x) % 16, y = static_cast<int>(threadIdx.x) / 16;
    for (int k = 0; k < TILE; k++)
      for (int i = 0; i < 4; i++)
        for (int j = 0; j < 4; j++) c[i][j] = c[i][j] + m.weights.whole[4 * y + i][k] * m.rows.whole[k][x + 16 * j];
  }
  __syncthreads();
}

// element_place returns the position of element (i, j) of accumulate_rows' c in the tile.
struct Place {
  int row, column;
};
__device__ __forceinline__ Place element_place(int i, int j, bool bf16) {
  if (bf16) return Place{fragment_row(j), fragment_column(i, j)};
  return Place{static_cast<int>(threadIdx.x) / 16 * 4 + i, static_cast<int>(threadIdx.x) % 16 + 16 * j};
}
