// The functions of likeness.go with AVX2 or AVX-512. The caller checks the processor and all
// indices.
#ifndef LIKENESS_FAST_H
#define LIKENESS_FAST_H

#include <stdint.h>

void likeness_normalise(float *vectors, int64_t rows, int64_t dim);

// scratch has room for the vectors of LIKENESS_MOST_LANES candidates.
enum { LIKENESS_MOST_LANES = 16 };
#define LIKENESS_COUNT_PARAMETERS                                                                  \
  float *out, int64_t stride, const float *unit, const int32_t *interest, int64_t dim,             \
      const int32_t *candidates, int64_t count, const int32_t *past, const float *weights,         \
      int64_t actions, const float *centres, const float *widths, float *scratch

void likeness_count_avx2(LIKENESS_COUNT_PARAMETERS);
void likeness_count_avx512(LIKENESS_COUNT_PARAMETERS);

static inline void likeness_count(int is_wide, LIKENESS_COUNT_PARAMETERS) {
  (is_wide ? likeness_count_avx512 : likeness_count_avx2)(out, stride, unit, interest, dim,
                                                          candidates, count, past, weights, actions,
                                                          centres, widths, scratch);
}

#endif
