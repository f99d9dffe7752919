// The functions of likeness.go with AVX2. The caller checks the processor and all indices.
#ifndef LIKENESS_FAST_H
#define LIKENESS_FAST_H

#include <stdint.h>

void likeness_normalise(float *vectors, int64_t rows, int64_t dim);

void likeness_count(float *out, int64_t stride, const float *unit, const int32_t *interest,
                    int64_t dim, const int32_t *candidates, int64_t count, const int32_t *past,
                    const float *weights, int64_t actions, const float *centres,
                    const float *widths);

#endif
