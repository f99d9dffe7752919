package object

import (
	"context"
	"errors"
	"time"
)

// deniedPauses lie between the attempts at a read that the store denies.
var deniedPauses = []time.Duration{100 * time.Millisecond, 400 * time.Millisecond}

// RetryDenied repeats a read a few times while it returns ErrDenied, since a token that is being
// renewed or a policy that is being replaced denies reads for a moment.
func RetryDenied(ctx context.Context, read func() error) error {
	err := read()
	for _, pause := range deniedPauses {
		if !errors.Is(err, ErrDenied) {
			break
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return errors.Join(ErrUnavailable, ctx.Err())
		}
		err = read()
	}
	return err
}

// ReadOptional is Read for an object that need not exist. The caller may take an error that wraps
// ErrNotExist for its absence, but no other error.
//
// If the caller may not list the store, S3 denies a missing object just as it denies an existing
// one, and the error has both kinds. ReadOptional believes that answer only if it persists.
func ReadOptional(ctx context.Context, store Store, name string, most int64) (content []byte, err error) {
	err = RetryDenied(ctx, func() error {
		content, err = Read(ctx, store, name, most)
		return err
	})
	return content, err
}

// IsUnread reports whether a read has failed for a reason that says nothing about the object.
func IsUnread(err error) bool {
	return errors.Is(err, ErrDenied) || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrRefused)
}
