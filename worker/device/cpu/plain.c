//go:build lean

// Matrix products without a library. Every element's sum runs over blocks of DEPTH in the order of
// k, so the bits do not depend on the instruction set. oneDNN is faster. This code is for machines
// without oneDNN, on which a GPU does the work.
#include "kernels.h"

// The sums of a tile of ROWS x COLS use 12 of AVX2's 16 registers.
enum { ROWS = 6, WIDE = 8, COLS = 2 * WIDE, TALL = 16 * ROWS, DEPTH = 256 };

typedef float vec __attribute__((vector_size(WIDE * sizeof(float)), aligned(sizeof(float)), may_alias));

// pack_panels writes panels of `wide` lines: to[p*wide + i] is element p of line i, and 0 for
// missing lines.
INLINE void pack_panels(float *to, int wide, const float *from, int64_t lines, int64_t depth, int64_t line, int64_t next)
{
	for (int64_t first = 0; first < lines; first += wide, to += wide * depth)
		for (int i = 0; i < wide; i++)
			for (int64_t p = 0; p < depth; p++) to[p * wide + i] = first + i < lines ? from[(first + i) * line + p * next] : 0;
}

// multiply_tile computes c = alpha*a*b + beta*c for a tile of ROWS x COLS elements, of which rows x
// cols exist.
INLINE void multiply_tile(const float *a, const float *b, int64_t depth, float alpha, float beta, float *c, int64_t ldc, int64_t rows, int64_t cols)
{
	vec sum[ROWS][2] = {0};
	for (int64_t p = 0; p < depth; p++) {
		const vec *x = (const vec *)(b + p * COLS);
#pragma GCC unroll 6
		for (int i = 0; i < ROWS; i++) {
			sum[i][0] += a[p * ROWS + i] * x[0];
			sum[i][1] += a[p * ROWS + i] * x[1];
		}
	}
	for (int64_t i = 0; i < rows && i < ROWS; i++)
		for (int64_t j = 0; j < cols && j < COLS; j++) {
			float y = alpha * sum[i][j / WIDE][j % WIDE];
			c[i * ldc + j] = beta == 0 ? y : y + beta * c[i * ldc + j];
		}
}

INLINE int cpu_sgemm_body(cpu_lane *l, int ta, int tb, int64_t m, int64_t n, int64_t k, float alpha, const float *a, int64_t lda, const float *b,
	int64_t ldb, float beta, float *c, int64_t ldc)
{
	(void)l;
	float left[TALL * DEPTH], right[COLS * DEPTH];
	int64_t aline = ta ? 1 : lda, anext = ta ? lda : 1, bline = tb ? ldb : 1, bnext = tb ? 1 : ldb;
	for (int64_t p = 0; p < k; p += DEPTH) {
		int64_t depth = k - p < DEPTH ? k - p : DEPTH;
		for (int64_t i = 0; i < m; i += TALL) {
			int64_t tall = m - i < TALL ? m - i : TALL;
			pack_panels(left, ROWS, a + i * aline + p * anext, tall, depth, aline, anext);
			for (int64_t j = 0; j < n; j += COLS) {
				pack_panels(right, COLS, b + j * bline + p * bnext, n - j < COLS ? n - j : COLS, depth, bline, bnext);
				for (int64_t r = 0; r < tall; r += ROWS)
					multiply_tile(left + r * depth, right, depth, alpha, p ? 1 : beta, c + (i + r) * ldc + j, ldc, tall - r, n - j);
			}
		}
	}
	return CPU_OK;
}
KERNEL(cpu_sgemm, (cpu_lane * l, int ta, int tb, int64_t m, int64_t n, int64_t k, float alpha, const float *a, int64_t lda, const float *b, int64_t ldb,
	float beta, float *c, int64_t ldc), l, ta, tb, m, n, k, alpha, a, lda, b, ldb, beta, c, ldc)

int cpu_product(cpu_lane *l, const cpu_shape *w, void *a, void *b, float *c)
{
	// no lane requests this, because cpu_has_bfloat16 returns 0
	if (w->half) return CPU_GEMM_FAILED;
	return cpu_sgemm(l, w->ta, w->tb, w->m, w->n, w->k, 1, a, w->lda, b, w->ldb, w->add, c, w->ldc);
}

void cpu_close_primitives(struct cpu_primitives *p) { (void)p; }

int cpu_has_bfloat16(void) { return 0; }
int cpu_has_amx(void) { return 0; }
