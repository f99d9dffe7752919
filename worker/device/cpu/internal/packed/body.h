// The kernels, for vectors of any width. The file of an instruction set defines these names, and
// then includes this one:
//
//	KERNELS           the name of its packed_kernels
//	TARGET            the attribute of its functions
//	LANES             floats of a vector
//	VECTORS           vectors of a panel, 2 or 4, so that a tile fills the registers
//	SPLAT(x)          a vector of equal elements
//	FMA(a, b, c)      a*b + c, rounded once
#include "../../scalar.h"
#include "packed.h"

typedef float vector __attribute__((vector_size(4 * LANES), aligned(4), may_alias));

#define AT(address) (*(vector *)(address))
#define UNROLL _Pragma("GCC unroll 8")

enum {
  PANEL = VECTORS * LANES,
  TILE_ROWS = 6,
  // A block of rows stays in the second-level cache while all panels pass by.
  BLOCK_ROWS = 8 * TILE_ROWS,
  // The knots of so many curves stay in the first-level cache while all rows pass by.
  BLOCK_CURVES = 8,
};

INLINE int64_t least(int64_t a, int64_t b) { return a < b ? a : b; }

// apply_tile computes `rows` rows of the `cols` columns that begin at `first`, which fit into
// `vectors` vectors. The pointers are those of the tile's first row.
TARGET INLINE void apply_tile(float *y, const float *x0, const float *x, const float *panel,
                              const packed_shape *s, int ending, int64_t first, int64_t cols,
                              int64_t rows, const int vectors) {
  // Rows beyond the end repeat the last one, and are not stored.
  const float *from[TILE_ROWS];
  vector sums[TILE_ROWS][VECTORS];
  UNROLL for (int r = 0; r < TILE_ROWS; r++) {
    from[r] = x + least(r, rows - 1) * s->x_stride;
    UNROLL for (int v = 0; v < vectors; v++) {
      sums[r][v] = AT(panel + v * LANES);
      if (r >= rows) continue;
      __builtin_prefetch(y + r * s->y_stride + first + v * LANES, 1);
      if (ending == PACKED_CROSS) __builtin_prefetch(x0 + r * s->x0_stride + first + v * LANES);
    }
  }
  for (int64_t k = 0; k < s->inputs; k++) {
    panel += PANEL;
    vector weights[VECTORS];
    UNROLL for (int v = 0; v < vectors; v++) weights[v] = AT(panel + v * LANES);
    UNROLL for (int r = 0; r < TILE_ROWS; r++) {
      vector input = SPLAT(from[r][k]);
      UNROLL for (int v = 0; v < vectors; v++) sums[r][v] = FMA(input, weights[v], sums[r][v]);
    }
  }
  float z[TILE_ROWS][PANEL] __attribute__((aligned(64)));
  UNROLL for (int r = 0; r < TILE_ROWS; r++) {
    UNROLL for (int v = 0; v < vectors; v++) AT(z[r] + v * LANES) = sums[r][v];
  }
  for (int64_t r = 0; r < rows; r++) {
    if (ending == PACKED_GELU) {
      for (int c = 0; c < vectors * LANES; c++)
        z[r][c] *= normal_cdf(z[r][c], exp_f(-0.5f * z[r][c] * z[r][c]));
    }
    float *to = y + r * s->y_stride + first;
    int64_t c = 0;
    if (ending == PACKED_CROSS) {
      const float *factor = x0 + r * s->x0_stride + first, *addend = x + r * s->x_stride + first;
      for (; c + LANES <= cols; c += LANES)
        AT(to + c) = AT(factor + c) * AT(z[r] + c) + AT(addend + c);
      for (; c < cols; c++) to[c] = factor[c] * z[r][c] + addend[c];
      continue;
    }
    UNROLL for (int v = 0; v < vectors; v++) {
      if (c + LANES <= cols) AT(to + c) = AT(z[r] + c), c += LANES;
    }
    for (; c < cols; c++) to[c] = z[r][c];
  }
}

TARGET static void apply_map(float *y, const float *x0, const float *x, const float *panels,
                             packed_shape s, int ending) {
  for (int64_t block = 0; block < s.rows; block += BLOCK_ROWS) {
    for (int64_t first = 0; first < s.outputs; first += PANEL) {
      const float *panel = panels + first * (1 + s.inputs);
      int64_t cols = least(PANEL, s.outputs - first), end = least(block + BLOCK_ROWS, s.rows);
      for (int64_t r = block; r < end; r += TILE_ROWS) {
#define TILE(vectors)                                                                              \
  apply_tile(y + r * s.y_stride, x0 ? x0 + r * s.x0_stride : 0, x + r * s.x_stride, panel, &s,     \
             ending, first, cols, least(TILE_ROWS, end - r), vectors)
        if (cols > PANEL - LANES) TILE(VECTORS);
#if VECTORS == 4
        else if (cols > 2 * LANES) TILE(3);
        else if (cols > LANES) TILE(2);
#endif
        else TILE(1);
      }
    }
  }
}

TARGET static int sum_curves(float *y, const int32_t *knots, const float *shares,
                             const float *table, int64_t table_rows, packed_shape s) {
  int is_outside = 0;
  for (int64_t i = 0; i < s.rows * s.inputs; i++)
    is_outside |= (knots[i] < 0) | (knots[i] >= table_rows - 1);
  if (is_outside) return 0;
  for (int64_t r = 0; r < s.rows; r++)
    memset(y + r * s.y_stride, 0, (size_t)s.outputs * sizeof(float));
  for (int64_t block = 0; block < s.inputs; block += BLOCK_CURVES) {
    int64_t end = least(block + BLOCK_CURVES, s.inputs);
    for (int64_t r = 0; r < s.rows; r++) {
      for (int64_t first = 0; first < s.outputs; first += 4 * LANES) {
        vector lows[4] = {0}, highs[4] = {0};
        for (int64_t c = block; c < end; c++) {
          const float *low = table + knots[r * s.inputs + c] * s.outputs + first;
          float share = shares[r * s.x_stride + c];
          UNROLL for (int v = 0; v < 4; v++) {
            lows[v] = FMA(SPLAT(1 - share), AT(low + v * LANES), lows[v]);
            highs[v] = FMA(SPLAT(share), AT(low + s.outputs + v * LANES), highs[v]);
          }
        }
        UNROLL for (int v = 0; v < 4; v++) AT(y + r * s.y_stride + first + v * LANES) +=
            lows[v] + highs[v];
      }
    }
  }
  return 1;
}

const packed_kernels KERNELS = {PANEL, apply_map, sum_curves};
