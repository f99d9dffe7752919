// Package uploads receives large bodies so that no sender can starve another. A body goes to a
// temporary file at the pace of its sender, who waits only for her own other uploads. The few
// places in memory are for complete bodies.
package uploads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// PerPerson is the number of uploads that one person can have in progress.
const PerPerson = 4

// ErrSpool is the cause if this machine cannot keep a body.
var ErrSpool = errors.New("keep the upload in a temporary file")

// Queue orders the uploads of a server.
type Queue struct {
	memory chan struct{} // has an element for each body that a caller works on

	mu     sync.Mutex
	people map[string]*person // with an upload that is in progress or waits
}

type person struct {
	turns   chan struct{}
	uploads int // in progress or waiting
}

// NewQueue returns a queue that lets callers work on inMemory bodies at a time.
func NewQueue(inMemory int) *Queue {
	return &Queue{memory: make(chan struct{}, inMemory), people: map[string]*person{}}
}

// Receive lets send write a person's body, and then calls use, which may read it into memory. send
// must bound the size of the body. Errors of send and use are returned as they are.
func (q *Queue) Receive(ctx context.Context, name string, send func(io.Writer) error, use func(io.Reader) error) error {
	p := q.enter(name)
	defer q.leave(name, p)
	return withPlace(ctx, p.turns, func() error {
		spool, err := createSpool()
		if err != nil {
			return fmt.Errorf("%w: %w", ErrSpool, err)
		}
		defer spool.Close()
		w := &spoolWriter{file: spool}
		if err := send(w); err != nil {
			return err
		}
		return withPlace(ctx, q.memory, func() error { return use(io.NewSectionReader(spool, 0, w.size)) })
	})
}

func withPlace(ctx context.Context, places chan struct{}, do func() error) error {
	select {
	case places <- struct{}{}:
		defer func() { <-places }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q *Queue) enter(name string) *person {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.people[name] == nil {
		q.people[name] = &person{turns: make(chan struct{}, PerPerson)}
	}
	q.people[name].uploads++
	return q.people[name]
}

func (q *Queue) leave(name string, p *person) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.uploads--; p.uploads == 0 {
		delete(q.people, name)
	}
}

// createSpool returns a file without a name. It is in memory if no temporary file can be written,
// as in a read-only container.
func createSpool() (*os.File, error) {
	if f, err := os.CreateTemp("", "ringleader-upload-"); err == nil {
		_ = os.Remove(f.Name()) // the file is usable also if its name stays
		return f, nil
	}
	fd, err := unix.MemfdCreate("upload", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "upload"), nil
}

// spoolWriter tells errors of the disk from those of the sender.
type spoolWriter struct {
	file *os.File
	size int64
}

func (w *spoolWriter) Write(b []byte) (int, error) {
	n, err := w.file.Write(b)
	if w.size += int64(n); err != nil {
		return n, fmt.Errorf("%w: %w", ErrSpool, err)
	}
	return n, nil
}
