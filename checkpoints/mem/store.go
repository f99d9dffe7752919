// Package mem is a store in memory for tests, which can make any call fail.
package mem

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Op is one call of a method of the store.
type Op struct {
	N    int    // 1 for the first call
	Kind string // put, open, stat, list, delete
	Name string // of the object; the prefix for list
}

// Fault describes how a call fails.
type Fault struct {
	Err  error // the call fails with this error; nil lets the call go on
	Late bool  // the call takes effect, but its answer is lost
	Hang bool  // the call waits until its context ends, and fails
	// Lie makes the call report success with a wrong result. Put stores and Open reads content with
	// one flipped bit, Stat reports one byte too many, List omits the last object, and Delete keeps
	// the object.
	Lie bool
}

// Store is a store in memory. Methods may be called from several goroutines. New makes a store; the
// zero value is not usable.
type Store struct {
	mu      sync.Mutex
	objects map[string]object
	ops     int
	inject  func(Op) Fault // nil: no faults
}

var _ checkpoints.Store = (*Store)(nil)

type object struct {
	content  []byte
	modified time.Time
}

// New returns an empty store.
func New() *Store { return &Store{objects: map[string]object{}} }

// Refuse makes every later call of one kind fail with err, as Inject does.
func (s *Store) Refuse(kind string, err error) {
	s.Inject(func(op Op) (f Fault) {
		if op.Kind == kind {
			f.Err = err
		}
		return f
	})
}

// Inject asks f for the fault of every later call, one call at a time; nil ends the faults. Calls
// are counted from 1 again.
func (s *Store) Inject(f func(Op) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inject, s.ops = f, 0
}

// Ops returns the number of calls since New or Inject.
func (s *Store) Ops() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ops
}

// Bytes returns a copy of an object's content, or nil if the object does not exist.
func (s *Store) Bytes(name string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Clone(s.objects[name].content)
}

// Set stores an object without any check.
func (s *Store) Set(name string, content []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[name] = object{append([]byte{}, content...), time.Now()}
}

// Age makes all objects older.
func (s *Store) Age(by time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, o := range s.objects {
		s.objects[name] = object{o.content, o.modified.Add(-by)}
	}
}

// URL implements checkpoints.Store.
func (s *Store) URL() string { return "mem:" }

// runOp runs one call under the lock, with the fault that Inject's function gives.
func (s *Store) runOp(ctx context.Context, kind, name string, check func(string) error, do func(lie bool) error) error {
	fault := s.nextFault(kind, name)
	if fault.Hang {
		<-ctx.Done()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err := check(name)
	if err == nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", checkpoints.ErrUnavailable, ctx.Err())
	}
	if err == nil && (fault.Err == nil || fault.Late) {
		err = do(fault.Lie)
	}
	if err = cmp.Or(fault.Err, err); err != nil {
		return fmt.Errorf("%s %s: %w", kind, name, err)
	}
	return nil
}

// nextFault counts a call and returns its fault.
func (s *Store) nextFault(kind, name string) Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ops++
	if s.inject == nil {
		return Fault{}
	}
	return s.inject(Op{s.ops, kind, name})
}

// flipBit returns a copy with one bit changed.
func flipBit(content []byte) []byte {
	content = append([]byte{}, content...)
	if n := len(content); n > 0 {
		content[n/2] ^= 1
	}
	return content
}

// Close implements checkpoints.Store. The objects stay, since several users may hold the same
// store.
func (s *Store) Close() {}

// Put implements checkpoints.Store.
func (s *Store) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	_, seekErr := body.Seek(0, io.SeekStart)
	content, readErr := io.ReadAll(body)
	return s.runOp(ctx, "put", name, checkpoints.CheckName, func(lie bool) error {
		if err := errors.Join(seekErr, readErr); err != nil {
			return fmt.Errorf("%w: read body: %w", checkpoints.ErrUnavailable, err)
		}
		if have := sha256.Sum256(content); int64(len(content)) != size || sum != nil && !bytes.Equal(have[:], sum) {
			return fmt.Errorf("%w: the body has %d bytes and SHA-256 %x, want %d and %x",
				checkpoints.ErrCorrupt, len(content), have, size, sum)
		}
		if _, ok := s.objects[name]; ok && ifAbsent {
			return checkpoints.ErrExist
		}
		if lie {
			content = flipBit(content)
		}
		s.objects[name] = object{content, time.Now()}
		return nil
	})
}

// Open implements checkpoints.Store.
func (s *Store) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	r := &reader{ctx: ctx}
	err := s.runOp(ctx, "open", name, checkpoints.CheckName, func(lie bool) error {
		o, err := s.findObject(name)
		if lie {
			o.content = flipBit(o.content)
		}
		r.r.Reset(o.content) // objects are replaced, never changed
		return err
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Stat implements checkpoints.Store.
func (s *Store) Stat(ctx context.Context, name string) (info checkpoints.Info, err error) {
	err = s.runOp(ctx, "stat", name, checkpoints.CheckName, func(lie bool) error {
		o, err := s.findObject(name)
		if info = o.describeAs(name); lie {
			info.Size++
		}
		return err
	})
	return info, err
}

func (s *Store) findObject(name string) (object, error) {
	o, ok := s.objects[name]
	if !ok {
		return object{}, checkpoints.ErrNotExist
	}
	return o, nil
}

func (o object) describeAs(name string) checkpoints.Info {
	return checkpoints.Info{Name: name, Size: int64(len(o.content)), Modified: o.modified}
}

// List implements checkpoints.Store.
func (s *Store) List(ctx context.Context, prefix string) (list []checkpoints.Info, err error) {
	err = s.runOp(ctx, "list", prefix, checkpoints.CheckPrefix, func(lie bool) error {
		for name, o := range s.objects {
			if strings.HasPrefix(name, prefix) {
				list = append(list, o.describeAs(name))
			}
		}
		slices.SortFunc(list, func(a, b checkpoints.Info) int { return cmp.Compare(a.Name, b.Name) })
		if lie {
			list = list[:max(0, len(list)-1)]
		}
		return nil
	})
	return list, err
}

// Delete implements checkpoints.Store.
func (s *Store) Delete(ctx context.Context, name string) error {
	return s.runOp(ctx, "delete", name, checkpoints.CheckName, func(lie bool) error {
		if !lie {
			delete(s.objects, name)
		}
		return nil
	})
}

type reader struct {
	ctx context.Context
	r   bytes.Reader
}

func (r *reader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, fmt.Errorf("%w: %w", checkpoints.ErrUnavailable, err)
	}
	return r.r.Read(p)
}

func (r *reader) Close() error { return nil }
