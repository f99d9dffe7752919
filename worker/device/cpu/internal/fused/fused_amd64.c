// The kernels of package fused, for AVX2. The comments of fused_amd64.go say what they compute.
#include "fused.h"

#include <immintrin.h>

#pragma GCC target("avx2")
#define INLINE static inline __attribute__((always_inline))

enum { BLOCK = 256, NORM_ROWS = 16 };

// prefetch loads the line that lies 2 KiB ahead. The processor's own prefetcher stops at the end of
// each page. The address may be invalid.
INLINE void prefetch(const void *p) { __builtin_prefetch((const void *)((uintptr_t)p + 2048)); }

INLINE __m256i load_words(const void *p) { return _mm256_load_si256((const __m256i *)p); }

INLINE int64_t add_lanes(__m256i x) { return (int64_t)((uint64_t)x[0] + (uint64_t)x[1] + (uint64_t)x[2] + (uint64_t)x[3]); }

// power_of_two returns 2^e for e in -1022..1023.
INLINE double power_of_two(int e) { return ((__m128d)_mm_cvtsi64_si128((int64_t)(e + 1023) << 52))[0]; }

// put_means rounds eight means to floats, which bypass the caches, and adds their squares to lanes.
INLINE void put_means(float *x, __m256d *lanes, __m256d low, __m256d high)
{
	__m128 a = _mm256_cvtpd_ps(low), b = _mm256_cvtpd_ps(high);
	_mm256_stream_ps(x, _mm256_set_m128(b, a));
	low = _mm256_cvtps_pd(a), high = _mm256_cvtps_pd(b);
	lanes[0] += low * low, lanes[1] += high * high;
}

// add_squares adds the 256 lanes of a block of the norm in the order of exact.SquaredNorm.
INLINE double add_squares(__m256d *lanes)
{
	for (int s = BLOCK / 8; s > 0; s /= 2)
		for (int j = 0; j < s; j++) lanes[j] += lanes[j + s];
	return (lanes[0][0] + lanes[0][2]) + (lanes[0][1] + lanes[0][3]);
}

// value_of_fixed returns the doubles nearest to k * 2^-48. Both halves of k become exact doubles,
// and their sum is rounded once.
INLINE __m256d value_of_fixed(__m256i k)
{
	__m256d low = (__m256d)_mm256_blend_epi32(k, (__m256i)_mm256_set1_pd(0x1p4), 0xAA);
	__m256d high = (__m256d)(_mm256_srli_epi64(k, 32) ^ (__m256i)_mm256_set1_pd(0x1p36 + 0x1p15));
	return (high - (0x1p36 + 0x1p15 + 0x1p4)) + low;
}

int64_t fused_from_fixed(float *x, const int64_t *acc, int64_t norm_blocks, double divisor, double *squares)
{
	__m256i total = {0};
	for (int64_t n = 0; n < norm_blocks; n++) {
		__m256d lanes[BLOCK / 4] = {0};
		for (int row = 0; row < NORM_ROWS; row++, acc += BLOCK, x += BLOCK) {
			for (int i = 0; i < BLOCK; i += 8) {
				prefetch(acc + i);
				__m256i low = load_words(acc + i), high = load_words(acc + i + 4);
				total = _mm256_add_epi64(total, _mm256_add_epi64(low, high));
				put_means(x + i, lanes + i / 4, value_of_fixed(low) / divisor, value_of_fixed(high) / divisor);
			}
		}
		squares[n] = add_squares(lanes);
	}
	_mm_sfence();
	return add_lanes(total);
}

int64_t fused_from_blocks(float *x, const int32_t *acc, int64_t norm_blocks, const int8_t *used, int fraction, double divisor, double *squares)
{
	int64_t total = 0;
	for (int64_t n = 0; n < norm_blocks; n++) {
		__m256d lanes[BLOCK / 4] = {0}, sum = {0}; // 4,096 words add up exactly in doubles
		for (int row = 0; row < NORM_ROWS; row++, acc += BLOCK, x += BLOCK) {
			double scale = power_of_two(*used++ - fraction) / divisor;
			for (int i = 0; i < BLOCK; i += 8) {
				prefetch(acc + i);
				const __m128i *words = (const __m128i *)(acc + i);
				__m256d low = _mm256_cvtepi32_pd(words[0]), high = _mm256_cvtepi32_pd(words[1]);
				sum += low + high;
				put_means(x + i, lanes + i / 4, low * scale, high * scale);
			}
		}
		total += (int64_t)(sum[0] + sum[1] + sum[2] + sum[3]);
		squares[n] = add_squares(lanes);
	}
	_mm_sfence();
	return total;
}
