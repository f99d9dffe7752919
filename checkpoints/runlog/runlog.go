// Package runlog keeps what workers have logged about a job, beside the job's checkpoints. Each
// worker has one object with its newest lines, as JSON.
package runlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Dir is the directory of the logs in a run's store.
const Dir = "logs"

// RunField is the field of a line that has the number of its run: see checkpoints.Origin.
const RunField = "run"

const (
	maxBytes = 1 << 20 // of one worker's log
	// The time between two writes of a log that grows. Each write sends the whole log, so the time
	// grows with its size.
	minStoreGap, maxStoreGap = 2 * time.Second, 10 * time.Second
)

// Target is where a log is stored.
type Target struct {
	Open   func(ctx context.Context) (checkpoints.Store, error)
	Limit  time.Duration // for one attempt
	Worker ringleader.WorkerID
	Log    *slog.Logger // for failures, which are not part of the log itself
}

// Log keeps the newest lines of one worker, and stores them in a goroutine of its own. A failing
// store never delays a line. Log implements io.Writer for whole lines.
type Log struct {
	to    Target
	grown chan struct{}      // capacity 1
	flush chan chan struct{} // closed when the attempt has ended
	end   chan struct{}
	done  chan struct{}

	mu      sync.Mutex
	lines   []byte
	changed bool // since the last write to the store
}

// New starts a log, which the caller must close.
func New(to Target) *Log {
	l := &Log{
		to: to, grown: make(chan struct{}, 1), flush: make(chan chan struct{}),
		end: make(chan struct{}), done: make(chan struct{}),
	}
	go l.run()
	return l
}

// Write adds a line, without its credentials.
func (l *Log) Write(line []byte) (int, error) {
	l.mu.Lock()
	l.lines = keepNewest(append(l.lines, printable.HideCredentials(string(line))...))
	l.mu.Unlock()
	l.wake()
	return len(line), nil
}

// wake has the log stored soon.
func (l *Log) wake() {
	l.mu.Lock()
	l.changed = true
	l.mu.Unlock()
	select {
	case l.grown <- struct{}{}:
	default:
	}
}

// keepNewest removes the oldest lines of a text that is too long.
func keepNewest(lines []byte) []byte {
	if len(lines) <= maxBytes {
		return lines
	}
	rest := lines[len(lines)-maxBytes*3/4:] // so that not every line moves the text
	return append(lines[:0], rest[bytes.IndexByte(rest, '\n')+1:]...)
}

// Close stores the last lines, and returns when they are stored or the attempt has failed.
func (l *Log) Close() {
	close(l.end)
	<-l.done
}

// Flush stores the lines so far. It returns when they are stored, the attempt has failed, or ctx
// has ended.
func (l *Log) Flush(ctx context.Context) {
	tried := make(chan struct{})
	select {
	case l.flush <- tried:
		select {
		case <-tried:
		case <-ctx.Done():
		}
	case <-l.done:
	case <-ctx.Done():
	}
}

func (l *Log) run() {
	defer close(l.done)
	name := "" // of the log in the store, once the lines of an earlier process are known
	var due <-chan time.Time
	gap := minStoreGap
	for ended := false; !ended; {
		var tried chan struct{}
		select {
		case <-l.grown:
			if due == nil {
				due = time.After(gap)
			}
			continue
		case <-due:
		case tried = <-l.flush:
		case <-l.end:
			ended = true
		}
		due = nil
		err := l.store(&name)
		l.mu.Lock()
		gap = max(minStoreGap, maxStoreGap*time.Duration(len(l.lines))/maxBytes)
		l.mu.Unlock()
		if err != nil {
			gap = maxStoreGap
			l.to.Log.Warn("store log", "error", err)
			l.wake()
		}
		if tried != nil {
			close(tried)
		}
	}
}

// store writes the whole log, if it has changed.
func (l *Log) store(name *string) error {
	l.mu.Lock()
	changed := l.changed
	l.changed = false
	l.mu.Unlock()
	if !changed {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.to.Limit)
	defer cancel()
	store, err := l.to.Open(ctx)
	if err != nil {
		return err
	}
	defer store.Close()
	if *name == "" {
		found, before, err := findAppendable(ctx, store, l.to.Worker)
		if err != nil {
			return err
		}
		l.mu.Lock()
		l.lines = keepNewest(append(before, l.lines...))
		l.mu.Unlock()
		*name = found
	}
	l.mu.Lock()
	lines := bytes.Clone(l.lines)
	l.mu.Unlock()
	return checkpoints.WriteObject(ctx, store, *name, lines, false)
}

// maxVolumes bounds the files of one worker's log.
const maxVolumes = 20

// findAppendable returns the file that a worker continues, and its content. Replacing a file that
// the store denies, such as an archived one, would lose its lines, so the log goes on in the next.
func findAppendable(ctx context.Context, store checkpoints.Store, id ringleader.WorkerID) (name string, content []byte, err error) {
	for volume := 1; volume <= maxVolumes; volume++ {
		name = objectName(id, volume)
		content, err = checkpoints.ReadObject(ctx, store, name, 2*maxBytes)
		if errors.Is(err, checkpoints.ErrNotExist) {
			return name, nil, nil
		}
		if !errors.Is(err, checkpoints.ErrDenied) {
			break
		}
	}
	return name, content, err
}

// objectName returns a file of a worker, whose name may have any characters. PathEscape leaves no
// comma in that name.
func objectName(id ringleader.WorkerID, volume int) string {
	if volume > 1 {
		return fmt.Sprintf("%s/%s,%d.jsonl", Dir, url.PathEscape(string(id)), volume)
	}
	return fmt.Sprintf("%s/%s.jsonl", Dir, url.PathEscape(string(id)))
}
