// The interface of the kernels. See packed.go for the layouts.
#ifndef PACKED_H
#define PACKED_H

#include <stdint.h>

enum { PACKED_LINEAR, PACKED_GELU, PACKED_CROSS };

typedef struct {
  int64_t rows, inputs, outputs;
  int64_t y_stride, x0_stride, x_stride;
} packed_shape;

typedef struct {
  int panel; // outputs of a panel
  void (*apply)(float *y, const float *x0, const float *x, const float *panels, packed_shape s,
                int ending);
  int (*sum)(float *y, const int32_t *knots, const float *shares, const float *table,
             int64_t table_rows, packed_shape s);
} packed_kernels;

extern const packed_kernels packed_avx512, packed_avx2, packed_neon;

static inline const packed_kernels *packed_find_kernels(int bits) {
#if defined(__x86_64__)
  return bits == 512 ? &packed_avx512 : bits == 256 ? &packed_avx2 : 0;
#elif defined(__aarch64__)
  return bits == 128 ? &packed_neon : 0;
#else
  (void)bits;
  return 0;
#endif
}

// Go cannot call a pointer to a C function.
static inline void packed_apply(const packed_kernels *k, float *y, const float *x0, const float *x,
                                const float *panels, packed_shape s, int ending) {
  k->apply(y, x0, x, panels, s, ending);
}

static inline int packed_sum(const packed_kernels *k, float *y, const int32_t *knots,
                             const float *shares, const float *table, int64_t table_rows,
                             packed_shape s) {
  return k->sum(y, knots, shares, table, table_rows, s);
}

#endif
