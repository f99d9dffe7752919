// The loss of ../loss.cu in bfloat16, with scores that never leave the registers. It is attention
// in both directions. First a block owns rows, and the items stream by: that gives z and the rows'
// gradients. Then a block owns columns, and the rows stream by: that gives the items' gradients. So
// the scores are computed twice, and each sum has one owner and a fixed order.
//
// The columns are the pool, padded to whole steps and blocks, and then all positives. Rows and
// columns are packed as atoms of DIM elements, so that any 8 of them are consecutive bytes.
// ../../fusedloss.go has the same numbers.
#include "../softmax.cuh"
#include "hopper.cuh"

constexpr int DIM = 256, OWN = 128, STEP = 96, STAGES = 3;
constexpr int ROW_BYTES = 2 * DIM, ATOMS_BYTES = ATOM_ROWS * ROW_BYTES;
constexpr float LN_2 = 0.693147181f;

// A Row is a token that has positives. z is to the base 2, like all scores and biases here.
struct alignas(16) Row {
  int32_t segment, lo, hi; // its positives are the columns lo..hi-1
  float weight;
};
struct alignas(8) Softmax {
  float z, weights; // sum_j g_rj
};

// A Task is the work of a block. It owns OWN rows or columns, the others stream by from first to
// end, and its results are rows of a matrix from `result` on.
struct alignas(16) Task {
  int32_t own, first, end, result;
};

// Notes are what the products do not tell about the rows or columns of a step.
struct Notes {
  float bias[STEP];                     // of columns
  Softmax softmax[STEP];                // of rows
  uint32_t mask[OWN / WARP_SIZE][STEP]; // of rows, for the block's columns
  Row row[STEP];
};

struct Memory {
  char own[OWN * ROW_BYTES], streamed[STAGES][STEP * ROW_BYTES];
  Notes notes[STAGES];
  Barrier has_own, full[STAGES], free[STAGES];
};
static_assert(sizeof(Memory) + ATOM_BYTES <= SHARED_BYTES);

// to = the rows index[r] of src in bfloat16, packed as atoms. Rows with a negative index, and
// columns from dim on, are 0. Grid (rows/8): one warp per row.
extern "C" __global__ void __launch_bounds__(256)
    fused_loss_pack(bfloat16 *to, const float *src, int64_t lds, const int32_t *index, int dim) {
  int r = threadIdx.x / WARP_SIZE, group = threadIdx.x % WARP_SIZE, c = group * GROUP;
  int64_t from = index[blockIdx.x * ATOM_ROWS + r];
  float x[GROUP] = {};
  src += from * lds + c;
  if (from >= 0 && c + GROUP <= dim && is_aligned(src)) load(x, src);
  else if (from >= 0) unrolled<GROUP>([&](int i) { x[i] = c + i < dim ? src[i] : 0.0f; });
  to += (static_cast<int64_t>(blockIdx.x) * ATOMS_BYTES + group / 8 * ATOM_BYTES) / 2;
  store(to + r * ATOM_COLUMNS + (group % 8 ^ r) * GROUP, x);
}

// open_memory is the beginning of both kernels. The first warpgroup supplies the two others.
__device__ __forceinline__ Memory &open_memory(const bfloat16 *own, const Task &task) {
  Memory &m = aligned_shared<Memory>();
  if (threadIdx.x == 0) {
    m.has_own.init(1);
    unrolled<STAGES>(
        [&](int s) { m.full[s].init(WARPGROUP), m.free[s].init(2 * WARPGROUP / WARP_SIZE); });
    open_barriers();
    m.has_own.arrive_with_bytes(sizeof m.own);
    copy_bulk(m.own, own + static_cast<int64_t>(task.own) * DIM, sizeof m.own, m.has_own);
  }
  __syncthreads();
  return m;
}

// Supplier fills the stages.
struct Supplier {
  Memory &m;
  const bfloat16 *streamed;
  Turn<STAGES> turn;

  // note(notes, i, at) writes the notes of row or column `at`, which is number i of its step.
  template <class Note> __device__ __forceinline__ void supply(int first, int end, Note note) {
    for (int at = first; at < end; at += STEP, turn.advance()) {
      Barrier &full = m.full[turn.stage];
      m.free[turn.stage].await(turn.round - 1);
      if (int i = threadIdx.x; i < STEP) note(m.notes[turn.stage], i, at + i);
      if (threadIdx.x != STEP) {
        full.arrive();
        continue;
      }
      full.arrive_with_bytes(STEP * ROW_BYTES);
      copy_bulk(m.streamed[turn.stage], streamed + static_cast<int64_t>(at) * DIM, STEP * ROW_BYTES,
                full);
    }
  }
};

// Owner is a warpgroup with half of the block's rows or columns. The two take turns at the tensor
// cores: one multiplies while the other weighs its scores.
struct Owner {
  Memory &m;
  int half;
  Turn<STAGES> turn;
  Sums<DIM> sums;

  __device__ __forceinline__ Owner(Memory &m, int half) : m(m), half(half) {
    m.has_own.await(0);
    if (half == 1) pass_cores();
    take_cores();
  }
  __device__ __forceinline__ ~Owner() {
    if (half == 0) pass_cores();
  }
  __device__ __forceinline__ void take_cores() { await_threads(1 + half, 2 * WARPGROUP); }
  __device__ __forceinline__ void pass_cores() { signal_threads(2 - half, 2 * WARPGROUP); }

  // place returns the place of the lane's row 0 or 1 in the block.
  __device__ __forceinline__ int place(int row) const {
    return half * 64 + threadIdx.x / WARP_SIZE % 4 * 16 + row * 8 + threadIdx.x % WARP_SIZE / 4;
  }

  // sweep computes sums = weights * streamed. weigh(dots, notes, at) turns the dot products of the
  // step from `at` on into its weights.
  template <class Weigh> __device__ __forceinline__ void sweep(int first, int end, Weigh weigh) {
    Operand own(m.own + half * 64 * ROW_BYTES, ATOMS_BYTES, 0);
    sums.for_each([](float &sum, int, int) { sum = 0; });
#pragma unroll 1
    for (int at = first; at < end; at += STEP, turn.advance()) {
      Operand streamed(m.streamed[turn.stage], ATOMS_BYTES, ATOM_BYTES);
      Sums<STEP> dots;
      m.full[turn.stage].await(turn.round);
      begin_products();
      unrolled<DIM / 16>([&](int k) {
        int bytes = k / 4 * ATOM_BYTES + k % 4 * 32;
        multiply(dots, own.at(bytes), streamed.at(bytes), k > 0);
      });
      commit_products();
      pass_cores();
      await_products<0>();
      dots.pin();

      weigh(dots, m.notes[turn.stage], at);
      uint32_t weights[STEP / 16][4];
      unrolled<STEP / 4>([&](int i) {
        weights[i / 4][i % 4] = pack_bf16(dots.at[2 * i], dots.at[2 * i + 1]);
        asm volatile("" : "+r"(weights[i / 4][i % 4]));
      });
      sums.pin();

      take_cores();
      begin_products();
      unrolled<STEP / 16>(
          [&](int k) { add_rows(sums, weights[k], streamed.at(2 * k * ATOMS_BYTES)); });
      commit_products();
      await_products<0>();
      sums.pin();
      if (threadIdx.x % WARP_SIZE == 0) m.free[turn.stage].arrive();
    }
  }

  // store_sums writes the sums, times a factor for each of the lane's rows, as rows of DIM floats.
  __device__ __forceinline__ void store_sums(float *to, int64_t first, float factor0,
                                             float factor1) {
    to += (first + place(0)) * DIM + lane_column();
    unrolled<DIM / 4>([&](int i) {
      float factor = i % 2 ? factor1 : factor0;
      *reinterpret_cast<float2 *>(to + i % 2 * 8 * DIM + i / 2 * 8) = {sums.at[2 * i] * factor,
                                                                       sums.at[2 * i + 1] * factor};
    });
  }
};

// Pair is a row with one of its positives, given x_rj to the base 2.
struct Pair {
  float x, e;
  __device__ __forceinline__ explicit Pair(float x) : x(x), e(exp2_fast(-fabsf(x))) {}
  __device__ __forceinline__ float sigmoid() const {
    return (x > 0.0f ? 1.0f : e) * reciprocal_fast(1.0f + e);
  }
  // The logarithm's absolute error would dominate a small loss.
  __device__ __forceinline__ float softplus() const {
    return LN_2 * fmaxf(x, 0.0f) +
           (e < 0x1p-7f ? e * __fmaf_rn(e, -0.5f, 1.0f) : LN_2 * __log2f(1.0f + e));
  }
};

// For each row, this computes its loss and Softmax, mean = sum_n softmax_rn v_n over the pool, and
// pull = sum_j g_rj v_j over its positives. A task's range is that of its rows' positives. Rows are
// padded to whole blocks, with empty bands. Grid (tasks).
extern "C" __global__ void __launch_bounds__(384, 1)
    fused_loss_rows(float *mean, float *pull, float *softmaxes, double *loss, const int32_t *tasks,
                    const bfloat16 *u, const bfloat16 *v, const int32_t *rows,
                    const float *pool_bias, const float *pos_bias, const uint32_t *mask, int pool,
                    int first_positive, int positives, float beta) {
  Task task = reinterpret_cast<const Task *>(tasks)[blockIdx.x];
  Memory &m = open_memory(u, task);
  if (int group = warpgroup_of_thread(); group == 0) {
    yield_registers<40>();
    Supplier supplier{m, v};
    supplier.supply(0, pool, [&](Notes &notes, int i, int n) {
      notes.bias[i] = n < pool ? pool_bias[n] * LOG2_E : negative_infinity();
    });
    supplier.supply(task.first, task.end, [&](Notes &notes, int i, int n) {
      notes.bias[i] = n - first_positive < positives ? pos_bias[n - first_positive] * LOG2_E : 0.0f;
    });
  } else {
    claim_registers<232>();
    Owner owner(m, group - 1);
    const Row *own = reinterpret_cast<const Row *>(rows) + task.own + owner.place(0);
    int words = (pool + 31) / 32, segment[2] = {own[0].segment, own[8].segment};
    float scale = beta * LOG2_E, peak[2] = {-3.402823466e38f, -3.402823466e38f}, total[2] = {};
    uint32_t masked[2][STEP / 32];
    auto read_mask = [&](int at) {
      unrolled<2 * STEP / 32>([&](int i) {
        masked[i % 2][i / 2] =
            mask[static_cast<int64_t>(segment[i % 2]) * words + min(at / 32 + i / 2, words - 1)];
      });
    };
    read_mask(0);
    owner.sweep(0, pool, [&](Sums<STEP> &dots, const Notes &notes, int at) {
      float raised[2] = {peak[0], peak[1]}, rescale[2];
      dots.for_each([&](float &x, int row, int column) {
        x = __fmaf_rn(x, scale, notes.bias[column + lane_column()]);
        if (masked[row][column / 32] >> lane_column() & 1u << column % 32) x = negative_infinity();
        raised[row] = fmaxf(raised[row], x);
      });
      read_mask(at + STEP);
      unrolled<2>([&](int row) {
        raised[row] = quad_max(raised[row]);
        rescale[row] = exp2_fast(peak[row] - raised[row]);
        peak[row] = raised[row], total[row] *= rescale[row];
      });
      dots.for_each([&](float &x, int row, int) { total[row] += x = exp2_fast(x - peak[row]); });
      owner.sums.for_each([&](float &sum, int row, int) { sum *= rescale[row]; });
    });
    float z[2], weights[2] = {}, losses[2] = {};
    unrolled<2>([&](int row) {
      total[row] = quad_sum(total[row]);
      z[row] = total[row] == 0 ? negative_infinity() : peak[row] + __log2f(total[row]);
      total[row] = total[row] == 0 ? 0.0f : reciprocal_fast(total[row]);
    });
    owner.store_sums(mean, task.own, total[0], total[1]);

    Row band[2] = {own[0], own[8]};
    owner.sweep(task.first, task.end, [&](Sums<STEP> &dots, const Notes &notes, int at) {
      dots.for_each([&](float &x, int row, int column) {
        int i = column + lane_column();
        Pair pair(z[row] - __fmaf_rn(x, scale, notes.bias[i]));
        bool is_own = band[row].lo <= at + i && at + i < band[row].hi;
        losses[row] += is_own ? pair.softplus() : 0.0f;
        weights[row] += x = is_own ? band[row].weight * pair.sigmoid() : 0.0f;
      });
    });
    owner.store_sums(pull, task.own, 1.0f, 1.0f);
    unrolled<2>([&](int row) {
      int r = task.own + owner.place(row);
      Softmax softmax{z[row], quad_sum(weights[row])};
      double of_row =
          static_cast<double>(band[row].weight) * static_cast<double>(quad_sum(losses[row]));
      if (lane_column() == 0) reinterpret_cast<Softmax *>(softmaxes)[r] = softmax, loss[r] = of_row;
    });
  }
}

// Each task computes the gradients of its columns from a range of rows, as rows of dv. The range of
// a task of the pool has whole steps, unless it ends with the last row. Grid (tasks).
extern "C" __global__ void __launch_bounds__(384, 1)
    fused_loss_columns(float *dv, const int32_t *tasks, const bfloat16 *u, const bfloat16 *v,
                       const int32_t *rows, const float *softmaxes, const float *pool_bias,
                       const float *pos_bias, const uint32_t *mask, int pool, int first_positive,
                       int positives, float beta) {
  Task task = reinterpret_cast<const Task *>(tasks)[blockIdx.x];
  Memory &m = open_memory(v, task);
  bool is_pool = task.own < first_positive;
  if (int group = warpgroup_of_thread(); group == 0) {
    yield_registers<40>();
    int words = (pool + 31) / 32;
    Supplier{m, u}.supply(task.first, task.end, [&](Notes &notes, int i, int r) {
      bool inside = r < task.end;
      Row row = inside ? reinterpret_cast<const Row *>(rows)[r] : Row{};
      notes.softmax[i] = inside ? reinterpret_cast<const Softmax *>(softmaxes)[r] : Softmax{};
      notes.row[i] = row;
      unrolled<OWN / 32>([&](int w) {
        int word = task.own / 32 + w;
        notes.mask[w][i] = inside && word < words
                               ? mask[static_cast<int64_t>(row.segment) * words + word]
                               : ALL_LANES;
      });
    });
  } else {
    claim_registers<232>();
    Owner owner(m, group - 1);
    float scale = beta * LOG2_E, bias[2];
    unrolled<2>([&](int row) {
      int n = task.own + owner.place(row), j = n - first_positive;
      bias[row] = LOG2_E * (n < pool ? pool_bias[n] : j >= 0 && j < positives ? pos_bias[j] : 0.0f);
    });
    if (is_pool) {
      int word = owner.place(0) / 32;
      uint32_t bit[2] = {1u << owner.place(0) % 32, 1u << owner.place(1) % 32};
      owner.sweep(task.first, task.end, [&](Sums<STEP> &dots, const Notes &notes, int) {
        dots.for_each([&](float &x, int row, int column) {
          int i = column + lane_column();
          Softmax softmax = notes.softmax[i];
          x = exp2_fast(__fmaf_rn(x, scale, bias[row]) - softmax.z) * softmax.weights;
          if (notes.mask[word][i] & bit[row]) x = 0;
        });
      });
    } else {
      owner.sweep(task.first, task.end, [&](Sums<STEP> &dots, const Notes &notes, int) {
        dots.for_each([&](float &x, int row, int column) {
          int i = column + lane_column(), n = task.own + owner.place(row);
          Row band = notes.row[i];
          Pair pair(notes.softmax[i].z - __fmaf_rn(x, scale, bias[row]));
          x = band.lo <= n && n < band.hi ? -band.weight * pair.sigmoid() : 0.0f;
        });
      });
    }
    owner.store_sums(dv, task.result, beta, beta);
  }
}

// rows[r].weight = weight[token[r]], or 0 for a negative token. Grid (ceil(count/256)).
extern "C" __global__ void __launch_bounds__(256)
    fused_loss_weights(INOUT int32_t *rows, const float *weight, const int32_t *token, int count) {
  int r = blockIdx.x * blockDim.x + threadIdx.x;
  if (r < count) reinterpret_cast<Row *>(rows)[r].weight = token[r] < 0 ? 0.0f : weight[token[r]];
}

// dusers[token[r],:] = beta * (weights_r * mean[r,:] - pull[r,:]), and tau[r] =
// -<users[token[r],:], dusers[token[r],:]>. Grid (ceil(rows/4)): one warp per row.
extern "C" __global__ void __launch_bounds__(128)
    fused_loss_users(float *dusers, int64_t ldd, double *tau, const float *mean, const float *pull,
                     const float *softmaxes, const float *users, int64_t ldu, const int32_t *token,
                     int64_t rows, int dim, float beta) {
  int64_t r = static_cast<int64_t>(blockIdx.x) * 4 + threadIdx.x / WARP_SIZE;
  if (r >= rows) return;
  dusers += token[r] * ldd, users += token[r] * ldu;
  float weights = reinterpret_cast<const Softmax *>(softmaxes)[r].weights, d[DIM / WARP_SIZE];
  double sum = 0;
  unrolled<DIM / WARP_SIZE>([&](int i) {
    int c = i * WARP_SIZE + threadIdx.x % WARP_SIZE;
    d[i] = beta * __fmaf_rn(weights, mean[r * DIM + c], -pull[r * DIM + c]);
    sum += static_cast<double>(c < dim ? users[c] : 0.0f) * static_cast<double>(d[i]);
  });
  unrolled<DIM / WARP_SIZE>([&](int i) {
    if (int c = i * WARP_SIZE + threadIdx.x % WARP_SIZE; c < dim) dusers[c] = d[i];
  });
  sum = warp_sum(sum);
  if (threadIdx.x % WARP_SIZE == 0) tau[r] = -sum;
}

// ditems[n,:] = the sum of item n's rows of dv, in order: its row in each of the pool's parts,
// which have part_rows rows, and then the rows list[starts[n]] to list[starts[n+1]-1]. Grid
// (items).
extern "C" __global__ void __launch_bounds__(64)
    fused_loss_items(float *ditems, int64_t ldd, const float *dv, const int32_t *starts,
                     const int32_t *list, int pool, int parts, int part_rows, int dim) {
  int n = blockIdx.x, c = 4 * threadIdx.x, end = starts[n + 1];
  float sum[4] = {};
  auto add = [&](int64_t row) {
    float x[4];
    load(x, dv + row * DIM + c);
    unrolled<4>([&](int i) { sum[i] += x[i]; });
  };
#pragma unroll 8
  for (int p = 0; p < (n < pool ? parts : 0); p++) add(p * part_rows + n);
#pragma unroll 16
  for (int at = starts[n]; at < end; at++) add(list[at]);
  unrolled<4>([&](int i) {
    if (c + i < dim) ditems[n * ldd + c + i] = sum[i];
  });
}
