package engine

import (
	"context"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/device"
)

// wordMemory is the memory of a sum, for words of any width. Each lane has a sum over its shards on
// the device. The host has the sum over lanes, and then over members. lo and hi name the elements
// lo..hi-1.
type wordMemory interface {
	// reserveLane allocates the lane's sum, and releaseLane frees it. Lane 0 always has one.
	reserveLane(l *lane) error
	releaseLane(l *lane)
	// clearWords sets words of the lane's sum to 0.
	clearWords(l *lane, lo, hi int)
	// gatherWords adds up a chunk of the first lanes' sums on the host. l makes the copies.
	gatherWords(l *lane, lanes, lo, hi int)
	// sumOverMembers replaces a bucket on the host by its sum over the group. The bucket must stay
	// as it is until the trailer has been summed: see allreduce.SumLent.
	sumOverMembers(ctx context.Context, group *allreduce.Group, step ringleader.Step, b bucket) error
	// uploadWords copies words from the host to the first lane's sum.
	uploadWords(l *lane, lo, hi int)
	// totalOnHost adds up words on the host mod 2^64.
	totalOnHost(lo, hi int) int64
	// totalOnDevice adds words of the first lane's sum to total.
	totalOnDevice(l *lane, total device.I64, lo, hi int)
	free()
}

// words implements wordMemory.
type words[T allreduce.Number] struct {
	total func([]T) int64

	dev      device.Device
	lanes    []device.Buf[T]
	host     []T // the memory of lanes[0], if the host can access it
	freeHost func()
	chunks   [][]T // by lane, the spare one included: room on the host for a chunk
}

// reserve allocates the words of the host and the first lane, and chooses the engine's bucket size
// for their width. The caller calls free after an error too.
func (w *words[T]) reserve(e *Engine) (err error) {
	w.dev = e.dev
	if e.bucketSize == 0 {
		e.bucketSize = BucketElements(e.size, device.Buf[T]{N: 1}.Bytes())
	}
	w.lanes = make([]device.Buf[T], e.dev.Lanes())
	if w.lanes[0], err = device.Alloc[T](e.dev, e.size); err != nil {
		return err
	}
	for range len(w.lanes) + 1 {
		w.chunks = append(w.chunks, make([]T, min(e.size, e.chunkSize())))
	}
	if w.host = device.View(e.dev, w.lanes[0]); w.host == nil {
		w.host, w.freeHost, err = device.AllocHost[T](e.dev, e.size)
	}
	return err
}

func (w *words[T]) reserveLane(l *lane) (err error) {
	if l.index > 0 {
		w.lanes[l.index], err = device.Alloc[T](w.dev, w.lanes[0].N)
	}
	return err
}

func (w *words[T]) releaseLane(l *lane) {
	if l.index > 0 {
		freeBuffer(w.dev, &w.lanes[l.index])
	}
}

func (w *words[T]) free() {
	for i := range w.lanes {
		freeBuffer(w.dev, &w.lanes[i])
	}
	if w.freeHost != nil {
		w.freeHost()
	}
	w.lanes, w.host, w.freeHost = nil, nil, nil
}

func (w *words[T]) clearWords(l *lane, lo, hi int) {
	device.Zero(l.ops, w.lanes[l.index].Slice(lo, hi))
}

func (w *words[T]) gatherWords(l *lane, lanes, lo, hi int) {
	dst, chunk := w.host[lo:hi], w.chunks[l.index][:hi-lo]
	device.Download(l.ops, dst, w.lanes[0].Slice(lo, hi))
	for _, sum := range w.lanes[1:lanes] {
		device.Download(l.ops, chunk, sum.Slice(lo, hi))
		for i, x := range chunk {
			dst[i] += x
		}
	}
}

func (w *words[T]) sumOverMembers(ctx context.Context, group *allreduce.Group, step ringleader.Step, b bucket) error {
	return allreduce.SumLent(ctx, group, step, uint32(b.number), w.host[b.lo:b.hi])
}

func (w *words[T]) uploadWords(l *lane, lo, hi int) {
	device.Upload(l.ops, w.lanes[0].Slice(lo, hi), w.host[lo:hi])
}

func (w *words[T]) totalOnHost(lo, hi int) int64 { return w.total(w.host[lo:hi]) }

func (w *words[T]) totalOnDevice(l *lane, total device.I64, lo, hi int) {
	device.SumWords(l.ops, total, w.lanes[0].Slice(lo, hi))
}
