package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// pipeGuard turns the loss of the reader of standard output or standard error into an orderly end,
// as after SIGTERM. Go would end the process in the middle of the write, with no checkpoint and no
// cleanup. Catching SIGPIPE cannot do this, because each broken socket raises it too.
type pipeGuard struct {
	stop   context.CancelFunc
	broken atomic.Pointer[os.File] // the original file whose reader is gone; nil: none
}

// guardedPipe writes to a duplicate of a standard file, for which Go returns EPIPE.
type guardedPipe struct {
	guard               *pipeGuard
	original, duplicate *os.File
}

// guardFile returns the writer to use in the place of os.Stdout or os.Stderr.
func (g *pipeGuard) guardFile(f *os.File) io.Writer {
	if info, err := f.Stat(); err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeSocket) == 0 {
		return f
	}
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, syscall.Stderr+1)
	if err != nil {
		return f
	}
	return &guardedPipe{g, f, os.NewFile(uintptr(fd), f.Name())}
}

// Write implements io.Writer. Coordinators and workers ignore SIGPIPE, and go on.
func (p *guardedPipe) Write(b []byte) (int, error) {
	n, err := p.duplicate.Write(b)
	if errors.Is(err, syscall.EPIPE) && !signal.Ignored(syscall.SIGPIPE) {
		p.guard.broken.Store(p.original)
		p.guard.stop()
	}
	return n, err
}

// isBroken reports whether a reader is gone.
func (g *pipeGuard) isBroken() bool { return g.broken.Load() != nil }

// raiseSIGPIPE ends the process as shells expect of a command whose reader is gone, if one is.
func (g *pipeGuard) raiseSIGPIPE() {
	if f := g.broken.Load(); f != nil {
		_, _ = f.WriteString("\n")
	}
}
