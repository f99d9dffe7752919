// The caller checks the processor, and that n is a multiple of 4.
#ifndef ELEMENTWISE_H
#define ELEMENTWISE_H

#include <stdint.h>

void elementwise_activate(double *x, double *slopes, int64_t n);
void elementwise_log1p(float *to, const double *x, int64_t n, const double *table);
void elementwise_asinh(float *to, const float *x, int64_t n, double factor, double divisor,
                       const double *table);

#endif
