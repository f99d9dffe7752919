// Linear maps and the operators that follow them. A block of rows passes through the product and
// then through the following operators while it is cached.
#include "kernels.h"
#include "norm.h"
#include "reduce.h"
#include "scalar.h"

// BLOCK rows make products fast, because the weight is packed less often, and still fit into the
// third-level cache for the following operators.
enum { BLOCK = 512 };

// weight_operand returns the weight of a linear map as an operand. Parameters are stored without
// gaps between rows, which causes cache conflicts. The weight is therefore copied if there are
// enough rows to pay for the copy.
INLINE cpu_operand weight_operand(cpu_lane *l, cpu_mat w, int64_t rows) { return cpu_read_operand(l, CPU_SLOT_A, w, rows >= 64); }

INLINE cpu_mat row_block(cpu_mat m, int64_t lo, int64_t n)
{
	cpu_mat part = {(uintptr_t)row(m, lo), n, m.cols, m.stride};
	return part;
}

// block_product computes rows lo..lo+n-1 of y = x*w^T.
INLINE int block_product(cpu_lane *l, cpu_mat y, cpu_mat x, cpu_operand w, int64_t lo, int64_t n)
{
	return cpu_gemm(l, 0, 1, n, y.cols, x.cols, 1, cpu_read_operand(l, CPU_SLOT_B, row_block(x, lo, n), 0), w, 0, row(y, lo), y.stride);
}

INLINE int64_t block_rows(int64_t lo, int64_t rows) { return rows - lo < BLOCK ? rows - lo : BLOCK; }

INLINE int cpu_linear_body(cpu_lane *l, cpu_mat y, cpu_mat x, cpu_mat w, uintptr_t bias)
{
	const float *b = (const float *)bias;
	cpu_operand weights = weight_operand(l, w, y.rows);
	int status;
	for (int64_t lo = 0, n; lo < y.rows; lo += n) {
		n = block_rows(lo, y.rows);
		if ((status = block_product(l, y, x, weights, lo, n))) return status;
		for (int64_t r = lo; b && r < lo + n; r++) {
			float *d = row(y, r);
			ELEMENTWISE
			for (int64_t c = 0; c < y.cols; c++) d[c] += b[c];
		}
	}
	return CPU_OK;
}
KERNEL(cpu_linear, (cpu_lane * l, cpu_mat y, cpu_mat x, cpu_mat w, uintptr_t bias), l, y, x, w, bias)

// gelu_row computes d = GELU(d + b) and its derivative, which needs the same exponential.
INLINE void gelu_row(float *d, float *slope, const float *b, int64_t n)
{
	ELEMENTWISE
	for (int64_t c = 0; c < n; c++) {
		float v = d[c] + b[c], gauss = exp_f(-0.5f * v * v), cdf = normal_cdf(v, gauss);
		d[c] = v * cdf;
		slope[c] = cdf + v * (0.398942280f * gauss);
	}
}

INLINE int cpu_linear_gelu_body(cpu_lane *l, cpu_mat y, cpu_mat slope, cpu_mat x, cpu_mat w, uintptr_t bias, cpu_dropout_mask drop)
{
	size_t bytes = (size_t)y.cols * sizeof(float);
	if (cpu_reserve_scratch(l, cpu_padded_size(bytes))) return CPU_NO_MEMORY;
	cpu_operand weights = weight_operand(l, w, y.rows);
	float *unwanted = cpu_take_scratch(l, bytes);
	int status;
	for (int64_t lo = 0, n; lo < y.rows; lo += n) {
		n = block_rows(lo, y.rows);
		if ((status = block_product(l, y, x, weights, lo, n))) return status;
		for (int64_t r = lo; r < lo + n; r++) {
			float *d = row(y, r), *s = slope.addr ? row(slope, r) : unwanted;
			gelu_row(d, s, (const float *)bias, y.cols);
			if (!drop.threshold) continue;
			uint64_t base = dropout_row_key(drop, r, y.cols);
			ELEMENTWISE
			for (int64_t c = 0; c < y.cols; c++) {
				d[c] = apply_dropout(d[c], drop, base, c);
				s[c] = apply_dropout(s[c], drop, base, c);
			}
		}
	}
	return CPU_OK;
}
KERNEL(cpu_linear_gelu, (cpu_lane * l, cpu_mat y, cpu_mat slope, cpu_mat x, cpu_mat w, uintptr_t bias, cpu_dropout_mask drop), l, y, slope, x,
	w, bias, drop)

// residual_row computes d = residual + dropout(d + b).
INLINE void residual_row(float *d, const float *residual, const float *b, int64_t n, cpu_dropout_mask drop, uint64_t base)
{
	if (drop.threshold) {
		ELEMENTWISE
		for (int64_t c = 0; c < n; c++) d[c] = residual[c] + apply_dropout(d[c] + b[c], drop, base, c);
	} else {
		ELEMENTWISE
		for (int64_t c = 0; c < n; c++) d[c] = residual[c] + (d[c] + b[c]);
	}
}

INLINE int cpu_linear_add_body(cpu_lane *l, cpu_mat y, cpu_mat residual, cpu_mat x, cpu_mat w, uintptr_t bias, cpu_dropout_mask drop,
	cpu_norm norm)
{
	cpu_operand weights = weight_operand(l, w, y.rows);
	int status;
	for (int64_t lo = 0, n; lo < y.rows; lo += n) {
		n = block_rows(lo, y.rows);
		if ((status = block_product(l, y, x, weights, lo, n))) return status;
		for (int64_t r = lo; r < lo + n; r++) {
			residual_row(row(y, r), row(residual, r), (const float *)bias, y.cols, drop, dropout_row_key(drop, r, y.cols));
			if (norm.y.addr) norm_row(norm, r, row(y, r), y.cols);
		}
	}
	return CPU_OK;
}
KERNEL(cpu_linear_add, (cpu_lane * l, cpu_mat y, cpu_mat residual, cpu_mat x, cpu_mat w, uintptr_t bias, cpu_dropout_mask drop, cpu_norm norm),
	l, y, residual, x, w, bias, drop, norm)

INLINE int cpu_linear_backward_body(cpu_lane *l, cpu_mat dx, cpu_mat dw, uintptr_t dbias, cpu_mat dy, cpu_mat x, cpu_mat w, cpu_mat slope)
{
	int status;
	cpu_operand from = cpu_read_operand(l, CPU_SLOT_B, dy, 0);
	if (dbias) column_sums((float *)dbias, dy);
	if (dw.addr) {
		cpu_operand by = cpu_read_operand(l, CPU_SLOT_C, x, 0);
		if ((status = cpu_gemm(l, 1, 0, dw.rows, dw.cols, dy.rows, 1, from, by, 1, row(dw, 0), dw.stride))) return status;
	}
	if (!dx.addr) return CPU_OK;
	cpu_operand weights = weight_operand(l, w, dx.rows);
	for (int64_t lo = 0, n; lo < dx.rows; lo += n) {
		n = block_rows(lo, dx.rows);
		if ((status = cpu_gemm(l, 0, 0, n, dx.cols, dy.cols, 1, cpu_operand_at(l, from, lo, 0), weights, 0, row(dx, lo), dx.stride))) return status;
		for (int64_t r = lo; slope.addr && r < lo + n; r++) {
			float *d = row(dx, r), *s = row(slope, r);
			ELEMENTWISE
			for (int64_t c = 0; c < dx.cols; c++) d[c] *= s[c];
		}
	}
	return CPU_OK;
}
KERNEL(cpu_linear_backward, (cpu_lane * l, cpu_mat dx, cpu_mat dw, uintptr_t dbias, cpu_mat dy, cpu_mat x, cpu_mat w, cpu_mat slope), l, dx,
	dw, dbias, dy, x, w, slope)
