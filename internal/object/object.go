// Package object has what the readers and writers of single objects need of a store: its errors,
// the rule for names, and a part of its methods. Package checkpoints exports these, and documents
// the contract. They are defined here so that the packages beside this one need not import it.
package object

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// The errors of stores.
var (
	ErrNotExist    = errors.New("does not exist")
	ErrExist       = errors.New("exists already")
	ErrDenied      = errors.New("access denied")
	ErrRefused     = errors.New("request refused")
	ErrUnavailable = errors.New("store unavailable")
	ErrFull        = errors.New("store full")
	ErrCorrupt     = errors.New("corrupt")
)

// Store is checkpoints.Store without the methods that describe objects.
type Store interface {
	URL() string
	Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sha256 []byte, ifAbsent bool) error
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	Delete(ctx context.Context, name string) error
	Close()
}

// Info has the fields of checkpoints.Info, which must stay a type of that package.
type Info = struct {
	Name     string
	Size     int64
	Modified time.Time
}

// Lister is a Store that lists its objects. I is checkpoints.Info.
type Lister[I ~Info] interface {
	Store
	List(ctx context.Context, prefix string) ([]I, error)
}

// Sweeper is checkpoints.Sweeper.
type Sweeper interface {
	Sweep(ctx context.Context, prefix string, before time.Time) (int, error)
}

// CheckName implements checkpoints.CheckName.
func CheckName(name string) error {
	if name == "." || !fs.ValidPath(name) || len(name) > 900 {
		return fmt.Errorf("%w: object name %q: want slash-separated elements, none empty, \".\" or \"..\"",
			ErrDenied, name)
	}
	for element := range strings.SplitSeq(name, "/") {
		if len(element) > 255 || strings.HasPrefix(element, atomicfile.TempPrefix) {
			return fmt.Errorf("%w: object name %q: elements have at most 255 bytes and do not begin with %s",
				ErrDenied, name, atomicfile.TempPrefix)
		}
	}
	if strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f || r == '\\' }) {
		return fmt.Errorf("%w: object name %q: no control characters, no backslashes", ErrDenied, name)
	}
	return nil
}

// Read reads a whole object into memory. An object of more than most bytes is ErrCorrupt.
func Read(ctx context.Context, store Store, name string, most int64) (b []byte, err error) {
	r, err := store.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	b, err = io.ReadAll(io.LimitReader(r, most+1))
	if err == nil && int64(len(b)) > most {
		err = fmt.Errorf("%w: more than %d bytes", ErrCorrupt, most)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

// Write writes an object whose content is in memory.
func Write(ctx context.Context, store Store, name string, content []byte, ifAbsent bool) error {
	sum := sha256.Sum256(content)
	return store.Put(ctx, name, bytes.NewReader(content), int64(len(content)), sum[:], ifAbsent)
}
