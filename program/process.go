package program

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// process is a Python process: the one that has opened the program, or a lane.
type process struct {
	mu        sync.Mutex // held during a call: the process answers one request at a time
	conn      *net.UnixConn
	incoming  *bufio.Reader // of conn
	outgoing  *bufio.Writer
	pid       int
	tree      *sandbox.Tree // all processes of the program; signals reach no others
	wait      func() string // collects the ended process, and says how it has ended
	printed   *output       // by all processes of the program; nil for a lane
	crashes   *os.File      // Python writes there where it was when a signal ended it
	program   string        // the user's file, for errors
	redactor  *printable.Redactor
	heartbeat *atomic.Uint64
	hang      time.Duration
	threads   []string       // that the program had started before the fork, by name
	signal    syscall.Signal // that has ended the process; 0: none, or unknown
	sleeps    bool           // the process may wait for a GPU without using a processor

	// In this call the process may wait for openLimit: for the driver of a GPU, or for another lane
	// that compiles the same kernel.
	starting bool

	early func(span int) // called when a span of the gradient is complete, before the answer

	attached []string // the parts that have come before the answer to this call

	patience patience      // of this call
	waited   time.Duration // how long this call has computed, since the end of a shard
	slowest  time.Duration // the largest waited of this call
	paces    paces         // nil unless the process sleeps
	tally    *tally        // shows the ends of shards in this call; may be nil

	activity activity
	at       time.Time // when the process was last busy
}

// patience is how long a call may compute before it counts as an endless loop.
type patience struct {
	limit    time.Duration // 0: none
	deadline string        // the field of how.deadlines that raises the limit
}

func (p patience) endsWithin(d time.Duration) bool { return p.limit > 0 && d > p.limit }

// bufferBytes lets the small parts of a message share a system call, and so one wake-up.
const bufferBytes = 128 << 10

// newProcess prepares a process. The other one gets there and p.crashes.
func newProcess(o *Options) (p *process, there *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open a socket for the program: %w", err)
	}
	here, there := os.NewFile(uintptr(fds[0]), "program"), os.NewFile(uintptr(fds[1]), "program")
	defer here.Close() // FileConn makes a copy
	conn, err := net.FileConn(here)
	if err == nil {
		p = &process{conn: conn.(*net.UnixConn), program: o.What.Program.File, heartbeat: o.Heartbeat, hang: o.Hang, redactor: o.redactor}
		p.incoming, p.outgoing = bufio.NewReaderSize(watchedConn{p}, bufferBytes), bufio.NewWriterSize(watchedConn{p}, bufferBytes)
		if p.crashes, err = memoryFile("crashes"); err != nil {
			conn.Close()
		}
	}
	if err != nil {
		there.Close()
		return nil, nil, err
	}
	return p, there, nil
}

// fork makes a copy of the process that opened the program. It takes milliseconds.
func (p *process) fork(o *Options) (*process, error) {
	lane, there, err := newProcess(o)
	if err != nil {
		return nil, err
	}
	defer there.Close()
	var forked struct{ Pid int }
	if err := p.call(context.Background(), map[string]any{"op": "fork"}, &forked, there, lane.crashes); err != nil {
		lane.close()
		return nil, err
	}
	if !p.tree.Has(forked.Pid) { // the program's code can change the answer
		lane.close()
		return nil, &Error{Text: fmt.Sprintf("%s: fork has returned %d, which is no process of the program; do not replace os.fork",
			filepath.Base(p.program), forked.Pid)}
	}
	lane.pid, lane.tree, lane.threads, lane.sleeps = forked.Pid, p.tree, p.threads, o.torchDevice() == "cuda"
	if lane.sleeps {
		lane.paces = paces{}
	}
	lane.wait = func() string {
		var ended struct {
			How    string
			Signal syscall.Signal
		}
		if err := p.call(context.Background(), map[string]any{"op": "wait", "pid": lane.pid}, &ended); err != nil {
			return "the process that had opened the program has ended"
		}
		lane.signal = ended.Signal
		return ended.How
	}
	return lane, nil
}

func (p *process) close() {
	_ = p.conn.Close()
	_ = p.crashes.Close()
}

// kill ends the process and its group. Processes that have left the group end with the opener.
func (p *process) kill(s syscall.Signal) { p.tree.SignalGroup(p.pid, s) }

// end ends the process. It says where the program was if the process had crashed, and how the
// process has ended.
func (p *process) end() (_ crash, how string) {
	defer p.close()
	p.kill(syscall.SIGKILL)
	how = p.wait()
	return findCrash(p.crashes, p.program), how
}

// endAfter ends the process after a call that has failed, and returns the error of the call. If
// there was no answer, the error says where the program was and how the process has ended.
func (p *process) endAfter(ctx context.Context, err error) error {
	c, how := p.end()
	if ctx.Err() != nil || errors.As(err, new(*Error)) {
		return err
	}
	c.place = p.redactor.Hide(c.place)
	if !errors.Is(err, errEnded) {
		how = err.Error()
	}
	idle := errors.Is(err, errIdle)
	if idle && len(p.threads) > 0 {
		how += fmt.Sprintf("; a lane is a fork and lacks the program's threads (%s): start them in data[i]",
			printable.Escape(strings.Join(p.threads[:min(len(p.threads), 4)], ", ")))
	}
	failed := &Error{cmp.Or(c.place, filepath.Base(p.program)) + ": " + how, true}
	if idle && c.reading {
		return awayError{failed}
	}
	return failed
}

// errIdle is the error of a call whose process has waited for too long.
var errIdle = errors.New("the program has not computed")

// errEnded is the error of a call whose process has ended on its own.
var errEnded = errors.New("the program's process has ended")

// call sends a request and decodes the answer. An error that the program reports is an *Error.
// After another error the process must be ended. If ctx ends first, call kills the process.
func (p *process) call(ctx context.Context, request, answer any, files ...*os.File) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { p.kill(syscall.SIGKILL) })
	defer stop()
	p.waited, p.slowest = 0, 0
	defer func() { p.attached = nil }()
	if op, given := nameOperation(request), p.patience; p.paces != nil {
		p.patience = p.paces.shorten(op, given, p.hang)
		defer func() { p.paces.record(op, p.slowest); p.patience = given }()
	}
	err := p.send(request, files)
	var text []byte
	var head envelope
	for err == nil {
		if text, head, err = p.receive(); err != nil || !p.takeNotice(head) {
			break
		}
	}
	if !stop() && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		return err
	}
	if a, ok := answer.(interface{ attach([]string) }); ok {
		a.attach(p.attached)
	}
	if err := head.failure(); err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(text, answer)
}

// envelope has the fields that tell a notice and a failure from an answer.
type envelope struct {
	Span      *int // is complete
	Compiling bool
	Reading   bool // an example has arrived

	Error                string
	Local, Away, Doubted bool
}

// takeNotice reports whether a message is one that comes before the answer, and acts on it.
func (p *process) takeNotice(notice envelope) bool {
	if notice.Span != nil && p.early != nil {
		p.early(*notice.Span)
	}
	if notice.Compiling {
		p.noticeShardEnd() // the shard that compiles has begun since
		p.starting = true
	}
	if notice.Reading {
		p.waited = 0 // a reader that skips to its position is in no endless loop
	}
	if notice.Reading && p.heartbeat != nil {
		p.heartbeat.Add(1)
	}
	return notice.Span != nil || notice.Compiling || notice.Reading
}

// failure returns the error that a message reports, or nil.
func (e envelope) failure() error {
	switch {
	case e.Away:
		return awayError{&Error{e.Error, true}}
	case e.Doubted:
		return doubtedError{&Error{e.Error, e.Local}}
	case e.Error != "":
		return &Error{e.Error, e.Local}
	}
	return nil
}

func (p *process) send(request any, files []*os.File) error {
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if err := p.sendAttached(request); err != nil {
		return err
	}
	var rights []byte
	if len(files) > 0 {
		var fds []int
		for _, f := range files {
			fds = append(fds, int(f.Fd()))
		}
		rights = unix.UnixRights(fds...)
	}
	message := append(binary.LittleEndian.AppendUint32(nil, uint32(len(text))), text...)
	if len(rights) > 0 { // they travel with the first bytes
		n, _, err := p.conn.WriteMsgUnix(message, rights, nil)
		if err != nil {
			return errEnded
		}
		message = message[n:]
	}
	_, err = watchedConn{p}.Write(message)
	return err
}

// receive returns the next message, without secrets.
func (p *process) receive() (text []byte, head envelope, err error) {
	p.activity, p.at = activity{}, time.Now()
	var length [4]byte
	for {
		if _, err := io.ReadFull(p.incoming, length[:]); err != nil {
			return nil, head, err
		}
		if length != [4]byte{} {
			break
		}
		if err := p.receiveAttached(); err != nil {
			return nil, head, err
		}
	}
	text = make([]byte, binary.LittleEndian.Uint32(length[:]))
	if _, err := io.ReadFull(p.incoming, text); err != nil {
		return nil, head, err
	}
	text = hideInAnswer(p.redactor, text)
	if err := json.Unmarshal(text, &head); err != nil {
		return nil, head, fmt.Errorf("read the program's answer: %w", err)
	}
	return text, head, nil
}

// watchInterval is how often a waiting call looks whether the process still computes.
const watchInterval = 100 * time.Millisecond

// watchedConn reads from the process and writes to it, and ends a process that hangs.
type watchedConn struct{ *process }

func (r watchedConn) Write(b []byte) (written int, _ error) {
	r.activity, r.at = activity{}, time.Now()
	defer func() { _ = r.conn.SetWriteDeadline(time.Time{}) }() // fails only on a closed socket
	for written < len(b) {
		if err := r.conn.SetWriteDeadline(time.Now().Add(watchInterval)); err != nil {
			return written, errEnded
		}
		n, err := r.conn.Write(b[written:])
		if written += n; errors.Is(err, os.ErrDeadlineExceeded) {
			err = r.watch()
		} else if err != nil {
			err = errEnded
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (r watchedConn) Read(b []byte) (int, error) {
	for {
		if err := r.conn.SetReadDeadline(time.Now().Add(watchInterval)); err != nil {
			return 0, err
		}
		n, err := r.conn.Read(b)
		if n > 0 || err == nil {
			return n, nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, errEnded
		}
		if err := r.watch(); err != nil {
			return 0, err
		}
	}
}

// watch advances the heartbeat if the process is busy or starting. It aborts a process that has
// been idle for too long, or that computes without end.
func (p *process) watch() error {
	isBusy := p.noticeShardEnd() || p.sleeps || p.activity.isBusy(p.pid)
	if isBusy {
		p.at = time.Now()
	}
	if p.heartbeat != nil && (isBusy || p.starting) {
		p.heartbeat.Add(1)
	}
	limit := p.hang
	if p.starting {
		limit = max(limit, openLimit)
	}
	if !p.starting {
		p.waited += watchInterval // unlike the clock, this stands still while the worker is stopped
		p.slowest = max(p.slowest, p.waited)
	}
	switch {
	case p.hang > 0 && time.Since(p.at) >= limit:
		p.abort()
		return fmt.Errorf("%w for %v; end its wait, or raise how.deadlines.hang if it waits for data", errIdle, limit)
	case p.patience.endsWithin(p.waited):
		p.abort()
		return fmt.Errorf("the program still computes after %v; end its loop, or raise how.deadlines.%s",
			p.patience.limit.Round(time.Second), p.patience.deadline)
	}
	return nil
}

// noticeShardEnd tells whether a shard of the call has ended since the last look. Deadlines count
// from there.
func (p *process) noticeShardEnd() bool {
	ended := p.tally.hasAdvanced()
	if ended {
		p.waited, p.starting, p.at = 0, false, time.Now()
	}
	return ended
}

// abort sends a signal that makes Python write where it is, and ends it.
func (p *process) abort() {
	p.kill(syscall.SIGABRT)
	_ = p.conn.SetReadDeadline(time.Now().Add(time.Second))
	_, _ = p.conn.Read(make([]byte, 1)) // waits until Python has written
}
