package devicetest

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// newSegments returns segments of the given lengths.
func (e *env) newSegments(lengths ...int) device.Segments {
	host := []int32{0}
	for _, n := range lengths {
		host = append(host, host[len(host)-1]+int32(n))
	}
	return device.Segments{Host: host, Dev: newBuf(e, host)}
}

func tokenCount(s device.Segments) int { return int(s.Host[len(s.Host)-1]) }

// attentionOf computes self-attention by its definition. lse is T x heads.
//
//go:norace
func attentionOf(qkv []float64, segments device.Segments, heads, width int) (out, lse []float64) {
	seg := segments.Host
	total, d := int(seg[len(seg)-1]), width/heads
	out, lse = make([]float64, total*width), make([]float64, total*heads)
	at := func(token, part, head int) []float64 {
		lo := token*3*width + part*width + head*d
		return qkv[lo : lo+d]
	}
	for s := range len(seg) - 1 {
		for i := int(seg[s]); i < int(seg[s+1]); i++ {
			for h := range heads {
				var sum float64
				for j := int(seg[s]); j < int(seg[s+1]) && (j <= i || segments.Mutual); j++ {
					p := math.Exp(dotProduct(at(i, 0, h), at(j, 1, h)) / math.Sqrt(float64(d)))
					sum += p
					for c, v := range at(j, 2, h) {
						out[i*width+h*d+c] += p * v
					}
				}
				for c := range d {
					out[i*width+h*d+c] /= sum
				}
				lse[i*heads+h] = math.Log(sum)
			}
		}
	}
	return out, lse
}

// attentionGradientOf returns the gradient of <attentionOf(qkv), dout> with respect to qkv.
// TestAttentionGradient compares it with finite differences.
//
//go:norace
func attentionGradientOf(qkv, dout []float64, segments device.Segments, heads, width int) []float64 {
	seg, d := segments.Host, width/heads
	scale, grad := 1/math.Sqrt(float64(d)), make([]float64, len(qkv))
	out, lse := attentionOf(qkv, segments, heads, width)
	at := func(x []float64, token, part, head int) []float64 { return x[(3*token+part)*width+head*d:][:d] }
	for s := range len(seg) - 1 {
		for i := int(seg[s]); i < int(seg[s+1]); i++ {
			for h := range heads {
				q, g := at(qkv, i, 0, h), dout[i*width+h*d:][:d]
				mean := dotProduct(g, out[i*width+h*d:][:d])
				for j := int(seg[s]); j < int(seg[s+1]) && (j <= i || segments.Mutual); j++ {
					k, v := at(qkv, j, 1, h), at(qkv, j, 2, h)
					p := math.Exp(scale*dotProduct(q, k) - lse[i*heads+h])
					dscore := scale * p * (dotProduct(g, v) - mean)
					addScaled(at(grad, i, 0, h), dscore, k)
					addScaled(at(grad, j, 1, h), dscore, q)
					addScaled(at(grad, j, 2, h), p, g)
				}
			}
		}
	}
	return grad
}

func testAttention(e *env) {
	e.checkAttention(e.newSegments(0), 4, 1, 0)
	e.checkAttention(e.newSegments(1), 6, 3, 0)
	e.checkAttention(e.newSegments(3, 0, 1, 7), 6, 1, 0)
	e.checkAttention(e.newSegments(3, 0, 1, 7), 6, 2, 5)
	e.checkAttention(mutual(e.newSegments(0)), 4, 1, 0)
	e.checkAttention(mutual(e.newSegments(3, 0, 1, 7)), 6, 2, 5)
}

func mutual(s device.Segments) device.Segments {
	s.Mutual = true
	return s
}

// testAttentionLong uses segments that are longer than any block, and one of exactly a block.
func testAttentionLong(e *env) {
	e.checkAttention(e.newSegments(150, 2, 64, 65), 32, 4, 0)
	e.checkAttention(mutual(e.newSegments(150, 2, 64, 65)), 32, 4, 0)
}

// testAttentionOnlyLast compares the last tokens' results, and all gradients, with the definition
// of the whole attention.
func testAttentionOnlyLast(e *env) {
	const width, heads, gap = 32, 2, 4
	for _, isMutual := range []bool{false, true} {
		seg := e.newSegments(101, 0, 1, 2, 65)
		seg.Mutual, seg.OnlyLast = isMutual, true
		n := tokenCount(seg)
		qkv, dout := e.normalGrid(n, 3*width), e.normalGrid(n, width)
		for row := range n {
			if !slices.Contains(seg.Host, int32(row+1)) {
				clear(dout.v[row*width:][:width])
			}
		}
		m, out, lse := e.newMat(qkv, gap), e.newMat(nanGrid(n, width), gap), newBuf(e, nanGrid(n, heads).v)
		dqkv := e.newMat(nanGrid(n, 3*width), gap)
		e.lane.Attention(out, m, lse, seg, heads)
		e.lane.AttentionBackward(dqkv, e.newMat(dout, gap), out, m, lse, seg, heads)
		f, name := toFloat64(qkv.v), fmt.Sprintf("mutual %t: ", isMutual)
		e.wantNear(name+"out", selectLastRows(e.readMat(out), seg, width), func() []float64 {
			out, _ := attentionOf(f, seg, heads, width)
			return selectLastRows(out, seg, width)
		})
		e.wantNear(name+"dqkv", e.readMat(dqkv), func() []float64 { return attentionGradientOf(f, toFloat64(dout.v), seg, heads, width) })
	}
}

func selectLastRows[T any](rows []T, seg device.Segments, width int) (last []T) {
	for _, end := range slices.Compact(slices.Clone(seg.Host))[1:] {
		last = append(last, rows[int(end-1)*width:][:width]...)
	}
	return last
}

// checkAttention compares all results of one shape with their definitions.
func (e *env) checkAttention(seg device.Segments, width, heads, gap int) {
	n := tokenCount(seg)
	name := fmt.Sprintf("segments %v, mutual %t, width %d, %d heads: ", seg.Host, seg.Mutual, width, heads)
	qkv, dout := e.normalGrid(n, 3*width), e.normalGrid(n, width)
	f, g := toFloat64(qkv.v), toFloat64(dout.v)
	m, out, lse := e.newMat(qkv, gap), e.newMat(nanGrid(n, width), gap), newBuf(e, nanGrid(n, heads).v)
	dqkv := e.newMat(nanGrid(n, 3*width), gap)
	e.lane.Attention(out, m, lse, seg, heads)
	e.lane.AttentionBackward(dqkv, e.newMat(dout, gap), out, m, lse, seg, heads)
	e.wantNear(name+"out", e.readMat(out), func() []float64 { out, _ := attentionOf(f, seg, heads, width); return out })
	e.wantNear(name+"lse", readBuf(e, lse), func() []float64 { _, lse := attentionOf(f, seg, heads, width); return lse })
	e.wantNear(name+"dqkv", e.readMat(dqkv), func() []float64 { return attentionGradientOf(f, g, seg, heads, width) })
}
