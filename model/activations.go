package model

import "github.com/ringleader-dev/ringleader/device"

// activations are the results of a pass's operators, and scratch memory. For the shapes see
// network.go. Comments say which matrices exist only with or without a backward pass.
type activations struct {
	tokens device.Mat // [T, A]
	x      device.Mat // [T, H]
	blocks []blockActivations
	norm   normActivations // [T, H]
	users  towerActivations

	// [users, H], without a backward pass: input and heads of the last block
	newestX, newestHeads device.Mat

	vectors device.Mat // [J, V]: of all J items that the pass reads, see itemList
	scored  device.Mat // [I, V]: the first rows of vectors
	items   towerActivations

	// for the backward pass
	blockScratch
	dx      device.Mat // [T, H]: gradient of the residual stream
	dtokens device.Mat // [T, A]: without the columns before firstLearnedColumn
	scalar  device.F32 // 1 element
	// with learned item vectors: the gradient of vectors, and its rows that learnedItems chooses
	dvectors, dlearned device.Mat
}

// blockScratch is memory that the backward passes of all blocks use.
type blockScratch struct {
	dy     device.Mat // [T, H]: gradient of a branch, at its end and at its beginning
	dheads device.Mat // [T, H]
	wide   device.F32 // see wideLike
}

type normActivations struct {
	y          device.Mat
	mean, rstd device.F32
}

// blockActivations are those of one block. Without a backward pass, all blocks use the same memory,
// and the last one has only the rows of the newest tokens behind its attention.
type blockActivations struct {
	x      device.Mat // [T, H]: the block's input, which is another block's memory
	norm1  normActivations
	qkv    device.Mat // [T, 3H]
	heads  device.Mat // [T, H]: results of all heads of the attention
	lse    device.F32 // [T, heads]
	mid    device.Mat // [T, H]: x with the attention added
	norm2  normActivations
	hidden device.Mat // [T, F]
	slope  device.Mat // [T, F], for the backward pass
	out    device.Mat // [T, H]: mid with the result of the feed-forward layers added
}

// towerActivations are those of the user tower or the item tower, of R rows and M inner columns.
type towerActivations struct {
	hidden device.Mat // [R, M]
	slope  device.Mat // [R, M], for the backward pass
	y      device.Mat // [R, D]
	unit   device.Mat // [R, D]: y, scaled to length 1
	length device.F32 // [R]: of the rows of y
	dunit  device.Mat // [R, D], in the memory of y
}

// wideLike returns room for the gradient of m, in memory that the next call returns again.
func (s *blockScratch) wideLike(m device.Mat) device.Mat { return matrixWithin(s.wide, m.Rows, m.Cols) }

// uploadInput reserves the memory of a pass for the tokens and the loss that the host has read, and
// uploads them.
func (r *Runner) uploadInput(training bool) error {
	reserve := r.reserveServing
	if training {
		reserve = r.reserveTraining
	}
	if err := r.arena.fitBuffers(reserve); err != nil {
		return err
	}
	uploadAll(r.lane, r.tokens.users())
	uploadAll(r.lane, r.tokens.features())
	if training {
		uploadAll(r.lane, r.lossInput.transfers())
	}
	r.uploadVectors()
	return nil
}

func (r *Runner) reserveTraining() {
	a, m, s := &r.arena, &r.act, &r.m.sizes
	t, items := len(r.tokens.recency), r.lossInput.candidates.scored
	reserveAll(a, r.tokens.users())
	reserveAll(a, r.tokens.features())
	reserveAll(a, r.lossInput.transfers())
	m.tokens, m.x = a.takeMatrix(t, r.m.inputWidth()-s.encoded), a.takeMatrix(t, s.width)
	for i := range m.blocks {
		m.blocks[i] = a.takeBlock(t, s, true)
	}
	m.norm, m.users = a.takeNorm(t, s), a.takeTower(t, s.ffn, s.dim, true)
	r.reserveVectors()
	m.items = a.takeTower(items, s.itemHidden, s.dim, true)
	m.scored = m.vectors.RowRange(0, items)
	m.dx, m.dy, m.dheads = a.takeMatrix(t, s.width), a.takeMatrix(t, s.width), a.takeMatrix(t, s.width)
	m.dtokens = a.takeMatrix(t, r.m.inputWidth()-r.m.firstLearnedColumn())
	if r.m.what.Model.ItemIDs {
		m.dvectors, m.dlearned = a.takeMatrix(m.vectors.Rows, s.vector), a.takeMatrix(len(r.learned.row), s.vector)
	}
	m.wide = takeBuffer[float32](a, max(t*rowStride(max(s.ffn, 3*s.width)), items*rowStride(s.itemHidden)))
	m.scalar = takeBuffer[float32](a, 1)
}

// reserveServing begins with the buffers that receiveInput copies.
func (r *Runner) reserveServing() {
	a, m, s := &r.arena, &r.act, &r.m.sizes
	t, users := len(r.tokens.recency), len(r.tokens.newest)
	reserveAll(a, r.tokens.users())
	m.x, m.tokens = a.takeMatrix(t, s.width), a.takeMatrix(t, r.m.inputWidth())
	reserveAll(a, r.tokens.features())
	r.reserveVectors()
	shared := a.takeBlock(t, s, false)
	for i := range m.blocks {
		m.blocks[i] = shared
	}
	m.blocks[len(m.blocks)-1].takeOutput(a, users, s)
	m.newestX, m.newestHeads = a.takeMatrix(users, s.width), a.takeMatrix(users, s.width)
	m.norm, m.users = a.takeNorm(users, s), a.takeTower(users, s.ffn, s.dim, false)
}

func (a *arena) takeNorm(rows int, s *sizes) normActivations {
	return normActivations{a.takeMatrix(rows, s.width), takeBuffer[float32](a, rows), takeBuffer[float32](a, rows)}
}

func (a *arena) takeBlock(t int, s *sizes, training bool) blockActivations {
	b := blockActivations{
		norm1: a.takeNorm(t, s), qkv: a.takeMatrix(t, 3*s.width), heads: a.takeMatrix(t, s.width), lse: takeBuffer[float32](a, t*s.heads),
	}
	b.takeOutput(a, t, s)
	if training {
		b.slope = a.takeMatrix(t, s.ffn)
	}
	return b
}

// takeOutput reserves the results of finishBlock.
func (b *blockActivations) takeOutput(a *arena, rows int, s *sizes) {
	b.mid, b.norm2 = a.takeMatrix(rows, s.width), a.takeNorm(rows, s)
	b.hidden, b.out = a.takeMatrix(rows, s.ffn), a.takeMatrix(rows, s.width)
}

func (a *arena) takeTower(rows, hidden, dim int, training bool) towerActivations {
	t := towerActivations{
		hidden: a.takeMatrix(rows, hidden), y: a.takeMatrix(rows, dim), unit: device.Matrix(takeBuffer[float32](a, rows*dim), rows, dim), length: takeBuffer[float32](a, rows),
	}
	t.dunit = t.y
	if training {
		t.slope = a.takeMatrix(rows, hidden)
	}
	return t
}
