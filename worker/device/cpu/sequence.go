package cpu

// #include "kernels.h"
import "C"

import "github.com/ringleader-dev/ringleader/worker/device"

// Gather copies rows by index. An index out of range is an error.
func (l *lane) Gather(dst, src device.Mat, index device.I32) {
	o := l.beginOp("Gather")
	o.Rows("dst", dst, "src", src, index)
	if o.OK() {
		o.checkStatus(C.cpu_gather(l.c, matArg(dst), matArg(src), addrOf(index)))
	}
}

// GatherAdd adds rows of src by index.
func (l *lane) GatherAdd(dst, src device.Mat, index device.I32) {
	o := l.beginOp("GatherAdd")
	o.Rows("dst", dst, "src", src, index)
	if o.OK() {
		o.checkStatus(C.cpu_gather_add(l.c, matArg(dst), matArg(src), addrOf(index)))
	}
}

// ScatterAdd adds rows of src to the indexed rows of dst.
func (l *lane) ScatterAdd(dst, src device.Mat, index device.I32) {
	o := l.beginOp("ScatterAdd")
	o.Rows("src", src, "dst", dst, index)
	if o.OK() {
		o.checkStatus(C.cpu_scatter_add(l.c, matArg(dst), matArg(src), addrOf(index)))
	}
}

// MaxRows returns the maxima of the columns of each segment.
func (l *lane) MaxRows(dst device.Mat, best device.I32, src device.Mat, seg device.Segments) {
	o := l.beginOp("MaxRows")
	o.MaxRows(dst, best, src, seg)
	if o.OK() {
		o.checkStatus(C.cpu_max_rows(l.c, matArg(dst), addrOf(best), matArg(src), hostPointer(seg.Host)))
	}
}

// MaxRowsBackward adds to the rows that had the maxima. A row out of range is an error.
func (l *lane) MaxRowsBackward(dsrc, dy device.Mat, best device.I32) {
	o := l.beginOp("MaxRowsBackward")
	o.MaxRowsBackward(dsrc, dy, best)
	if o.OK() {
		o.checkStatus(C.cpu_max_rows_backward(l.c, matArg(dsrc), matArg(dy), addrOf(best)))
	}
}

// EncodeTime encodes timestamps as waves of several periods.
func (l *lane) EncodeTime(dst device.Mat, times device.I64, periods device.F64, phases device.F32, logScale float32) {
	o := l.beginOp("EncodeTime")
	o.Times("dst", dst, times, periods, phases)
	if o.OK() {
		o.checkStatus(C.cpu_encode_time(l.c, matArg(dst), addrOf(times), C.int64_t(periods.N), addrOf(periods), addrOf(phases), C.float(logScale)))
	}
}

// EncodeTimeBackward adds to dphases.
func (l *lane) EncodeTimeBackward(dphases device.F32, dy device.Mat, times device.I64, periods device.F64, phases device.F32) {
	o := l.beginOp("EncodeTimeBackward")
	o.Times("dy", dy, times, periods, phases)
	device.CheckVec(o.Check, "dphases", dphases, phases.N)
	if o.OK() {
		o.checkStatus(C.cpu_encode_time_backward(l.c, addrOf(dphases), matArg(dy), addrOf(times), C.int64_t(periods.N), addrOf(periods), addrOf(phases)))
	}
}

// Attention works within each segment. Element t*heads+h of lse belongs to token t and head h.
func (l *lane) Attention(out, qkv device.Mat, lse device.F32, seg device.Segments, heads int) {
	o := l.beginOp("Attention")
	o.Heads(out, qkv, lse, seg, heads)
	if o.OK() {
		o.checkStatus(C.cpu_attention(l.c, matArg(out), matArg(qkv), addrOf(lse), hostPointer(seg.Host), C.int64_t(seg.Count()), C.int64_t(heads),
			cBool(seg.Mutual), cBool(seg.OnlyLast)))
	}
}

// AttentionBackward overwrites dqkv.
func (l *lane) AttentionBackward(dqkv, dout, out, qkv device.Mat, lse device.F32, seg device.Segments, heads int) {
	o := l.beginOp("AttentionBackward")
	o.Heads(out, qkv, lse, seg, heads)
	o.Mat("dout", dout, out.Rows, out.Cols)
	o.Mat("dqkv", dqkv, qkv.Rows, qkv.Cols)
	if o.OK() {
		o.checkStatus(C.cpu_attention_backward(l.c, matArg(dqkv), matArg(dout), matArg(out), matArg(qkv), addrOf(lse), hostPointer(seg.Host),
			C.int64_t(seg.Count()), C.int64_t(heads), cBool(seg.Mutual), cBool(seg.OnlyLast)))
	}
}
