// Wrappers for the instructions of sm_90a: asynchronous products of a warpgroup (wgmma), bulk
// copies, and the barriers between them. The emulated device has no twins of these, so the kernels
// of this folder are tested on hardware, against the portable ones.
//
// Operands in shared memory consist of atoms: 8 rows of 64 bfloat16, aligned to 1,024 bytes, in
// which the 16-byte group g of row r lies at the place g ^ r.
#pragma once
#include "../vector.cuh"

constexpr int WARPGROUP = 128;
constexpr int ATOM_ROWS = 8, ATOM_COLUMNS = 64, ATOM_BYTES = 1024;

// The kernels that use aligned_shared get all the shared memory that a block can have.
constexpr int SHARED_BYTES = 227 << 10;

// aligned_shared returns the block's dynamic shared memory from the first multiple of ATOM_BYTES
// on.
template <class T> __device__ __forceinline__ T &aligned_shared() {
  return *reinterpret_cast<T *>(dynamic_shared + (-shared_address(dynamic_shared) % ATOM_BYTES));
}

// The shuffle tells the compiler that all lanes take the same branches.
__device__ __forceinline__ int warpgroup_of_thread() {
  return __shfl_sync(ALL_LANES, static_cast<int>(threadIdx.x / WARPGROUP), 0);
}

// The warpgroups of a block divide its registers among them with these two.
template <int N> __device__ __forceinline__ void yield_registers() {
  asm volatile("setmaxnreg.dec.sync.aligned.u32 %0;" ::"n"(N));
}
template <int N> __device__ __forceinline__ void claim_registers() {
  asm volatile("setmaxnreg.inc.sync.aligned.u32 %0;" ::"n"(N));
}

// await_threads waits at one of the block's numbered barriers until `threads` have come to it.
// signal_threads counts as coming, and does not wait. __syncthreads has the number 0.
__device__ __forceinline__ void await_threads(int barrier, int threads) {
  asm volatile("bar.sync %0, %1;" ::"r"(barrier), "r"(threads) : "memory");
}
__device__ __forceinline__ void signal_threads(int barrier, int threads) {
  asm volatile("bar.arrive %0, %1;" ::"r"(barrier), "r"(threads) : "memory");
}

// A Barrier in shared memory completes a phase when it has had its number of arrivals, and all the
// bytes that they have announced.
struct Barrier {
  uint64_t state;

  // open_barriers must follow the last call.
  __device__ __forceinline__ void init(int arrivals) {
    asm volatile("mbarrier.init.shared::cta.b64 [%0], %1;" ::"r"(shared_address(this)),
                 "r"(arrivals)
                 : "memory");
  }
  __device__ __forceinline__ void arrive() {
    asm volatile("mbarrier.arrive.shared::cta.b64 _, [%0];" ::"r"(shared_address(this)) : "memory");
  }
  __device__ __forceinline__ void arrive_with_bytes(int bytes) {
    asm volatile(
        "mbarrier.arrive.expect_tx.shared::cta.b64 _, [%0], %1;" ::"r"(shared_address(this)),
        "r"(bytes)
        : "memory");
  }
  // arrive_in arrives at the same barrier of a block of the cluster.
  __device__ __forceinline__ void arrive_in(int block) {
    asm volatile("{ .reg .b32 there; mapa.shared::cluster.u32 there, %0, %1;"
                 "mbarrier.arrive.shared::cluster.b64 _, [there]; }" ::"r"(shared_address(this)),
                 "r"(block)
                 : "memory");
  }
  // await waits for the end of a phase. The phase -1 of a new barrier has ended.
  __device__ __forceinline__ void await(int phase) {
    for (uint32_t ended = 0; !ended;)
      asm volatile("{ .reg .pred p; mbarrier.try_wait.parity.shared::cta.b64 p, [%1], %2;"
                   "selp.u32 %0, 1, 0, p; }"
                   : "=r"(ended)
                   : "r"(shared_address(this)), "r"(phase & 1)
                   : "memory");
  }
};

// open_barriers makes new barriers visible to the bulk copies. A barrier of all threads must
// follow.
__device__ __forceinline__ void open_barriers() {
  asm volatile("fence.mbarrier_init.release.cluster;" ::: "memory");
}

// await_cluster is a barrier of all threads of the cluster.
__device__ __forceinline__ void await_cluster() {
  asm volatile("barrier.cluster.arrive; barrier.cluster.wait;" ::: "memory");
}

// Turn counts the uses of N stages, which are used in turn.
template <int N> struct Turn {
  int stage = 0, round = 0;
  __device__ __forceinline__ void advance() {
    if (++stage == N) stage = 0, round++;
  }
};

// copy_bulk starts to copy a multiple of 16 aligned bytes to shared memory, and counts them at
// done.
__device__ __forceinline__ void copy_bulk(void *to, const void *from, int bytes, Barrier &done) {
  asm volatile(
      "cp.async.bulk.shared::cluster.global.mbarrier::complete_tx::bytes [%0], [%1], %2, [%3];" ::
          "r"(shared_address(to)),
      "l"(from), "r"(bytes), "r"(shared_address(&done))
      : "memory");
}

// A TensorMap describes a matrix of bfloat16 to the copy engine: see ../../hopper.go. Maps are
// the first parameters of a kernel.
struct alignas(64) TensorMap {
  uint64_t opaque[16];
};
#define MAP const __grid_constant__ TensorMap

// BOX_ROWS x ATOM_COLUMNS elements are what one call of copy_box copies, as consecutive atoms.
constexpr int BOX_ROWS = 64, BOX_BYTES = BOX_ROWS / ATOM_ROWS * ATOM_BYTES;

// copy_box starts to copy the box that begins at a row and a column, and counts its bytes at done.
// Elements outside of the matrix become 0. With BLOCKS > 1, all blocks of the cluster get the box.
template <int BLOCKS>
__device__ __forceinline__ void copy_box(void *to, const TensorMap &from, int row, int column,
                                         Barrier &done) {
  if constexpr (BLOCKS == 1)
    asm volatile("cp.async.bulk.tensor.2d.shared::cluster.global.mbarrier::complete_tx::bytes"
                 " [%0], [%1, {%2, %3}], [%4];" ::"r"(shared_address(to)),
                 "l"(&from), "r"(column), "r"(row), "r"(shared_address(&done))
                 : "memory");
  else
    asm volatile("cp.async.bulk.tensor.2d.shared::cluster.global.mbarrier::complete_tx::bytes"
                 ".multicast::cluster [%0], [%1, {%2, %3}], [%4], %5;" ::"r"(shared_address(to)),
                 "l"(&from), "r"(column), "r"(row), "r"(shared_address(&done)),
                 "h"(static_cast<uint16_t>((1 << BLOCKS) - 1))
                 : "memory");
}

// An Operand describes atoms in shared memory to wgmma. An atom's next 8 rows lie row_bytes
// further, and its next 64 columns column_bytes further. Only a transposed operand has more than
// one atom's columns in a product.
struct Operand {
  uint32_t low, high;

  __device__ __forceinline__ Operand(const void *first, uint32_t row_bytes, uint32_t column_bytes)
      : low(shared_address(first) % (1 << 18) / 16 | column_bytes / 16 << 16),
        high(row_bytes / 16 | 1 << 30) {}

  // at returns the descriptor of the part that begins some bytes further.
  __device__ __forceinline__ uint64_t at(uint32_t bytes) const {
    return static_cast<uint64_t>(high) << 32 | (low + bytes / 16);
  }
};

// Sums has a warpgroup's 64 x N results. Warp w has the rows from 16w on, in the fragments of
// ../tensor.cuh.
template <int N> struct Sums {
  float at[N / 2];

  // for_each calls f(sum, row, column) for the lane's sums, in its rows 0 and 1. Its columns lie
  // 2 * (lane % 4) further than `column`.
  template <class F> __device__ __forceinline__ void for_each(F f) {
    unrolled<N / 2>([&](int i) { f(at[i], i % 4 / 2, i / 4 * 8 + i % 2); });
  }
  // pin keeps the compiler from moving accesses across the beginning or the end of products.
  __device__ __forceinline__ void pin() {
    unrolled<N / 2>([&](int i) { asm volatile("" : "+f"(at[i])::"memory"); });
  }
};

// Products are issued between begin_products and commit_products. await_products waits for all such
// groups but the newest PENDING.
__device__ __forceinline__ void begin_products() {
  asm volatile("wgmma.fence.sync.aligned;" ::: "memory");
}
__device__ __forceinline__ void commit_products() {
  asm volatile("wgmma.commit_group.sync.aligned;" ::: "memory");
}
template <int PENDING> __device__ __forceinline__ void await_products() {
  asm volatile("wgmma.wait_group.sync.aligned %0;" ::"n"(PENDING) : "memory");
}

// clang-format off
#define SUMS_4(i) "+f"(d.at[i]), "+f"(d.at[i + 1]), "+f"(d.at[i + 2]), "+f"(d.at[i + 3])
#define SUMS_16(i) SUMS_4(i), SUMS_4(i + 4), SUMS_4(i + 8), SUMS_4(i + 12)
#define SUMS_48 SUMS_16(0), SUMS_16(16), SUMS_16(32)
#define SUMS_64 SUMS_48, SUMS_16(48)
#define SUMS_128 SUMS_64, SUMS_16(64), SUMS_16(80), SUMS_16(96), SUMS_16(112)
#define TEN(t) "%" #t "0,%" #t "1,%" #t "2,%" #t "3,%" #t "4,%" #t "5,%" #t "6,%" #t "7,%" #t "8,%" #t "9,"
#define EIGHT(t) "%" #t "0,%" #t "1,%" #t "2,%" #t "3,%" #t "4,%" #t "5,%" #t "6,%" #t "7"
#define NAMES_48 "{" TEN() TEN(1) TEN(2) TEN(3) EIGHT(4) "}"
#define NAMES_64 "{" TEN() TEN(1) TEN(2) TEN(3) TEN(4) TEN(5) "%60,%61,%62,%63}"
#define NAMES_128 "{" TEN() TEN(1) TEN(2) TEN(3) TEN(4) TEN(5) TEN(6) TEN(7) TEN(8) TEN(9) TEN(10) TEN(11) EIGHT(12) "}"

// multiply issues d = a * b^T for 16 columns of both, and adds the old d if `adds` is set. With
// TRANSPOSED, it is a * b for 16 rows of b.
__device__ __forceinline__ void multiply(Sums<96> &d, uint64_t a, uint64_t b, bool adds) {
  asm volatile("{ .reg .pred p; setp.ne.u32 p, %50, 0;"
               "wgmma.mma_async.sync.aligned.m64n96k16.f32.bf16.bf16 " NAMES_48 ", %48, %49, p, 1, 1, 0, 0; }"
               : SUMS_48 : "l"(a), "l"(b), "r"(static_cast<uint32_t>(adds)));
}
template <bool TRANSPOSED>
__device__ __forceinline__ void multiply(Sums<128> &d, uint64_t a, uint64_t b, bool adds) {
  asm volatile("{ .reg .pred p; setp.ne.u32 p, %66, 0;"
               "wgmma.mma_async.sync.aligned.m64n128k16.f32.bf16.bf16 " NAMES_64 ", %64, %65, p, 1, 1, 0, %67; }"
               : SUMS_64 : "l"(a), "l"(b), "r"(static_cast<uint32_t>(adds)), "n"(static_cast<int>(TRANSPOSED)));
}

// add_rows issues d += a * b for a left fragment in registers, and 16 rows of b.
__device__ __forceinline__ void add_rows(Sums<256> &d, const uint32_t (&a)[4], uint64_t b) {
  asm volatile("{ .reg .pred p; setp.ne.u32 p, 1, 0;"
               "wgmma.mma_async.sync.aligned.m64n256k16.f32.bf16.bf16 " NAMES_128 ", {%128,%129,%130,%131}, %132, p, 1, 1, 1; }"
               : SUMS_128 : "r"(a[0]), "r"(a[1]), "r"(a[2]), "r"(a[3]), "l"(b));
}
// clang-format on

// stmatrix_x4 is the inverse of ldmatrix_x4.
__device__ __forceinline__ void stmatrix_x4(void *row, const uint32_t (&r)[4]) {
  asm volatile(
      "stmatrix.sync.aligned.m8n8.x4.shared.b16 [%0], {%1,%2,%3,%4};" ::"r"(shared_address(row)),
      "r"(r[0]), "r"(r[1]), "r"(r[2]), "r"(r[3])
      : "memory");
}
