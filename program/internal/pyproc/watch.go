package pyproc

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// StartLimit is how long a starting or compiling process may be idle, if Config.Hang is shorter.
const StartLimit = time.Minute

// watchInterval is how often a waiting call checks that the process still computes.
const watchInterval = 100 * time.Millisecond

// callState is what a process knows of its present call.
type callState struct {
	CallOptions           // Starting changes during the call
	attached     []string // the parts that have come before the answer
	isValidating bool     // see CallOptions.Validation

	computed time.Duration // since the call has begun or a shard has ended
	slowest  time.Duration // the largest value of computed
	activity activity
	busyAt   time.Time // when the process was last busy
}

// beginWait restarts the clock for Config.Hang.
func (c *callState) beginWait() { c.activity, c.busyAt = activity{}, time.Now() }

// noticeShardEnd tells whether a shard of the call has ended since the last check. Deadlines count
// from there.
func (c *callState) noticeShardEnd() bool {
	ended := c.Progress.hasAdvanced()
	if ended {
		c.computed, c.Starting, c.busyAt = 0, false, time.Now()
	}
	return ended
}

// watchedConn reads from the process and writes to it, and ends a process that hangs.
type watchedConn struct{ *Process }

func (w watchedConn) Write(b []byte) (written int, _ error) {
	w.call.beginWait()
	defer func() { _ = w.conn.SetWriteDeadline(time.Time{}) }() // fails only on a closed socket
	for written < len(b) {
		if err := w.conn.SetWriteDeadline(time.Now().Add(watchInterval)); err != nil {
			return written, errEnded
		}
		n, err := w.conn.Write(b[written:])
		if written += n; errors.Is(err, os.ErrDeadlineExceeded) {
			err = w.watch()
		} else if err != nil {
			err = errEnded
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (w watchedConn) Read(b []byte) (int, error) {
	for {
		if err := w.conn.SetReadDeadline(time.Now().Add(watchInterval)); err != nil {
			return 0, err
		}
		n, err := w.conn.Read(b)
		if n > 0 || err == nil {
			return n, nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, errEnded
		}
		if err := w.watch(); err != nil {
			return 0, err
		}
	}
}

// watch advances the heartbeat if the process is busy or starting. It aborts a process that has
// been idle for too long, or that computes without end.
func (p *Process) watch() error {
	c, hang := &p.call, p.config.Hang
	isBusy := c.noticeShardEnd() || p.config.UsesGPU || c.activity.isBusy(p.pid)
	if isBusy {
		c.busyAt = time.Now()
	}
	if isBusy || c.Starting || c.isValidating {
		p.beat()
	}
	limits := &c.CallOptions
	if c.isValidating {
		limits = c.Validation
	}
	idleLimit := max(hang, limits.MayIdle)
	if c.Starting {
		idleLimit = max(idleLimit, StartLimit)
	} else {
		c.computed += watchInterval // unlike the clock, this pauses while the worker is stopped
	}
	if !c.isValidating {
		c.slowest = max(c.slowest, c.computed)
	}
	switch isIdle := hang > 0 && time.Since(c.busyAt) >= idleLimit; {
	case limits.MayIdle > 0 && limits.Timeout.IsExceededBy(c.computed) && !isBusy:
		p.abort()
		return fmt.Errorf("the program still waits after %v; end its wait, or raise how.deadlines.%s",
			limits.Timeout.Limit.Round(time.Second), limits.Timeout.Deadline)
	case limits.MayIdle > 0 && isIdle:
		p.abort()
		return fmt.Errorf("%w for %v; end its wait, or set how.deadlines.%s", ErrIdle, idleLimit, limits.Timeout.Deadline)
	case isIdle:
		p.abort()
		return fmt.Errorf("%w for %v; end its wait, or raise how.deadlines.hang if it waits for data", ErrIdle, idleLimit)
	case limits.Timeout.IsExceededBy(c.computed):
		p.abort()
		return fmt.Errorf("the program still computes after %v; end its loop, or raise how.deadlines.%s",
			limits.Timeout.Limit.Round(time.Second), limits.Timeout.Deadline)
	}
	return nil
}

func (p *Process) beat() {
	if p.config.Heartbeat != nil {
		p.config.Heartbeat.Add(1)
	}
}

// abort sends a signal that makes Python write where it is, and ends it.
func (p *Process) abort() {
	p.Kill(syscall.SIGABRT)
	_ = p.conn.SetReadDeadline(time.Now().Add(time.Second))
	_, _ = p.conn.Read(make([]byte, 1)) // waits until Python has written
}
