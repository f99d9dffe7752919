//go:build amd64

#include <stdint.h>

int64_t fused_from_fixed(float *x, const int64_t *acc, int64_t norm_blocks, double divisor, double *squares);
int64_t fused_from_blocks(float *x, const int32_t *acc, int64_t norm_blocks, const int8_t *used, int fraction, double divisor, double *squares);
