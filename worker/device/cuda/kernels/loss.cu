// The exact dense all-action loss. A row r is a token with positives j. With b = 1/temperature:
//
//   s_rn = b<u_r,v_n>                             for items n of the pool, and for positives
//   z_r  = log sum_n exp(s_rn + bias_n)           over the pool items that are not masked for the
//                                                 row's segment
//   loss = sum_r weight_r sum_j softplus(x_rj)    with x_rj = z_r - s_rj - posbias_j
//
// With g_rj = weight_r*sigmoid(x_rj), its derivatives by the scores are
//
//   p_rn = exp(s_rn + bias_n - z_r) * sum_j g_rj  for the pool
//   p_rj = -g_rj                                  for the row's positives
//
// So the gradients are the products b*p*v and b*p^T*u. ../loss.go queues them, and the product s,
// for chunks of rows. The columns of a chunk are the pool, padded to a multiple of 4, and then the
// positives of its rows. Every sum has a fixed order, so results are deterministic.
#include "softmax.cuh"
#include "vector.cuh"

// Band describes a row: see band in ../bands.go.
struct Band {
  int32_t segment, first, count, column;
};

__device__ __forceinline__ int64_t row_of_warp() {
  return static_cast<int64_t>(blockIdx.x) * 4 + threadIdx.x / WARP_SIZE;
}

// to[r,:] = src[index[r],:], or 0 for a negative index. to is bfloat16 or float32. Grid
// (ceil(rows/4)): one warp per row.
extern "C" __global__ void __launch_bounds__(128)
    loss_gather(void *to, int64_t ldt, const float *src, int64_t lds, const int32_t *index,
                int64_t rows, int64_t dim, bool bf16) {
  int64_t r = row_of_warp();
  if (r >= rows) return;
  int64_t from = index[r];
  for (int64_t c = threadIdx.x % WARP_SIZE; c < dim; c += WARP_SIZE) {
    float x = from < 0 ? 0.0f : src[from * lds + c];
    if (bf16) static_cast<bfloat16 *>(to)[r * ldt + c] = static_cast<bfloat16>(pack_bf16(x, 0.0f));
    else static_cast<float *>(to)[r * ldt + c] = x;
  }
}

// exponential is approximate where its result is rounded to bfloat16.
template <class T> __device__ __forceinline__ float exponential(float x) {
  return sizeof(T) == sizeof(bfloat16) ? exp2_fast(x * LOG2_E) : exp_f(x);
}

// Row has the inputs of one row's derivatives.
struct Row {
  const float *scores, *bias, *pos_bias;
  const uint32_t *mask;
  Band band;
  int pool, cols;
  float weight;

  // read_pool returns s + bias for the 4 columns from n on, and -infinity for masked ones.
  __device__ __forceinline__ void read_pool(float (&x)[4], int n) const {
    float added[4];
    load(x, scores + n), load(added, bias + n);
    uint32_t masked = mask[n >> 5] >> (n & 31), padding = 0xFu << min(pool - n, 4);
    unrolled<4>([&](int i) {
      x[i] = (masked | padding) >> i & 1u ? negative_infinity() : x[i] + added[i];
    });
  }

  // positive_weight returns g for a column behind the pool, and adds its softplus to *loss.
  __device__ __forceinline__ float positive_weight(int column, float z, double *loss) const {
    int j = column - band.column;
    if (j < 0 || j >= band.count) return 0.0f;
    float x = z - (scores[column] + pos_bias[j]), e = exp_f(-fabsf(x));
    *loss += static_cast<double>((x > 0.0f ? x : 0.0f) + log1p_f(e));
    return weight * ((x > 0.0f ? 1.0f : e) / (1.0f + e));
  }
};

// write_derivatives returns the row's loss. It reads the pool's scores twice.
template <class T> __device__ __forceinline__ double write_derivatives(T *p, const Row &row) {
  constexpr int STRIDE = 4 * 256;
  BlockReduction reduce;
  int first = 4 * static_cast<int>(threadIdx.x);
  // The thread's sum is relative to its largest score so far, which is finite from the beginning.
  float x[4], peak = -3.402823466e38f, sum = 0;
#pragma unroll 2
  for (int n = first; n < row.pool; n += STRIDE) {
    row.read_pool(x, n);
    float raised = fmaxf(fmaxf(fmaxf(x[0], x[1]), fmaxf(x[2], x[3])), peak);
    sum *= exponential<T>(peak - raised);
    peak = raised;
    unrolled<4>([&](int i) { sum += exponential<T>(x[i] - peak); });
  }
  float most = reduce.largest(peak);
  sum = reduce.sum(sum * exponential<T>(peak - most));
  float z = static_cast<float>(static_cast<double>(most) + log_d(static_cast<double>(sum)));

  float weights = 0;
  double loss = 0;
#pragma unroll 1
  for (int n = (row.pool + 3) / 4 * 4 + first; n < row.cols; n += STRIDE) {
    unrolled<4>([&](int i) {
      float g = row.positive_weight(n + i, z, &loss);
      weights += g, x[i] = 0.0f - g;
    });
    store(p + n, x);
  }
  weights = reduce.sum(weights);

  float factor = sum == 0 ? 0.0f : weights / sum;
#pragma unroll 2
  for (int n = first; n < row.pool; n += STRIDE) {
    row.read_pool(x, n);
    unrolled<4>([&](int i) { x[i] = exponential<T>(x[i] - most) * factor; });
    store(p + n, x);
  }
  return static_cast<double>(row.weight) * reduce.sum(loss);
}

// p = the derivatives by the scores of a chunk, in bfloat16 or float32, and loss[r] = the loss of
// row r. Both matrices are dense, and p may be scores. bias is aligned and padded like the pool.
// Grid (rows): one block per row, in which a thread has every 256th group of 4 columns.
extern "C" __global__ void __launch_bounds__(256, 4)
    loss_derivatives(void *p, int64_t ldp, double *loss, const float *scores, const int32_t *bands,
                     const int32_t *token, const float *weight, const float *pos_bias,
                     const float *bias, const uint32_t *mask, int pool, bool bf16) {
  int64_t r = blockIdx.x, words = (pool + 31) / 32;
  Band band = reinterpret_cast<const Band *>(bands)[r];
  Row row{scores + r * ldp,
          bias,
          pos_bias + band.first,
          mask + band.segment * words,
          band,
          pool,
          static_cast<int>(ldp),
          weight[token[r]]};
  double total = bf16 ? write_derivatives(static_cast<bfloat16 *>(p) + r * ldp, row)
                      : write_derivatives(static_cast<float *>(p) + r * ldp, row);
  if (threadIdx.x == 0) loss[r] = total;
}

// Moves the gradients of a chunk's positives to their items: ditems[item[j],:] += dv[j,:], and then
// dv[j,:] = 0. The positives of an item are a list that begins at one of `heads` and continues in
// `next`, up to -1. Grid (ceil(lists/4)): one warp per list.
extern "C" __global__ void __launch_bounds__(128)
    loss_scatter(INOUT float *ditems, int64_t ldd, INOUT float *dv, int64_t ldv,
                 const int32_t *item, const int32_t *next, const int32_t *heads, int64_t lists,
                 int64_t dim) {
  if (row_of_warp() >= lists) return;
  int32_t head = heads[row_of_warp()];
  ditems += item[head] * ldd;
  for (int64_t c = threadIdx.x % WARP_SIZE; c < dim; c += WARP_SIZE) {
    float sum = 0;
    for (int32_t j = head; j >= 0; j = next[j]) {
      sum += dv[j * ldv + c];
      dv[j * ldv + c] = 0;
    }
    ditems[c] += sum;
  }
}

// dusers[token[r],:] = du[r,:] and tau[r] = -<users[token[r],:], du[r,:]>. Grid (ceil(rows/4)): one
// warp per row.
extern "C" __global__ void __launch_bounds__(128)
    loss_spread(float *dusers, int64_t ldd, double *tau, const float *du, const float *users,
                int64_t ldu, int64_t rows, int64_t dim, const int32_t *token) {
  int64_t r = row_of_warp();
  if (r >= rows) return;
  dusers += token[r] * ldd, users += token[r] * ldu;
  double sum = 0;
  for (int64_t c = threadIdx.x % WARP_SIZE; c < dim; c += WARP_SIZE) {
    float d = du[r * dim + c];
    sum += static_cast<double>(users[c]) * static_cast<double>(d);
    dusers[c] = d;
  }
  sum = warp_sum(sum);
  if (threadIdx.x % WARP_SIZE == 0) tau[r] = -sum;
}

// out[0] += sum of loss, out[1] += sum of tau. Unless dlog_tau is null, the new out[1] is added to
// it, but not a positive one if is_clamped. One block: thread l adds rows l, l+1024, ...
extern "C" __global__ void __launch_bounds__(1024)
    loss_sum(INOUT double *out, INOUT float *dlog_tau, bool is_clamped, const double *loss,
             const double *tau, int64_t rows) {
  BlockReduction reduce;
  double losses = 0, taus = 0;
#pragma unroll 4
  for (int64_t r = threadIdx.x; r < rows; r += 1024) losses += loss[r], taus += tau[r];
  losses = reduce.sum(losses), taus = reduce.sum(taus);
  if (threadIdx.x > 0) return;
  out[0] += losses, taus = out[1] += taus;
  if (dlog_tau && !(is_clamped && taus > 0)) *dlog_tau += static_cast<float>(taus);
}

// out[0] = the sum of the cross-entropies of n logits, and d = their derivatives. A negative label
// is unknown, and adds nothing. One block: thread l has the logits l, l+1024, ...
extern "C" __global__ void __launch_bounds__(1024)
    cross_entropy(double *out, float *d, const float *logits, const float *labels, int64_t n) {
  BlockReduction reduce;
  double loss = 0;
  for (int64_t i = threadIdx.x; i < n; i += 1024) {
    // With the sign that makes the label 0, nothing cancels.
    float label = labels[i], sign = 1.0f - 2.0f * label, x = sign * logits[i], e = exp_f(-fabsf(x));
    d[i] = label < 0 ? 0.0f : sign * (x > 0.0f ? 1.0f : e) / (1.0f + e);
    loss += label < 0 ? 0.0 : static_cast<double>((x > 0.0f ? x : 0.0f) + log1p_f(e));
  }
  loss = reduce.sum(loss);
  if (threadIdx.x == 0) out[0] = loss;
}
