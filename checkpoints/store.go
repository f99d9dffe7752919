// Package checkpoints writes the state of a training to a store and reads it back. A checkpoint is
// a directory of files that other programs can read, and a manifest with the size and hash of each
// file. Load returns a state only after it has verified every hash.
//
// Begin with Write and LoadNewest, and with a Store of checkpoints/file or checkpoints/s3.
package checkpoints

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// Errors that every store wraps, so that callers can tell failures apart with errors.Is.
var (
	ErrNotExist = object.ErrNotExist
	ErrExist    = object.ErrExist
	ErrDenied   = object.ErrDenied
	// ErrRefused means that the store does not support the request. A repetition also fails.
	ErrRefused     = object.ErrRefused
	ErrUnavailable = object.ErrUnavailable
	ErrFull        = object.ErrFull
	// ErrCorrupt means that the bytes do not match their hash, size or format.
	ErrCorrupt = object.ErrCorrupt
)

// ErrOtherJob refuses a job a store that has the checkpoints of another job. Stores do not return
// it.
var ErrOtherJob = errors.New("in use")

// HasKind reports whether err wraps one of the errors of a store.
func HasKind(err error) bool {
	return slices.ContainsFunc([]error{
		ErrNotExist, ErrExist, ErrDenied, ErrRefused, ErrUnavailable, ErrFull, ErrCorrupt,
	}, func(kind error) bool { return errors.Is(err, kind) })
}

// Info describes one object.
type Info struct {
	Name     string // slash-separated, relative to the root of the store
	Size     int64
	Modified time.Time // by the clock of the store, to the second at least
}

// Store holds checkpoints and data sets: a flat map from names to immutable bytes. The backends are
// in checkpoints/file, checkpoints/s3 and checkpoints/mem; checkpoints/storetest is the conformance
// suite.
//
// Methods may be called from several goroutines. Every method is bounded by its context and wraps
// one of the errors above; if the context ends, the error is ErrUnavailable and the error of the
// context. Readers see a whole object or none. Names must pass CheckName; other names are
// ErrDenied.
type Store interface {
	// URL returns the address that the store was opened with, without secrets.
	URL() string
	// Put writes an object of the given size and SHA-256 (32 bytes, or nil if the caller hashes the
	// content while Put reads it). Content that differs from them is ErrCorrupt and is not stored.
	// Put replaces an object of that name. With ifAbsent it keeps an existing object and returns
	// ErrExist; after a failed connection the existing object may come from an earlier attempt of
	// the same call. Put reads body from its start, and again if it retries.
	Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sha256 []byte, ifAbsent bool) error
	// Open reads an object. The caller closes the reader. Reading fails when ctx ends.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// Stat describes an object.
	Stat(ctx context.Context, name string) (Info, error)
	// List returns the objects whose names start with prefix, sorted by name.
	List(ctx context.Context, prefix string) ([]Info, error)
	// Delete removes an object. Deleting a missing object is no error.
	Delete(ctx context.Context, name string) error
	// Close releases idle connections and other resources. The opener of the store calls it after
	// the last call. Readers that are still open stay readable.
	Close()
}
