package faulthttp

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Kind is a kind of fault.
type Kind int

// Refuse, Hang and Slow apply to all requests until Fault.End. The others apply to one request.
const (
	// the proxy answers 503 and 500 by turns, and the server receives nothing
	Refuse Kind = iota
	// the server receives the requests only after the end of the fault, even if the clients have
	// given up
	Hang
	Slow         // each request arrives later by requestDelay
	CutUpload    // the connection ends in the middle of the next upload
	CutDownload  // the connection ends in the middle of the next download
	FlipUpload   // a bit of the next upload is flipped
	FlipDownload // a bit of the next download is flipped
	// the server executes the next upload, and the client gets no answer
	LoseAnswer
)

// requestDelay is the delay of a request during Slow.
const requestDelay = 150 * time.Millisecond

// isSingle tells whether the fault applies to one request.
func (k Kind) isSingle() bool { return k > Slow }

// Fault is a fault that Proxy.Inject has injected.
type Fault struct {
	kind     Kind
	seed     uint64
	requests atomic.Int64
	once     sync.Once
	over     chan struct{}
}

// End ends the fault. A fault for one request ends with that request.
func (f *Fault) End() { f.once.Do(func() { close(f.over) }) }

// RequestCount returns the number of requests that had the fault.
func (f *Fault) RequestCount() int64 { return f.requests.Load() }

func (f *Fault) hasEnded() bool {
	select {
	case <-f.over:
		return true
	default:
		return false
	}
}

// chooseOffset chooses a byte of a body, but not the first byte.
func (f *Fault) chooseOffset(length int64) int64 { return 1 + int64(f.seed>>3%uint64(length-1)) }

func (f *Fault) chooseBit() byte { return 1 << (f.seed % 8) }

// writeRefusal answers as an S3 server does that is overloaded or has an internal error.
func (f *Fault) writeRefusal(w http.ResponseWriter) {
	status, code := http.StatusServiceUnavailable, "SlowDown"
	if f.RequestCount()%2 == 0 {
		status, code = http.StatusInternalServerError, "InternalError"
	}
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	// the client may have closed the connection
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected fault</Message></Error>", code)
}

var errCut = errors.New("injected fault: the connection ends")

// cutBody is a body that ends with an error after some bytes.
type cutBody struct {
	io.ReadCloser
	left int64
}

// Read implements io.Reader.
func (c *cutBody) Read(b []byte) (int, error) {
	if c.left == 0 {
		return 0, errCut
	}
	n, err := c.ReadCloser.Read(b[:min(int64(len(b)), c.left)])
	c.left -= int64(n)
	return n, err
}

// flippedBody is a body with one flipped bit.
type flippedBody struct {
	io.ReadCloser
	ahead int64 // bytes before the flipped byte; negative: the byte was read
	bit   byte
}

// Read implements io.Reader.
func (f *flippedBody) Read(b []byte) (int, error) {
	n, err := f.ReadCloser.Read(b)
	if f.ahead >= 0 && f.ahead < int64(n) {
		b[f.ahead] ^= f.bit
	}
	f.ahead -= int64(n)
	return n, err
}
