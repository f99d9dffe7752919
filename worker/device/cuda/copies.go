//go:build cuda

package cuda

import (
	"cmp"
	"slices"
	"unsafe"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

var _ device.CopyQueuer = (*lane)(nil)

// Upload waits only for earlier copies from the lane's buffer, or if src is pinned and larger than
// that buffer.
func (l *lane) Upload(dst uintptr, src unsafe.Pointer, bytes int) {
	l.runTransfer("Upload", dst, uintptr(src), bytes, func() error {
		if bytes > stagingBytes && l.dev.pinned.has(src, bytes) {
			return cmp.Or(l.copyUp(dst, src, bytes), l.waitForStream())
		}
		for from := unsafe.Slice((*byte)(src), bytes); len(from) > 0; {
			room, err := l.staging.takeRoom(l.useStream(), len(from))
			if err == nil {
				err = l.copyUp(dst, unsafe.Pointer(&room[0]), copy(room, from))
			}
			if err != nil {
				return err
			}
			dst, from = dst+uintptr(len(room)), from[len(room):]
		}
		return nil
	})
}

// Download copies device memory to the host, and waits for the stream.
func (l *lane) Download(dst unsafe.Pointer, src uintptr, bytes int) {
	l.runTransfer("Download", uintptr(dst), src, bytes, func() error { return l.download(dst, src, bytes) })
}

// download is Download with the context current.
func (l *lane) download(dst unsafe.Pointer, src uintptr, bytes int) error {
	if l.dev.pinned.has(dst, bytes) {
		return cmp.Or(l.copyDown(dst, src, bytes), l.waitForStream())
	}
	// Earlier uploads have read the buffer when the stream comes to this copy.
	buffer := l.staging.memory
	for to := range slices.Chunk(unsafe.Slice((*byte)(dst), bytes), stagingPartBytes) {
		if err := cmp.Or(l.copyDown(unsafe.Pointer(&buffer[0]), src, len(to)), l.waitForStream()); err != nil {
			return err
		}
		src += uintptr(copy(to, buffer))
	}
	return nil
}

// QueueUpload implements device.CopyQueuer.
func (l *lane) QueueUpload(dst uintptr, src unsafe.Pointer, bytes int) {
	if !l.dev.pinned.has(src, bytes) {
		l.Upload(dst, src, bytes)
		return
	}
	l.runTransfer("QueueUpload", dst, uintptr(src), bytes, func() error { return l.copyUp(dst, src, bytes) })
}

// QueueDownload implements device.CopyQueuer.
func (l *lane) QueueDownload(dst unsafe.Pointer, src uintptr, bytes int) {
	if !l.dev.pinned.has(dst, bytes) {
		l.Download(dst, src, bytes)
		return
	}
	l.runTransfer("QueueDownload", uintptr(dst), src, bytes, func() error { return l.copyDown(dst, src, bytes) })
}

// Mark implements device.CopyQueuer.
func (l *lane) Mark() (wait func()) {
	var mark int
	l.beginOp("Mark").queueWork(func() (err error) {
		mark, err = l.progress.mark(l.useStream())
		return err
	})
	return func() { l.beginOp("Mark").queueWork(func() error { return l.progress.waitForMark(mark) }) }
}

// Zero clears memory.
func (l *lane) Zero(dst uintptr, bytes int) {
	o := l.runTransfer("Zero", dst, dst, bytes, func() error { return cu.MemsetD8Async(cu.DevicePtr(dst), 0, int64(bytes), l.useStream()) })
	if o.OK() && bytes > 0 {
		o.reportLaunch(kernel.Call{Name: "fill", Written: bytes})
	}
}

// runTransfer is an operator that checks its arguments, and calls work unless there are no bytes.
func (l *lane) runTransfer(name string, dst, src uintptr, bytes int, work func() error) op {
	o := l.beginOp(name)
	o.Want(bytes >= 0, "%d bytes: want 0 or more", bytes)
	o.Want(bytes == 0 || dst != 0 && src != 0, "an address is 0: want memory of %d bytes", bytes)
	if bytes > 0 {
		o.queueWork(work)
	}
	return o
}

func (l *lane) copyUp(dst uintptr, pinned unsafe.Pointer, bytes int) error {
	return cu.MemcpyHtoDAsync(cu.DevicePtr(dst), pinned, int64(bytes), l.useStream())
}

func (l *lane) copyDown(pinned unsafe.Pointer, src uintptr, bytes int) error {
	return cu.MemcpyDtoHAsync(pinned, cu.DevicePtr(src), int64(bytes), l.useStream())
}
