// Package device defines the interface between models and hardware: buffers, and the operators that
// a user-sequence model needs, forward and backward. Package model uses only this interface.
// worker/device/cpu is the reference implementation, worker/device/cuda computes on GPUs, and
// worker/device/devicetest is the conformance suite.
//
// # Contract
//
// A Device owns memory. A Lane runs operators on this memory one after another. A device computes
// as many shards concurrently as it has lanes. Only one goroutine at a time may use a lane.
// Operators return no error, because they may run asynchronously. A lane keeps its first error, and
// Sync returns it. This includes every misuse that shapes reveal: a panic would end a process whose
// state other workers may need.
//
// # Determinism
//
// The result of an operator depends only on its arguments: their bits, shapes and strides. It does
// not depend on the number of lanes or threads, on addresses or on time. Kernels use no atomic
// additions of floats. Operators add to gradients of parameters, so a shard's gradient starts from
// zeroed memory. They overwrite gradients of activations unless the comment of an operator says
// otherwise.
//
// Matrices are row-major. T is the number of tokens of a packed shard, and S is the number of its
// segments (users).
package device

import (
	"sync/atomic"
	"unsafe"
)

// Number lists the element types of buffers.
type Number interface {
	float32 | float64 | int8 | int16 | int32 | int64 | uint32 | uint64
}

// Buf refers to N elements of device memory. The zero Buf is empty.
type Buf[T Number] struct {
	Addr uintptr // device address of element 0, aligned to the element
	N    int     // elements
}

// Slice returns elements lo..hi-1, which share the memory of b. It panics if they are out of range,
// as a slice expression does.
func (b Buf[T]) Slice(lo, hi int) Buf[T] {
	if lo < 0 || hi < lo || hi > b.N {
		panic("device: slice out of range")
	}
	var z T
	return Buf[T]{b.Addr + uintptr(lo)*unsafe.Sizeof(z), hi - lo}
}

// Bytes returns the size in bytes.
func (b Buf[T]) Bytes() int { var z T; return b.N * int(unsafe.Sizeof(z)) }

// The buffer types that operators use.
type (
	F32 = Buf[float32]
	F64 = Buf[float64]
	I8  = Buf[int8]
	I16 = Buf[int16]
	I32 = Buf[int32]
	I64 = Buf[int64]
	U32 = Buf[uint32]
	U64 = Buf[uint64]
)

// Mat is a row-major matrix view: element (r, c) is Data[r*Stride + c].
type Mat struct {
	Data               F32
	Rows, Cols, Stride int
}

// Matrix returns the first rows*cols elements of a buffer as a dense matrix.
func Matrix(b F32, rows, cols int) Mat { return Mat{b.Slice(0, rows*cols), rows, cols, cols} }

// Columns returns columns lo..hi-1 of m, sharing its memory.
func (m Mat) Columns(lo, hi int) Mat {
	return Mat{m.Data.Slice(lo, m.Data.N), m.Rows, hi - lo, m.Stride}
}

// RowRange returns rows lo..hi-1 of m, sharing its memory.
func (m Mat) RowRange(lo, hi int) Mat {
	if lo == hi {
		return Mat{Cols: m.Cols, Stride: m.Stride}
	}
	return Mat{m.Data.Slice(lo*m.Stride, min(hi*m.Stride, m.Data.N)), hi - lo, m.Cols, m.Stride}
}

// IsZero reports whether m is the zero Mat, which means "not wanted" to operators.
func (m Mat) IsZero() bool { return m.Data.Addr == 0 }

// Device is one accelerator, or the host's processor.
type Device interface {
	// Name returns the name that the command line uses: "cpu", "cuda:0".
	Name() string
	// Class returns the numerics class. It names everything except the job that decides the bits of
	// a gradient: architecture, instruction set and library versions. Two devices of one class
	// compute the same bits.
	Class() string
	// Lanes returns the number of shards that the device computes concurrently.
	Lanes() int
	// NewLane opens a lane. If heartbeat is not nil, the lane increments it as operators make
	// progress, so that other processes can detect a hang.
	NewLane(heartbeat *atomic.Uint64) (Lane, error)
	// Malloc returns zeroed memory, aligned to 64 bytes. If there is not enough memory, the error
	// is an *OutOfMemory.
	Malloc(bytes int) (uintptr, error)
	// Free releases memory that Malloc returned.
	Free(addr uintptr)
	// Close releases the device. The caller must close all lanes first.
	Close() error
}

// Precision is the precision of the operands of matrix products, in MatMul, linear maps, attention
// and the loss.
type Precision int

// Products accumulate in float32 in either precision, and everything else is float32. Narrow has
// operators that also keep activations in bfloat16.
const (
	Float32  Precision = iota
	BFloat16           // operands are first rounded to bfloat16, to nearest even
)

// Segments describes the users of a packed shard. Segment s has tokens Host[s] .. Host[s+1]-1. The
// S+1 offsets are on the host, for launch shapes, and on the device.
type Segments struct {
	Host []int32
	Dev  I32
	// Mutual: in Attention, a token sees all tokens of its segment. Otherwise a token sees itself
	// and those before it.
	Mutual bool
	// OnlyLast: the caller of Attention reads only the last token of each segment, so a device may
	// leave anything in the other rows of out and lse. In AttentionBackward, the other rows of dout
	// must be zero.
	OnlyLast bool
}

// Count returns the number of segments S. An empty shard may have no offsets.
func (s Segments) Count() int { return max(len(s.Host)-1, 0) }

// Lane runs operators in order. The package comment describes errors and accumulation.
type Lane interface {
	// Sync waits for all operators and returns the first error since the lane was opened.
	Sync() error
	// Close releases the lane and its scratch memory.
	Close() error

	// SetPrecision sets the precision of later products. The default is Float32.
	SetPrecision(p Precision)

	// Upload copies host memory to the device. The caller may reuse src immediately. Download waits
	// for the lane and copies device memory to the host.
	Upload(dst uintptr, src unsafe.Pointer, bytes int)
	Download(dst unsafe.Pointer, src uintptr, bytes int)
	Zero(dst uintptr, bytes int)

	Dense
	Sequence
	Loss
	Update
}

// Dense has the operators on dense matrices.
type Dense interface {
	// MatMul: dst = alpha*op(a)*op(b) + beta*dst, where op transposes if told to.
	MatMul(dst Mat, alpha float32, a Mat, transA bool, b Mat, transB bool, beta float32)
	// Linear: y[R,O] = x[R,I] * w[O,I]^T + bias[O]. An empty bias adds nothing.
	Linear(y, x, w Mat, bias F32)
	// LinearGELU: with t = x*w^T + bias, y = dropout(GELU(t)), where GELU(t) = t/2 * (1 +
	// erf(t/sqrt 2)). slope receives the derivative of y by t, unless slope is zero.
	LinearGELU(y, slope, x, w Mat, bias F32, drop Dropout)
	// LinearAdd: y = residual + dropout(x*w^T + bias), followed by LayerNorm(y, norm) unless norm
	// is zero. y must not overlap an operand.
	LinearAdd(y, residual, x, w Mat, bias F32, drop Dropout, norm Norm)
	// LinearBackward: dx[R,I] = dy[R,O]*w, multiplied elementwise by slope[R,I] unless slope is
	// zero, which continues the backward through the activation that produced x. dw[O,I] += dy^T*x.
	// dbias[O] += column sums of dy. A zero dx, zero dw or empty dbias is skipped.
	LinearBackward(dx, dw Mat, dbias F32, dy, x, w, slope Mat)
	// Add: dst = a + b; dst may be a or b.
	Add(dst, a, b Mat)
	// Multiply: dst = a*b + c, element by element; dst may be any of them. A zero c adds nothing.
	// The product is rounded before the addition.
	Multiply(dst, a, b, c Mat)
	// LayerNorm normalises the rows of x.
	LayerNorm(x Mat, norm Norm)
	// LayerNormBackward: dx += gradient through the normalisation (x feeds a residual too), dgamma
	// +=, dbeta +=.
	LayerNormBackward(dx Mat, dgamma, dbeta F32, dy, x Mat, gamma, mean, rstd F32)
	// L2Norm: y = x/norm, norm[r] = max(||x_r||, 1e-12). L2NormBackward: dx = (dy - <dy,y>y)/norm,
	// and 0 for a row of zeros, which has no direction; dx may be dy.
	L2Norm(y Mat, norm F32, x Mat)
	L2NormBackward(dx, dy, y Mat, norm F32)
	// Dropout: y = dropout(x). y may be x. Dropout is its own backward.
	Dropout(y, x Mat, drop Dropout)
}

// Dropout describes a dropout mask. Element i of a matrix (row-major, ignoring the stride) is kept
// if number i of the random stream Key (internal/counter.At) >> 40 is at least Rate*2^24. Kept
// elements are divided by 1-Rate, all others become 0. Rate is in [0, 1), and 0 disables dropout.
type Dropout struct {
	Key  uint64
	Rate float32
}

// Norm describes a layer normalisation of R x C rows x: Y = (x-Mean)*RStd*Gamma + Beta, with
// epsilon 1e-5 inside the root. Gamma and Beta have C elements. Mean and RStd receive R elements
// for the backward. The zero Norm disables the normalisation.
type Norm struct {
	Y                       Mat
	Gamma, Beta, Mean, RStd F32
}

// Sequence has the operators on packed sequences.
type Sequence interface {
	// Gather: dst[i,:] = src[index[i],:].
	Gather(dst, src Mat, index I32)
	// GatherAdd: dst[i,:] += src[index[i],:].
	GatherAdd(dst, src Mat, index I32)
	// ScatterAdd is the backward of Gather and GatherAdd: dst[index[i],:] += src[i,:]. Rows with
	// equal index are added in an order that depends only on the shapes.
	ScatterAdd(dst, src Mat, index I32)
	// MaxRows: dst[s,c] = the largest element of column c of src in segment s, and best[s*C+c] =
	// the first row that has it, for dst of S x C. Every segment has at least one row.
	MaxRows(dst Mat, best I32, src Mat, seg Segments)
	// MaxRowsBackward: dsrc[best[s*C+c],c] += dy[s,c].
	MaxRowsBackward(dsrc, dy Mat, best I32)
	// EncodeTime writes the 2P+1 lanes of recommender/model/DESIGN.md section 1 for T times in
	// milliseconds: for period p (seconds, float64) lanes 2i = cos(2 pi t/p_i + phase[2i]), 2i+1 =
	// sin(2 pi t/p_i + phase[2i+1]), and last logScale*log(1+t), t in seconds. The phase of t
	// within p is reduced in float64: as float32, seconds since 1970 are wrong by up to a minute.
	// phases has 2P elements, dst is T x (2P+1).
	EncodeTime(dst Mat, times I64, periods F64, phases F32, logScale float32)
	// EncodeTimeBackward: dphases += gradient.
	EncodeTimeBackward(dphases F32, dy Mat, times I64, periods F64, phases F32)
	// Attention computes multi-head self-attention within each segment, which is causal unless
	// seg.Mutual is set. qkv is T x 3H (q, k, v side by side; head h is columns h*d..h*d+d-1 of
	// each, d = H/heads), out is T x H, and scores are scaled by 1/sqrt(d). lse (T*heads) receives
	// the log-sum-exp of each row's scores, which AttentionBackward needs.
	Attention(out, qkv Mat, lse F32, seg Segments, heads int)
	// AttentionBackward overwrites dqkv.
	AttentionBackward(dqkv, dout, out, qkv Mat, lse F32, seg Segments, heads int)
}

// AllAction describes the dense all-action loss of one shard (recommender/model/DESIGN.md).
// The form is general enough for sampled objectives. Token m has the positives Lo[m] <= j < Hi[m]
// of the list Positive, each with weight Weight[m]. All tokens of a segment share one masked pool
// of negatives.
type AllAction struct {
	Users    Mat // T x D, unit rows u_m
	Items    Mat // I x D, unit rows v_i; the first Pool of them are the pool of negatives
	Pool     int // 1 <= Pool <= I
	PoolBias F32 // Pool elements: log multiplicity - log Q, added to every score of the pool
	// S x ceil(Pool/32) words: bit n of row s set = pool item n is masked for segment s
	Mask U32
	Seg  Segments // users
	// T each, on the host: band of token m, positions in Positive; empty (Lo == Hi) = no target.
	// Non-decreasing within a segment.
	Lo, Hi   []int32
	Weight   F32     // T: weight omega_m of each pair of token m
	Positive I32     // P: rows of Items, concatenated over segments in order of time
	PosBias  F32     // P: -log Q of each positive, or 0
	InvTau   float32 // beta = 1/temperature
	// HostPositive is Positive on the host. If it is nil, a GPU waits for the lane to read
	// Positive.
	HostPositive []int32
	// DLogTau is empty, or one element to which DenseAllAction adds its new out[1]. If IsClamped,
	// the temperature is at its minimum, and a positive number, which would lower it, is not added.
	DLogTau   F32
	IsClamped bool
}

// UnknownLabel is the label of a logit that has no loss.
const UnknownLabel = -1

// Loss has the operators for the training losses.
type Loss interface {
	// DenseAllAction adds the weighted sum of pair losses to out[0], and the sum of -<u, dL/du>,
	// which is dL/dlog tau without clamping, to out[1]. It overwrites dUsers (T x D) and dItems (I
	// x D). A zero dItems is skipped, for items that are not trained. Memory is O(T + I), not O(T *
	// I). If the whole pool of a segment is masked, its loss and gradients are 0, because only the
	// positive remains in the partition function.
	DenseAllAction(out F64, dUsers, dItems Mat, a *AllAction)
	// CrossEntropy writes the sum of the binary cross-entropies of logits to out[0], and their
	// derivatives to d. A label is 0, 1 or UnknownLabel.
	CrossEntropy(out F64, d, logits, labels F32)
}

// AdamW has the scalars of one update, which the host computes in float64 and rounds once.
type AdamW struct {
	LR, Beta1, Beta2, Eps, Decay float32
	// Correction1 and Correction2 are 1 - beta^t, from running products in the state.
	Correction1, Correction2 float32
	// Scale multiplies the gradient before anything else (clipping).
	Scale float32
}

// Blend has the weights of a sum of a moment and a gradient.
type Blend struct{ Moment, Gradient float32 }

// Momentum has the scalars of one update with a single moment, such as SGD's or Lion's.
type Momentum struct {
	LR float32
	// Scale multiplies the gradient before anything else (clipping).
	Scale float32
	// L2 is the weight decay that is added to the gradient, and Decay the decoupled one.
	L2, Decay float32
	// Direction gives the direction of the update, and Next the new moment.
	Direction, Next Blend
	Sign            bool // the update uses only the sign of the direction
}

// Hashes tells an update where to add the hashes (exact.WordHash) of the words that it writes,
// modulo 2^64. The words of p have the indices from First on. The words of m and v follow Size and
// 2*Size words later.
type Hashes struct {
	First, Size uint64
	Sums        U64 // 2: of p, of m and v
}

// Update has the operators between the last backward and the next step. They use only correctly
// rounded IEEE operations in a fixed order. So all devices compute the same bits from the same
// input, and the replicas of a gang with different devices stay equal.
type Update interface {
	// ToFixed adds round-to-nearest-even(x * 2^exact.FractionBits) to acc. Both have N elements.
	// Values that are NaN, or whose magnitude is at least limit (exact.Limit), are not added.
	// bad[0] counts the NaN, bad[1] the values that are too large, and bad[2] is increased by the
	// sum of the added integers modulo 2^64.
	ToFixed(acc I64, x F32, limit float32, bad I64)
	// FromFixed: x = float32(float64(acc) / 2^exact.FractionBits / divisor).
	FromFixed(x F32, acc I64, divisor float64)
	// RaiseExponents applies exact.RaiseExponents to the exponents of x's blocks. There is one
	// exponent for each exact.BlockElements elements.
	RaiseExponents(exponents I8, x F32)
	// ToBlocks16 and ToBlocks32 implement exact.ToBlocks. They add round-to-nearest-even(x *
	// 2^(fraction-exponent)) to acc. Both have N elements. Values that are NaN, or whose result
	// would have a magnitude of 2^fraction or more, are not added. bad[0] counts the NaN, bad[1]
	// the values that are too large, and bad[2] is increased by the sum of the added integers, of
	// which only the lower 32 bits count. fraction is within 0..15 or 0..31 bits.
	ToBlocks16(acc I16, x F32, exponents I8, fraction int, bad I64)
	ToBlocks32(acc I32, x F32, exponents I8, fraction int, bad I64)
	// FromBlocks16 and FromBlocks32: x = float32(float64(acc) * (2^(exponent-fraction) / divisor)).
	FromBlocks16(x F32, acc I16, exponents I8, fraction int, divisor float64)
	FromBlocks32(x F32, acc I32, exponents I8, fraction int, divisor float64)
	// SumWords increases sum[0] by the sum modulo 2^64 of n signed integers (exact.SumInt64). An
	// integer has 2, 4 or 8 bytes.
	SumWords(sum I64, words uintptr, n, bytes int)
	// SquaredNorm waits for the lane and returns the sum of squares. exact.SquaredNorm defines the
	// order of addition: in each block of 4,096 elements, lane l of 256 adds the squares of
	// elements l, l+256, ... in float64. Lanes, and then blocks, are added pairwise in a fixed
	// tree.
	SquaredNorm(x F32) float64
	// AdamW updates p, m and v in place from g, all N elements:
	//   g = g*Scale; m = Beta1*m + (1-Beta1)*g; v = Beta2*v + (1-Beta2)*(g*g)
	//   p = p - LR*( (m/Correction1) / (sqrt(v/Correction2) + Eps) + Decay*p )
	// every operation rounded to float32, left to right, no fused multiply-add; 1-Beta is computed
	// in float32. h.Sums are increased by the hashes of the written words.
	AdamW(p, m, v, g F32, a AdamW, h Hashes)
	// Momentum updates p and m in place from g, all N elements, and rounds like AdamW:
	//   g = g*Scale + L2*p; d = Direction.Moment*m + Direction.Gradient*g
	//   m = Next.Moment*m + Next.Gradient*g; p = p - LR*(d + Decay*p)
	// With Sign, d is -1 if it is negative, 1 if it is positive, and else 0. h.Sums are increased
	// by the hashes of the written words, and of N zeros in the place of v.
	Momentum(p, m, g F32, a Momentum, h Hashes)
	// Hash waits for the lane and returns the sum modulo 2^64 of exact.WordHash over the words of
	// x. The first word has the index first.
	Hash(x F32, first uint64) uint64
}

// Alloc allocates n zeroed elements of the device's memory.
func Alloc[T Number](d Device, n int) (Buf[T], error) {
	var z T
	addr, err := d.Malloc(n * int(unsafe.Sizeof(z)))
	return Buf[T]{addr, n}, err
}

// Upload copies src to the beginning of dst.
func Upload[T Number](l Lane, dst Buf[T], src []T) {
	if len(src) > 0 {
		l.Upload(dst.Slice(0, len(src)).Addr, unsafe.Pointer(&src[0]), dst.Slice(0, len(src)).Bytes())
	}
}

// Download waits for the lane and copies the beginning of src to dst.
func Download[T Number](l Lane, dst []T, src Buf[T]) {
	if len(dst) > 0 {
		l.Download(unsafe.Pointer(&dst[0]), src.Addr, src.Slice(0, len(dst)).Bytes())
	}
}

// SumWords increases sum[0] by the sum of the words, as signed integers, modulo 2^64.
func SumWords[T Number](l Lane, sum I64, words Buf[T]) {
	var z T
	l.SumWords(sum, words.Addr, words.N, int(unsafe.Sizeof(z)))
}

// Zero sets all elements of b to 0.
func Zero[T Number](l Lane, b Buf[T]) { l.Zero(b.Addr, b.Bytes()) }
