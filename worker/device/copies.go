package device

import "unsafe"

// CopyQueuer is a lane that can copy from and to memory of AllocHost or PinHost without waiting.
// The caller leaves that memory alone until it has waited for the lane. With other memory, the
// methods are Upload and Download. A lane that wraps another passes them on with AsCopyQueuer.
type CopyQueuer interface {
	QueueUpload(dst uintptr, src unsafe.Pointer, bytes int)
	QueueDownload(dst unsafe.Pointer, src uintptr, bytes int)
	// Mark returns a function that waits for the work that is queued so far, and not for later
	// work. It counts as a use of the lane, which keeps an error.
	Mark() (wait func())
}

// AsCopyQueuer returns the queued copies of a lane, or its copies that wait.
func AsCopyQueuer(l Lane) CopyQueuer {
	if q, ok := l.(CopyQueuer); ok {
		return q
	}
	return waitingCopies{l}
}

type waitingCopies struct{ l Lane }

func (w waitingCopies) QueueUpload(dst uintptr, src unsafe.Pointer, bytes int) {
	w.l.Upload(dst, src, bytes)
}

func (w waitingCopies) QueueDownload(dst unsafe.Pointer, src uintptr, bytes int) {
	w.l.Download(dst, src, bytes)
}

func (w waitingCopies) Mark() (wait func()) { return func() { _ = w.l.Sync() } }

// QueueUpload is Upload through a CopyQueuer.
func QueueUpload[T Number](l Lane, dst Buf[T], src []T) {
	AsCopyQueuer(l).QueueUpload(dst.Addr, unsafe.Pointer(unsafe.SliceData(src)), dst.Slice(0, len(src)).Bytes())
}

// QueueDownload is Download through a CopyQueuer.
func QueueDownload[T Number](l Lane, dst []T, src Buf[T]) {
	AsCopyQueuer(l).QueueDownload(unsafe.Pointer(unsafe.SliceData(dst)), src.Addr, src.Slice(0, len(dst)).Bytes())
}
