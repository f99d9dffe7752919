//go:build cuda

package cuda

// fault replaces an expression in a file of kernels. right occurs once, with any white space. If it
// has «marks», they enclose the expression.
type fault struct {
	name         string
	scenario     string // of devicetest, which must fail
	file         string
	right, wrong string
}

// sizeFaults change results only at large sizes, and access no memory out of bounds.
var sizeFaults = []fault{
	{"first column of a head's tile", "AttentionPublished", "attention.cu", "blockIdx.y % parts * TILE", "0"},
	{"head of a block", "AttentionPublished", "attention.cu", "blockIdx.y / parts", "blockIdx.y % heads"},
	{"last step of a head's mean", "AttentionPublished", "attention.cu", "g[c] * o[c]", "g[c % 128] * o[c]"},
	{"warp of a transposed fragment", "BFloat16Published", "tile.cuh", "column + 8 * i + lane / 16 * 8", "8 * i + lane / 16 * 8"},
	{"second pair of transposed fragments", "BFloat16Published", "tile.cuh", "column + 8 * i + lane / 16 * 8", "column + lane / 16 * 8"},
	{"second tile of rounded rows", "BFloat16Published", "tile.cuh", "b + r * ldb + k", "b + r * ldb + k % TILE"},
	{"late negatives", "DenseAllActionLong", "loss.cu", "bias + n", "bias + n % 2048"},
	{"late positives", "DenseAllActionLong", "loss.cu", "pos_bias[j]", "pos_bias[j % 1024]"},
	{"late columns of an embedding", "DenseAllActionPublished", "loss.cu", "du[r * dim + c]", "du[r * dim + c % 128]"},
	{"late columns of a layer norm", "LayerNorm", "norm.cu", "beta[c]", "beta[c % 512]"},
	{"late columns of an L2 norm", "L2Norm", "norm.cu", "x[r * ldx + c] / s", "x[r * ldx + c % 128] / s"},
	{"second block of a residual", "LinearAdd", "linear.cu", "residual[r * ldr + c]", "residual[r * ldr + c % 256]"},
	{"ninth part of a column sum", "LinearTall", "linear.cu", "parts[p * cols + c]", "parts[p % 8 * cols + c]"},
	{"late steps of an update", "AdamW", "update.cu", "__fmul_rn(beta1, m[i])", "__fmul_rn(beta1, m[i % (1 << 20)])"},
}

// softmaxFaults change results only where scores are far from 0 or from one another.
var softmaxFaults = []fault{
	{"attention without its maximum", "NarrowAttentionRange", "flash.cu", "fmaxf(peak[row], quad_max(largest[row]) * (scale * LOG2_E))", "0.0f"},
	{"plain attention without its maximum", "AttentionRange", "softmax.cuh", "other > largest ? other : largest", "0.0f"},
	{"loss without a thread's maximum", "DenseAllActionRange", "loss.cu", "fmaxf(fmaxf(fmaxf(x[0], x[1]), fmaxf(x[2], x[3])), peak)", "0.0f"},
	{"loss without the row's maximum", "DenseAllActionRange", "loss.cu", "reduce.largest(peak)", "0.0f"},
	{"sums keep an old maximum", "NarrowAttention", "flash.cu", "sum *= «rescale[row]»", "1.0f"},
	{"divisor keeps an old maximum", "NarrowAttention", "flash.cu", "total[row] *= «rescale[row]»", "1.0f"},
	{"loss keeps an old maximum", "DenseAllActionLong", "loss.cu", "exponential<T>(peak - raised)", "1.0f"},
	{"dq is 2 % too large", "NarrowAttention", "flash.cu", "«scale»; }); store_rows<D>(dq", "1.02f * scale"},
	{"dk is 2 % too large", "NarrowAttention", "flash.cu", "«scale»; }); store_rows<D>(dk", "1.02f * scale"},
}

const nothing = "(void)0"

// orderFaults remove each barrier and wait of orderedFiles, or weaken it.
var orderFaults = []fault{
	{"no wait for a step", "NarrowAttention", "flash.cuh", "await_copies<1>()", nothing},
	{"wait for the step before", "NarrowAttention", "flash.cuh", "await_copies<1>()", "await_copies<2>()"},
	{"no group of copies", "NarrowAttention", "flash.cuh", "commit_copies()", nothing},
	{"no empty group behind the end", "NarrowAttention", "flash.cuh", "commit_copies()", "token < end ? (commit_copies)() : (void)0"},
	{"no barrier before a step", "NarrowAttention", "flash.cuh", "«__syncthreads()»; // all copies", nothing},
	{"no barrier behind the last step", "NarrowAttention", "flash.cuh", "} «__syncthreads()»; }", nothing},
	{"no barrier before a warp's results", "NarrowAttention", "flash.cuh", "__syncwarp()", nothing},
	{"dk and dv in one stage", "NarrowAttention", "flash.cu", "stream.stages[«1»]", "0"},
	{"no barrier in a reduction", "NarrowNorm", "vector.cuh", "__syncthreads()", nothing},
	{"reductions in one half", "NarrowNorm", "vector.cuh", "1 - half", "0"},
	{"no barrier between parts", "NarrowBias", "narrow.cu", "__syncthreads()", nothing},
	{"no barrier between the warps' sums", "BFloat16Published", "small.cu", "__syncthreads()", nothing},
	{"no barrier before matches are listed", "ScatterAdd", "gather.cu", "«__syncthreads()»; // all counts are written", nothing},
	{"no barrier before the list is read", "ScatterAdd", "gather.cu", "«__syncthreads()»; // the list is written", nothing},
	{"no barrier before ballots are read", "ScatterAdd", "scatter.cu", "«__syncthreads()»; // all ballots are written", nothing},
	{"no barrier before the next ballots", "ScatterAdd", "scatter.cu", "«__syncthreads()»; // all ballots are read", nothing},
}

var orderedFiles = []string{"flash.cu", "flash.cuh", "gather.cu", "loss.cu", "narrow.cu", "residual.cu", "scatter.cu", "small.cu", "vector.cuh"}

// maskFaults remove each mask and bound of those files that protects a result or memory, or move
// it.
var maskFaults = []fault{
	{"forward sees all keys", "NarrowAttention", "flash.cu", "mask_keys(p, s, key)", nothing},
	{"dq sees all keys", "NarrowAttention", "flash.cu", "mask_keys(scores, s, key)", nothing},
	{"dq sees keys behind the segment", "NarrowAttentionRange", "flash.cu", "mask_keys(scores, s, key)", "s.mutual ? (void)0 : (mask_keys)(scores, s, key)"},
	{"keys see all queries", "NarrowAttention", "flash.cu", "mask_queries(p, s, query)", nothing},
	{"a key misses its own query", "NarrowAttention", "flash.cu", "«column» < s.token(row) - query", "column - 1"},
	{"mutual keys are causal", "NarrowAttention", "flash.cu", "«s.mutual» || query", "false"},
	{"mutual keys skip early queries", "NarrowAttention", "flash.cu", "«s.mutual» ? 0 : s.block", "false"},
	{"mask of the warp's last query", "NarrowAttention", "flash.cu", "STEP <= s.keys(«s.warp»)", "s.warp + 15"},
	{"keys of the block's first query", "NarrowAttention", "flash.cu", "s.block + BLOCK_TOKENS - 1", "s.block"},
	{"a warp skips its last key", "NarrowAttention", "flash.cu", "s.keys(s.warp + WARP_TOKENS - 1)", "s.keys(s.warp + 15) - 1"},
	{"a warp skips its first queries", "NarrowAttention", "flash.cu", "query + STEP - 1", "query"},
	{"a late query sees the next key", "NarrowAttention", "flash.cuh", "query + 1", "query + (query < 128 ? 1 : 2)"},
	{"tokens behind the segment count", "NarrowAttention", "flash.cuh", "first + r < s.length", "true"},
	{"stats behind the segment count", "NarrowAttentionRange", "flash.cu", "query + i < s.length", "true"},
	{"all threads copy stats", "NarrowAttention", "flash.cu", "i < STEP", "true"},
	{"tokens are read behind the segment", "NarrowAttention", "flash.cuh", "min(token, length - 1)", "token"},
	{"own columns behind the head count", "NarrowAttention", "flash.cuh", "g * GROUP < s.d", "true"},
	{"columns are read behind the head", "NarrowAttention", "flash.cuh", "min(c, s.d - GROUP)", "c"},
	{"copies go on behind the end", "NarrowAttention", "flash.cuh", "if («token < end») start", "true"},
	{"lse is stored behind the segment", "NarrowAttention", "flash.cuh", "token(row) < length", "true"},
	{"rows are stored behind the segment", "NarrowAttention", "flash.cuh", "s.warp + r < s.length", "true"},
	{"columns are stored behind the head", "NarrowAttention", "flash.cuh", "&& «c < s.d»", "true"},

	{"dropout keeps all", "NarrowGELU", "vector.cuh", "is_kept(counter, threshold)", "true"},
	{"dropout of the element before", "NarrowGELU", "vector.cuh", "static_cast<uint64_t>(«first»)", "first - 1"},
	{"rounding behind the rows", "NarrowRound", "narrow.cu", "r >= rows", "false"},
	{"rounding of unaligned groups", "NarrowRound", "narrow.cu", "is_aligned(x)", "true"},
	{"widening behind the end", "NarrowRound", "narrow.cu", "«at >= n») return; float v", "false"},
	{"GELU behind the end", "NarrowGELU", "narrow.cu", "«at >= n») return; float x", "false"},
	{"column sums behind the columns", "NarrowBias", "narrow.cu", "c >= cols", "false"},
	{"column sums behind the rows", "NarrowBias", "narrow.cu", "min(first + part_rows, rows)", "first + part_rows"},
	{"parts behind the columns", "NarrowBias", "narrow.cu", "column < cols", "true"},
	{"all warps add the parts", "NarrowBias", "narrow.cu", "threadIdx.x >= WARP_SIZE", "false"},
	{"norm behind the rows", "NarrowNorm", "residual.cu", "min(first + part_rows, rows)", "first + part_rows"},
	{"norm behind the columns", "NarrowNorm", "residual.cu", "column < cols", "column <= cols"},
	{"idle threads add to the variance", "NarrowNorm", "residual.cu", "«s.inside» ? squares", "true"},
	{"idle threads store gradients", "NarrowNorm", "residual.cu", "«!s.inside») continue", "false"},
	{"idle threads store parts", "NarrowNorm", "residual.cu", "«!s.inside») return", "false"},

	{"own items are negatives", "DenseAllAction", "loss.cu", "mask[n >> 5] >> (n & 31)", "0"},
	{"mask of the first segment", "DenseAllAction", "loss.cu", "band.segment * words", "0"},
	{"padding is a negative", "DenseAllAction", "loss.cu", "0xFu << min(pool - n, 4)", "0"},
	{"padding has an item", "DenseAllAction", "loss.cu", "from < 0", "false"},
	{"earlier positives count", "DenseAllAction", "loss.cu", "j < 0", "false"},
	{"the next positive counts", "DenseAllAction", "loss.cu", "j >= band.count", "j > band.count"},
	{"a masked pool divides by 0", "DenseAllActionMasked", "loss.cu", "sum == 0", "false"},
	{"a repeated positive is lost", "DenseAllAction", "loss.cu", "next[j]", "-1"},
	{"a chunk keeps earlier gradients", "DenseAllActionChunks", "loss.cu", "dv[j * ldv + c] = 0", "0.0f"},

	{"terms behind a small sum count", "BFloat16Published", "small.cu", "&& «k < inner»", "true"},
	{"small results behind the columns", "BFloat16Published", "small.cu", "q >= cols", "false"},
	{"each block adds to the bias", "BFloat16Published", "small.cu", "column == 0", "true"},
	{"elements behind the rows", "Add", "elements.cuh", "if («first + i * step < rows») write", "true"},

	{"indices behind the batch count", "ScatterAdd", "scatter.cu", "first + threadIdx.x < rows", "true"},
	{"a block owns only its first row", "ScatterAdd", "scatter.cu", "static_cast<uint32_t>(row) % gridDim.x", "static_cast<uint32_t>(row)"},
}

// startFaults are faults by name that BFloat16Fault must find, with the operator that it names.
var startFaults = map[string]string{
	"forward sees all keys":    "Narrow.Attention",
	"sums keep an old maximum": "Narrow.Attention",
	"keys see all queries":     "Narrow.AttentionBackward",
	"dropout keeps all":        "Narrow.LinearGELU",
	"idle threads store parts": "Narrow.LayerNormBackward",
}
