// Matrix products in bfloat16 with AVX-512.
//
// oneDNN generates code for each shape of such a product, and a shard's shapes seldom repeat. It
// also needs rounded copies of whole operands. Here, a block of each operand is rounded while it is
// packed into the cache, and one kernel serves all shapes.
//
// A packed word has two bfloat16 that are neighbours in a sum, in the memory of a float. Each
// element's sum runs over blocks of DEPTH words in the order of k. So its bits depend only on its
// own terms. The instructions take subnormal numbers for 0.
#include "kernels.h"

#if defined(__x86_64__)
#include <immintrin.h>

#pragma GCC push_options
#pragma GCC target("avx512f,avx512bw,avx512dq,avx512vl,avx512bf16")

enum {
  LANES = 16,
  PANEL = 4 * LANES, // columns of b that a tile multiplies
  // A block of a has TALL x DEPTH words, and a block of b DEPTH x WIDE. Both stay in the L2 cache.
  DEPTH = 128,
  TALL = 192,
  WIDE = 8 * PANEL,
  // The strides of a block of a, as stored and transposed. See padded_stride.
  A_ROW = DEPTH + LANES,
  A_COLUMN = TALL + LANES,
  A_WORDS = TALL * A_ROW,
  AHEAD = 8, // rows of an operand that packing prefetches
};
_Static_assert(DEPTH *A_COLUMN <= A_WORDS, "a transposed block must fit too");

// part is a block of an operand as it is stored.
typedef struct {
  const float *p;
  int64_t rows, cols, stride;
} part;

INLINE int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }
INLINE __mmask16 first_lanes(int64_t n) {
  return n >= LANES ? 0xFFFF : n > 0 ? (__mmask16)((1u << n) - 1) : 0;
}

// load_floats returns 16 elements of row r from column c on, with zeros outside of the part.
INLINE __m512 load_floats(part x, int64_t r, int64_t c) {
  if (r >= x.rows || c >= x.cols) return _mm512_setzero_ps();
  const float *p = x.p + r * x.stride + c;
  __builtin_prefetch((const void *)((uintptr_t)p + (uintptr_t)(AHEAD * x.stride) * sizeof(float)));
  return c + LANES <= x.cols ? _mm512_loadu_ps(p)
                             : _mm512_maskz_loadu_ps(first_lanes(x.cols - c), p);
}

// load_along returns words w..w+15 of row r, for a part whose sums run along its rows.
INLINE __m512 load_along(part x, int64_t r, int64_t w) {
  return (__m512)_mm512_cvtne2ps_pbh(load_floats(x, r, 2 * w + LANES), load_floats(x, r, 2 * w));
}

// load_across returns word w of columns c..c+15, for a part whose sums run across its rows.
INLINE __m512 load_across(part x, int64_t w, int64_t c) {
  const __m512i in_turn =
      _mm512_set_epi16(31, 15, 30, 14, 29, 13, 28, 12, 27, 11, 26, 10, 25, 9, 24, 8, 23, 7, 22, 6,
                       21, 5, 20, 4, 19, 3, 18, 2, 17, 1, 16, 0);
  return (__m512)_mm512_permutexvar_epi16(
      in_turn,
      (__m512i)_mm512_cvtne2ps_pbh(load_floats(x, 2 * w + 1, c), load_floats(x, 2 * w, c)));
}

// transpose_square transposes 16 x 16 words. Each round interleaves the upper rows with the lower.
INLINE void transpose_square(__m512 *v) {
  const __m512i low = _mm512_set_epi32(23, 7, 22, 6, 21, 5, 20, 4, 19, 3, 18, 2, 17, 1, 16, 0);
  const __m512i high = _mm512_add_epi32(low, _mm512_set1_epi32(LANES / 2));
#pragma GCC unroll 4
  for (int round = 0; round < 4; round++) {
    __m512 t[LANES];
#pragma GCC unroll 8
    for (int i = 0; i < LANES / 2; i++) {
      t[2 * i] = _mm512_permutex2var_ps(v[i], low, v[i + LANES / 2]);
      t[2 * i + 1] = _mm512_permutex2var_ps(v[i], high, v[i + LANES / 2]);
    }
#pragma GCC unroll 16
    for (int i = 0; i < LANES; i++) v[i] = t[i];
  }
}

// pack_a writes word w of row i to i*A_ROW + w or, if a is transposed, to w*A_COLUMN + i.
INLINE void pack_a(int transposed, float *to, part a, int64_t words) {
  if (transposed) {
    for (int64_t w = 0; w < words; w++)
      for (int64_t i = 0; i < a.cols; i += LANES)
        _mm512_store_ps(to + w * A_COLUMN + i, load_across(a, w, i));
    return;
  }
  for (int64_t i = 0; i < a.rows; i++)
    for (int64_t w = 0; w < words; w += LANES)
      _mm512_store_ps(to + i * A_ROW + w, load_along(a, i, w));
}

// panel_word returns the place of word w of column j in a packed block of b. A spare row keeps the
// panels in different cache sets.
INLINE int64_t panel_word(int64_t w, int64_t j) {
  return j / PANEL * (DEPTH + 1) * PANEL + w * PANEL + j % PANEL;
}

INLINE void pack_b(int transposed, float *to, part b, int64_t words) {
  if (!transposed) {
    for (int64_t w = 0; w < words; w++)
      for (int64_t j = 0; j < b.cols; j += LANES)
        _mm512_store_ps(to + panel_word(w, j), load_across(b, w, j));
    return;
  }
  for (int64_t j = 0; j < b.rows; j += LANES)
    for (int64_t w = 0; w < words; w += LANES) {
      __m512 v[LANES];
#pragma GCC unroll 16
      for (int i = 0; i < LANES; i++) v[i] = load_along(b, j + i, w);
      transpose_square(v);
#pragma GCC unroll 16
      for (int i = 0; i < LANES; i++) _mm512_store_ps(to + panel_word(w, j) + i * PANEL, v[i]);
    }
}

// strip is the product of a packed block of a with one panel of b: c = alpha*a*b + beta*c.
typedef struct {
  const float *a, *b;
  float *c;
  int64_t rows, cols, words, ldc;
  float alpha, beta;
} strip;

// multiply_tile computes `tall` rows of a strip from row `first` on, with all sums in registers.
INLINE void multiply_tile(int transposed, int tall, int vectors, const strip *s, int64_t first) {
  const int64_t next_row = transposed ? 1 : A_ROW, next_word = transposed ? A_COLUMN : 1,
                ldc = s->ldc;
  const float *a = s->a + first * next_row, *b = s->b;
  float *c = s->c + first * ldc;
  __m512 sum[12][4];
#pragma GCC unroll 12
  for (int i = 0; i < tall; i++)
#pragma GCC unroll 4
    for (int v = 0; v < vectors; v++) {
      sum[i][v] = _mm512_setzero_ps();
      __builtin_prefetch(c + i * ldc + v * LANES, 1);
    }
  for (int64_t w = s->words; w > 0; w--, a += next_word, b += PANEL)
#pragma GCC unroll 12
    for (int i = 0; i < tall; i++) {
      __m512bh x = (__m512bh)_mm512_set1_ps(a[i * next_row]);
#pragma GCC unroll 4
      for (int v = 0; v < vectors; v++)
        sum[i][v] = _mm512_dpbf16_ps(sum[i][v], x, (__m512bh)_mm512_load_ps(b + v * LANES));
    }
  const __m512 alpha = _mm512_set1_ps(s->alpha), beta = _mm512_set1_ps(s->beta);
  const __mmask16 last = first_lanes(s->cols - (vectors - 1) * LANES);
  const int adds = s->beta != 0;
#pragma GCC unroll 12
  for (int i = 0; i < tall; i++)
#pragma GCC unroll 4
    for (int v = 0; v < vectors; v++) {
      float *to = c + i * ldc + v * LANES;
      __mmask16 lanes = v == vectors - 1 ? last : 0xFFFF;
      __m512 y = _mm512_mul_ps(alpha, sum[i][v]);
      if (adds) y = _mm512_fmadd_ps(beta, _mm512_maskz_loadu_ps(lanes, to), y);
      _mm512_mask_storeu_ps(to, lanes, y);
    }
}

// multiply_rows covers a strip with the tallest tiles that fit, of at most 24 vectors.
INLINE void multiply_rows(int transposed, int vectors, const strip *s) {
  int64_t i = 0;
  for (; vectors <= 2 && i + 12 <= s->rows; i += 12) multiply_tile(transposed, 12, vectors, s, i);
  for (; i + 6 <= s->rows; i += 6) multiply_tile(transposed, 6, vectors, s, i);
  for (; i + 2 <= s->rows; i += 2) multiply_tile(transposed, 2, vectors, s, i);
  if (i < s->rows) multiply_tile(transposed, 1, vectors, s, i);
}

INLINE void multiply_strip(int transposed, const strip *s) {
  switch ((s->cols + LANES - 1) / LANES) {
  case 1:
    multiply_rows(transposed, 1, s);
    break;
  case 2:
    multiply_rows(transposed, 2, s);
    break;
  case 3:
    multiply_rows(transposed, 3, s);
    break;
  default:
    multiply_rows(transposed, 4, s);
  }
}

// take_part returns rows x cols of op(x), from row r and column c on.
INLINE part take_part(cpu_operand x, int transposed, int64_t r, int64_t c, int64_t rows,
                      int64_t cols) {
  const float *p = (const float *)x.addr;
  return transposed ? (part){p + c * x.ld + r, cols, rows, x.ld}
                    : (part){p + r * x.ld + c, rows, cols, x.ld};
}

int cpu_packed_gemm(cpu_lane *l, int ta, int tb, int64_t m, int64_t n, int64_t k, float alpha,
                    cpu_operand a, cpu_operand b, float beta, float *c, int64_t ldc) {
  float *left =
      cpu_slot_memory(l, CPU_SLOT_PACKED, (size_t)(A_WORDS + panel_word(0, WIDE)) * sizeof(float));
  if (!left) return CPU_NO_MEMORY;
  float *right = left + A_WORDS;
  for (int64_t j = 0; j < n; j += WIDE)
    for (int64_t p = 0; p < k; p += 2 * DEPTH) {
      int64_t cols = least(n - j, WIDE), terms = least(k - p, 2 * DEPTH), words = (terms + 1) / 2;
      pack_b(tb, right, take_part(b, tb, p, j, terms, cols), words);
      for (int64_t i = 0; i < m; i += TALL) {
        int64_t rows = least(m - i, TALL);
        pack_a(ta, left, take_part(a, ta, i, p, rows, terms), words);
        for (int64_t at = 0; at < cols; at += PANEL) {
          strip s = {left,
                     right + panel_word(0, at),
                     c + i * ldc + j + at,
                     rows,
                     least(cols - at, PANEL),
                     words,
                     ldc,
                     alpha,
                     p ? 1 : beta};
          if (ta) multiply_strip(1, &s);
          else multiply_strip(0, &s);
        }
      }
    }
  return CPU_OK;
}

#pragma GCC pop_options
#endif
