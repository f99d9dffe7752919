// Package daemonlog is the log of coordinators and workers. Logging never blocks a process.
// An equal message is logged at most once a minute.
package daemonlog

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

const (
	maxQueue = 1000                   // lines that wait for the reader of the log
	patience = 100 * time.Millisecond // how long a caller waits until its line is written
)

// Writer writes to a pipe, a terminal or a file that may accept nothing for a long time. Callers
// then go on at once. Lines that do not fit into the queue are dropped and counted. While the
// output accepts lines, Write returns after its line is written, so that a crash loses no line.
type Writer struct {
	out     io.Writer
	queue   chan line
	stuck   atomic.Bool  // the output has not accepted a line within patience
	dropped atomic.Int64 // lines since the last report
	json    atomic.Bool  // the lines are JSON
}

type line struct {
	text    []byte
	written chan struct{} // closed when the output has accepted the text
}

// NewWriter returns a writer to out, which the caller must close.
func NewWriter(out io.Writer) *Writer {
	w := &Writer{out: out, queue: make(chan line, maxQueue)}
	go w.writeLines()
	return w
}

// Write queues one line, without its credentials. It never returns an error.
func (w *Writer) Write(text []byte) (int, error) {
	l := line{[]byte(printable.HideCredentials(string(text))), make(chan struct{})}
	select {
	case w.queue <- l:
	default:
		w.dropped.Add(1)
		return len(text), nil
	}
	if w.stuck.Load() {
		return len(text), nil
	}
	limit := time.NewTimer(patience)
	defer limit.Stop()
	select {
	case <-l.written:
	case <-limit.C:
		w.stuck.Store(true)
	}
	return len(text), nil
}

// Close waits until the queued lines are written, but not longer than limit. Later lines are not
// written.
func (w *Writer) Close(limit time.Duration) {
	end, timeout := line{nil, make(chan struct{})}, time.After(limit)
	select {
	case w.queue <- end:
	case <-timeout:
		return
	}
	select {
	case <-end.written:
	case <-timeout:
	}
}

// Fd returns the file descriptor of the output, or an invalid one. Package progress reads the width
// of a terminal with it.
func (w *Writer) Fd() uintptr {
	if f, ok := w.out.(interface{ Fd() uintptr }); ok {
		return f.Fd()
	}
	return ^uintptr(0)
}

func (w *Writer) writeLines() {
	for l := range w.queue {
		if l.text == nil { // see Close
			close(l.written)
			return
		}
		_, err := w.out.Write(l.text)
		if n := w.dropped.Swap(0); n > 0 && err == nil {
			format := "time=%s level=WARN msg=\"lines of this log were dropped, because nothing read it\" lines=%d\n"
			if w.json.Load() {
				format = `{"time":"%s","level":"WARN","msg":"lines of this log were dropped, because nothing read it","lines":%d}` + "\n"
			}
			fmt.Fprintf(w.out, format, time.Now().Format(time.RFC3339), n)
		}
		w.stuck.Store(false)
		close(l.written)
	}
}
