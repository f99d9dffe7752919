// Building blocks of flash.cu: who owns which tokens, how the other tokens stream through shared
// memory, and the two kinds of products. D is the width of a head, rounded up to 32 columns.
#pragma once
#include "softmax.cuh"
#include "vector.cuh"

// A block owns BLOCK_TOKENS tokens, and a warp WARP_TOKENS of them. The others arrive STEP at a
// time in one of STAGES buffers. ../flash.go has the same numbers.
constexpr int BLOCK_TOKENS = 64, WARP_TOKENS = 16, STEP = 32, STAGES = 3;

// The padding puts the 8 rows that ldmatrix reads together into different banks.
template <int D> using Rows = bfloat16[STEP][D + GROUP];

// QueryStats are what the backward pass needs of a query's softmax.
struct alignas(8) QueryStats {
  float log2_sum; // lse, to the base 2
  float mean;     // of the gradients of its weights: <dout, out>
};

// A Stage has one step of two streamed operands.
template <int D> struct alignas(16) Stage {
  Rows<D> first, second;
  QueryStats stats[STEP];
};

__device__ __forceinline__ int lane_of_thread() {
  return static_cast<int>(threadIdx.x % WARP_SIZE);
}

// Head is one head of a matrix, from the first token of a segment on.
template <class T> struct Head {
  T *at;
  uint32_t ld;
  __device__ __forceinline__ T *row(int token) const {
    return at + static_cast<uint64_t>(static_cast<uint32_t>(token)) * ld;
  }
};

// Share is the work of a warp. Tokens are counted within the segment.
struct Share {
  int64_t segment; // its first token in the shard
  int length;      // of the segment
  int block, warp; // their first tokens
  int d;           // columns of a head
  bool mutual;

  __device__ __forceinline__ Share(const int32_t *offsets, int tile, int d, bool mutual)
      : segment(offsets[0]), length(offsets[1] - offsets[0]), block(tile * BLOCK_TOKENS), d(d),
        mutual(mutual) {
    // The shuffle tells the compiler that all lanes take the same branches.
    warp =
        block + WARP_TOKENS * __shfl_sync(ALL_LANES, static_cast<int>(threadIdx.x / WARP_SIZE), 0);
  }

  // A lane has two rows of each fragment: see tensor.cuh.
  __device__ __forceinline__ int token(int row) const {
    return warp + 8 * row + lane_of_thread() / 4;
  }
  __device__ __forceinline__ int clamped(int token) const { return min(token, length - 1); }
  // stores_row selects one lane for each token of the segment.
  __device__ __forceinline__ bool stores_row(int row) const {
    return lane_of_thread() % 4 == 0 && token(row) < length;
  }
  // keys returns the number of keys that a query sees.
  __device__ __forceinline__ int keys(int query) const {
    return mutual ? length : min(query + 1, length);
  }
  // stats_index returns the index of a token in a matrix with a column for each head.
  __device__ __forceinline__ int64_t stats_index(int token) const {
    return (segment + token) * gridDim.y + blockIdx.y;
  }
  __device__ __forceinline__ uint32_t width() const { return gridDim.y * static_cast<uint32_t>(d); }

  template <class T> __device__ __forceinline__ Head<T> head(T *matrix, int64_t ld) const {
    return {matrix + segment * ld + blockIdx.y * static_cast<uint32_t>(d),
            static_cast<uint32_t>(ld)};
  }
  // third returns q (0), k (1) or v (2).
  __device__ __forceinline__ Head<const bfloat16> third(const bfloat16 *qkv, uint32_t which) const {
    return head(qkv + which * width(), 3 * width());
  }
};

// Own has a warp's tokens of an operand, as left fragments. Columns behind the head are 0, and
// tokens behind the segment repeat its last one.
template <int D> struct Own {
  uint32_t at[D / 16][4];

  __device__ __forceinline__ Own(const Share &s, Head<const bfloat16> from) {
    unrolled<2>([&](int row) {
      auto pairs = reinterpret_cast<const uint32_t *>(from.row(s.clamped(s.token(row)))) +
                   lane_of_thread() % 4;
      unrolled<D / GROUP>([&](int g) {
        bool in_head = g * GROUP <= D - 32 || g * GROUP < s.d;
        at[g / 2][g % 2 * 2 + row] = in_head ? pairs[4 * g] : 0;
      });
    });
  }
};

// Tile has N sums for each of a warp's tokens.
template <int N> struct Tile {
  float at[N / 8][4] = {};

  // for_each calls f(sum, row, column) for the lane's sums. The lane's columns in the tile lie
  // lane_column() further.
  template <class F> __device__ __forceinline__ void for_each(F f) {
    unrolled<N / 2>([&](int i) { f(at[i / 4][i % 4], i % 4 / 2, i / 4 * 8 + i % 2); });
  }
  __device__ __forceinline__ float &operator()(int row, int column) {
    return at[column / 8][2 * row + column % 2];
  }

  // accumulate adds a*b to columns 16n to 16n+15.
  __device__ __forceinline__ void accumulate(int n, const uint32_t (&a)[4],
                                             const uint32_t (&b)[4]) {
    mma_bf16(at[2 * n], a, {b[0], b[1]});
    mma_bf16(at[2 * n + 1], a, {b[2], b[3]});
  }
};

// dot_products returns own * streamed^T.
template <int D>
__device__ __forceinline__ Tile<STEP> dot_products(const Own<D> &own, const Rows<D> &streamed) {
  Tile<STEP> dots;
  int matrix = lane_of_thread() / 8, row = matrix / 2 * 8 + lane_of_thread() % 8;
  unrolled<D / 16>([&](int k) {
    unrolled<STEP / 16>([&](int n) {
      uint32_t b[4];
      ldmatrix_x4(b, &streamed[16 * n + row][16 * k + matrix % 2 * 8]);
      dots.accumulate(n, own.at[k], b);
    });
  });
  return dots;
}

// add_weighted_rows adds weights * streamed to sums. The rounded weights are left fragments without
// any exchange between lanes.
template <int D>
__device__ __forceinline__ void add_weighted_rows(Tile<D> &sums, Tile<STEP> &weights,
                                                  const Rows<D> &streamed) {
  unrolled<STEP / 16>([&](int k) {
    uint32_t a[4], b[4];
    unrolled<4>([&](int i) {
      int column = 16 * k + i / 2 * 8;
      a[i] = pack_bf16(weights(i % 2, column), weights(i % 2, column + 1));
    });
    unrolled<D / 16>([&](int n) {
      ldmatrix_x4_trans(
          b, &streamed[16 * k + lane_of_thread() % 16][16 * n + lane_of_thread() / 16 * 8]);
      sums.accumulate(n, a, b);
    });
  });
}

// In copies, 4 lanes move 64 bytes of one of a warp's 8 rows. The next 4 lanes take the row that is
// 4 further, whose bytes lie in the other banks.
__device__ __forceinline__ int copy_row() {
  return lane_of_thread() / 4 % 2 * 4 + lane_of_thread() / 8;
}
__device__ __forceinline__ int copy_column() { return lane_of_thread() % 4 * GROUP; }

// start_rows starts to copy the tokens of a step. Tokens behind the segment are 0. Columns behind
// the head repeat its last ones: they meet the zeros of Own, or give results that are not stored.
template <int D>
__device__ __forceinline__ void start_rows(Rows<D> &to, const Share &s, Head<const bfloat16> from,
                                           int first) {
  int r = static_cast<int>(threadIdx.x / WARP_SIZE) * 8 + copy_row();
  const bfloat16 *row = from.row(s.clamped(first + r));
  unrolled<D / 32>([&](int i) {
    int c = 32 * i + copy_column();
    copy_async<16>(&to[r][c], row + (32 * i + 32 < D ? c : min(c, s.d - GROUP)),
                   first + r < s.length);
  });
}

// Stream passes the tokens first..end-1 through the stages, two steps ahead of their use.
// start(stage, token) starts the copies of a step.
template <int D, class Start> struct Stream {
  Stage<D> *stages;
  int first, end;
  Start start;

  __device__ __forceinline__ void prefetch(int stage, int token) {
    if (token < end) start(stages[stage], token);
    commit_copies();
  }

  // run calls use(stage, token) for each step. Afterwards the stages are free.
  template <class Use> __device__ __forceinline__ void run(Use use) {
    int current = 0, previous = STAGES - 1;
#pragma unroll 1
    for (int token = first; token < end; token += STEP) {
      await_copies<1>();
      __syncthreads(); // all copies of this step are visible, and no warp uses the previous stage
      prefetch(previous, token + 2 * STEP);
      use(stages[current], token);
      previous = current;
      current = current + 1 == STAGES ? 0 : current + 1;
    }
    __syncthreads();
  }
};

template <int D, class Start>
__device__ __forceinline__ Stream<D, Start> open_stream(int first, int end, Start start) {
  DYNAMIC_SHARED(Stage<D>, stages);
  Stream<D, Start> stream{stages, first, end, start};
  stream.prefetch(0, first);
  stream.prefetch(1, first + STEP);
  return stream;
}

// store_rows writes a warp's results. They pass through its quarter of a free stage, so that lanes
// write whole sectors.
template <int D>
__device__ __forceinline__ void store_rows(Head<bfloat16> to, const Share &s, Tile<D> &sums,
                                           Stage<D> &stage) {
  int first = s.warp - s.block;
  auto rows = (first < STEP ? stage.first : stage.second) + first % STEP;
  sums.for_each([&](float sum, int row, int column) {
    if (column % 2) return;
    float pair[] = {sum, sums(row, column + 1)};
    store(&rows[s.token(row) - s.warp][column + lane_column()], pair);
  });
  __syncwarp();
  unrolled<D / 16>([&](int i) {
    int r = i % 2 * 8 + copy_row(), c = i / 2 * 32 + copy_column();
    if (s.warp + r < s.length && c < s.d)
      *reinterpret_cast<uint4 *>(to.row(s.warp + r) + c) = *reinterpret_cast<uint4 *>(&rows[r][c]);
  });
}
