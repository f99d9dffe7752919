// The two products beside a GELU, each with the pass that would follow it: narrow_gelu in the
// forward pass, and narrow_column_sums in the backward pass. The widest activations are then
// written once, and not read again.
//
// A block computes tiles of the result one after another, with five warpgroups. One starts the
// copies of the operands, two multiply and leave the rounded tile in shared memory, and two finish
// that tile while the next one is multiplied. The blocks of a cluster have tiles above one another,
// and share the copies of the weights. One warp computes each sum in order, so any grid of whole
// clusters gives the same bits. ../../fusedgelu.go has the same numbers.
#include "../gelu.cuh"
#include "hopper.cuh"

constexpr int TILE_ROWS = 128, TILE_COLUMNS = 256, DEPTH = 64, STAGES = 3, CLUSTER = 2;
constexpr int WARPS = 2 * WARPGROUP / WARP_SIZE; // that multiply, and that finish
constexpr int FINISHED_ROWS = TILE_ROWS / WARPS; // of a warp

struct Stage {
  char left[TILE_ROWS / BOX_ROWS][BOX_BYTES], right[TILE_COLUMNS / BOX_ROWS][BOX_BYTES];
};

struct Memory {
  Stage stages[STAGES];
  bfloat16 tile[TILE_ROWS][TILE_COLUMNS + GROUP]; // padded for the banks
  float column_sums[WARPS][TILE_COLUMNS];
  Barrier full[STAGES], free[STAGES];
  // Each multiplying warp hands its rows to the finishing warp with the same index.
  Barrier written[WARPS], read[WARPS];
};
static_assert(sizeof(Memory) + ATOM_BYTES <= SHARED_BYTES);

struct Shape {
  int rows, cols, inner;

  // for_each_tile calls f(row, column, n) for the block's n-th tile. It may lie below the last row.
  template <class F> __device__ __forceinline__ void for_each_tile(F f) const {
    int across = (cols + TILE_COLUMNS - 1) / TILE_COLUMNS;
    int count = (rows + CLUSTER * TILE_ROWS - 1) / (CLUSTER * TILE_ROWS) * across;
#pragma unroll 1
    for (int t = blockIdx.x / CLUSTER, n = 0; t < count; t += gridDim.x / CLUSTER, n++)
      f((t / across * CLUSTER + static_cast<int>(blockIdx.x % CLUSTER)) * TILE_ROWS,
        t % across * TILE_COLUMNS, n);
  }
};

template <bool TRANSPOSED>
__device__ __forceinline__ void copy_operands(Memory &m, Shape s, const TensorMap &left,
                                              const TensorMap &right) {
  Turn<STAGES> turn;
  s.for_each_tile([&](int row, int column, int) {
    for (int k = 0; k < s.inner; k += DEPTH, turn.advance()) {
      Stage &stage = m.stages[turn.stage];
      Barrier &full = m.full[turn.stage];
      m.free[turn.stage].await(turn.round - 1);
      full.arrive_with_bytes(sizeof stage);
      unrolled<TILE_ROWS / BOX_ROWS>(
          [&](int i) { copy_box<1>(stage.left[i], left, row + i * BOX_ROWS, k, full); });
      unrolled<TILE_COLUMNS / BOX_ROWS / CLUSTER>([&](int i) {
        int box = i * CLUSTER + blockIdx.x % CLUSTER, c = column + box * BOX_ROWS;
        copy_box<CLUSTER>(stage.right[box], right, TRANSPOSED ? k : c, TRANSPOSED ? c : k, full);
      });
    }
  });
}

// The bias is added before the rounding. It is null in the backward pass.
template <bool TRANSPOSED>
__device__ __forceinline__ void multiply_tiles(Memory &m, Shape s, int half, const bfloat16 *bias) {
  int lane = threadIdx.x % WARP_SIZE, warp = half * 4 + threadIdx.x / WARP_SIZE % 4;
  Turn<STAGES> turn;
  Sums<TILE_COLUMNS / 2> sums[2]; // with so many threads, one instruction cannot name all of them
  auto release = [&](int stage) {
    if (lane < CLUSTER) m.free[stage].arrive_in(lane);
  };
  s.for_each_tile([&](int, int column, int n) {
    int previous = 0;
#pragma unroll 1
    for (int k = 0; k < s.inner; k += DEPTH, turn.advance()) {
      Stage &stage = m.stages[turn.stage];
      Operand left(stage.left[half], ATOM_BYTES, 0), right(stage.right, ATOM_BYTES, BOX_BYTES);
      m.full[turn.stage].await(turn.round);
      begin_products();
      unrolled<DEPTH / 16>([&](int i) {
        unrolled<2>([&](int side) {
          int bytes = (TRANSPOSED ? 2 * ATOM_BYTES : 32) * i + side * 2 * BOX_BYTES;
          multiply<TRANSPOSED>(sums[side], left.at(32 * i), right.at(bytes), k + i > 0);
        });
      });
      commit_products();
      await_products<1>();
      if (k > 0) release(previous);
      previous = turn.stage;
    }
    await_products<0>();
    sums[0].pin(), sums[1].pin();
    release(previous);
    m.read[warp].await(n - 1);
    auto pairs_of_bias = reinterpret_cast<const uint32_t *>(bias + column + lane_column());
    unrolled<TILE_COLUMNS / 16>([&](int c) {
      uint32_t pairs[4];
      unrolled<4>([&](int i) {
        float first = sums[c / 8].at[c % 8 * 8 + 2 * i],
              second = sums[c / 8].at[c % 8 * 8 + 2 * i + 1];
        if constexpr (!TRANSPOSED) {
          int at = 16 * c + i / 2 * 8;
          uint32_t added = at < s.cols - column ? __ldg(pairs_of_bias + at / 2) : 0;
          first += unpack_bf16(added, 0), second += unpack_bf16(added, 1);
        }
        pairs[i] = pack_bf16(first, second);
      });
      stmatrix_x4(&m.tile[warp * FINISHED_ROWS + lane % 16][16 * c + lane / 16 * 8], pairs);
    });
    __syncwarp();
    if (lane == 0) m.written[warp].arrive();
  });
}

// run_tiles divides the work. finish(m, warp, row, column, wait) finishes the rows of a warp, of
// which `row` is the first, in the lane's group of columns. They are in the tile after wait().
template <bool TRANSPOSED, class Finish>
__device__ __forceinline__ void run_tiles(Shape s, const TensorMap &left, const TensorMap &right,
                                          const bfloat16 *bias, Finish finish) {
  Memory &m = aligned_shared<Memory>();
  if (threadIdx.x == 0) {
    unrolled<STAGES>([&](int i) { m.full[i].init(1), m.free[i].init(CLUSTER * WARPS); });
    unrolled<WARPS>([&](int i) { m.written[i].init(1), m.read[i].init(1); });
    open_barriers();
  }
  await_cluster();
  if (int group = warpgroup_of_thread(); group == 0) {
    yield_registers<24>();
    if (threadIdx.x == 0) copy_operands<TRANSPOSED>(m, s, left, right);
  } else if (group <= 2) {
    claim_registers<160>();
    multiply_tiles<TRANSPOSED>(m, s, group - 1, bias);
  } else {
    yield_registers<64>();
    int lane = threadIdx.x % WARP_SIZE, warp = threadIdx.x / WARP_SIZE - 3 * 4;
    s.for_each_tile([&](int row, int column, int n) {
      finish(m, warp, row + warp * FINISHED_ROWS, column + lane * GROUP,
             [&] { m.written[warp].await(n); });
      __syncwarp();
      if (lane == 0) m.read[warp].arrive();
    });
  }
  await_cluster(); // the other block may still arrive at this one's barriers
}

__device__ __forceinline__ void load_tile(float (&x)[GROUP], const Memory &m, int warp, int r) {
  load(x, &m.tile[warp * FINISHED_ROWS + r][threadIdx.x % WARP_SIZE * GROUP]);
}

// y = dropout(GELU(t)) and, unless slope is null, slope = dropout(GELU'(t)), for t = x * w^T +
// bias.
extern "C" __cluster_dims__(CLUSTER, 1, 1) __global__ void __launch_bounds__(640, 1)
    fused_gelu(MAP x, MAP w, bfloat16 *y, bfloat16 *slope, const bfloat16 *bias, int rows, int cols,
               int inner, uint64_t key, uint32_t threshold, float keep) {
  run_tiles<false>({rows, cols, inner}, x, w, bias,
                   [&](Memory &m, int warp, int row, int column, auto wait) {
                     wait();
                     int count = column < cols ? min(FINISHED_ROWS, rows - row) : 0;
#pragma unroll 1
                     for (int r = 0; r < count; r++) {
                       float t[GROUP];
                       load_tile(t, m, warp, r);
                       store_gelu(y, slope, static_cast<int64_t>(row + r) * cols + column, t, key,
                                  threshold, keep);
                     }
                   });
}

// dx = (dy * w) * slope, element by element. parts receives the column sums of each TILE_ROWS rows
// of dx, for add_row_parts.
extern "C" __cluster_dims__(CLUSTER, 1, 1) __global__ void __launch_bounds__(640, 1)
    fused_gelu_backward(MAP dy, MAP w, bfloat16 *dx, float *parts, const bfloat16 *slope, int rows,
                        int cols, int inner) {
  run_tiles<true>(
      {rows, cols, inner}, dy, w, nullptr,
      [&](Memory &m, int warp, int row, int column, auto wait) {
        constexpr int AHEAD = 8; // rows of the slope that are on their way
        int count = column < cols ? min(FINISHED_ROWS, rows - row) : 0;
        int64_t at = static_cast<int64_t>(row) * cols + column;
        uint4 slopes[AHEAD];
        auto read_slope = [&](int r) {
          if (r < count)
            slopes[r % AHEAD] = __ldcs(reinterpret_cast<const uint4 *>(slope + at + r * cols));
        };
        unrolled<AHEAD>(read_slope);
        wait();
        float sum[GROUP] = {};
        unrolled<FINISHED_ROWS>([&](int r) {
          if (r >= count) return;
          float x[GROUP], factor[GROUP];
          load_tile(x, m, warp, r);
          load(factor, reinterpret_cast<const bfloat16 *>(&slopes[r % AHEAD]));
          if (r + AHEAD < FINISHED_ROWS) read_slope(r + AHEAD);
          unrolled<GROUP>([&](int i) { sum[i] += x[i] *= factor[i]; });
          store(dx + at + r * cols, x);
        });
        int lane = threadIdx.x % WARP_SIZE, own = warp * WARP_SIZE + lane,
            c = column - lane * GROUP + own;
        __syncwarp();
        await_threads(1, WARPS * WARP_SIZE); // the sums of the tile before have been read
        store(&m.column_sums[warp][lane * GROUP], sum);
        await_threads(1, WARPS * WARP_SIZE);
        float total = 0;
        unrolled<WARPS>([&](int w) { total += m.column_sums[w][own]; });
        if (row - warp * FINISHED_ROWS < rows && c < cols)
          parts[static_cast<int64_t>(row / TILE_ROWS) * cols + c] = total;
      });
}
