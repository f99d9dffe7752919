//go:build amd64

#include <stdbool.h>
#include <stdint.h>

typedef struct {
	int64_t blocks, total;
} fused_result;

fused_result fused_to_fixed(int64_t *acc, const float *x, int64_t blocks, float limit, bool first);
fused_result fused_to_blocks(int32_t *acc, const float *x, int64_t blocks, const int8_t *used, int8_t *seen, int fraction, bool first);
int64_t fused_from_fixed(float *x, const int64_t *acc, int64_t norm_blocks, double divisor, double *squares);
int64_t fused_from_blocks(float *x, const int32_t *acc, int64_t norm_blocks, const int8_t *used, int fraction, double divisor, double *squares);
