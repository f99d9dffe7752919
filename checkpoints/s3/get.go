package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/minio/minio-go/v7"
)

// Open implements checkpoints.Store. A download that breaks off continues where it was, unless the
// object has changed.
func (s *Store) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	return s.OpenAt(ctx, name, 0)
}

// OpenAt is Open without the bytes before an offset, which lies inside the object.
func (s *Store) OpenAt(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	r := &reader{s: s, ctx: ctx, name: name, offset: offset}
	err := checkRequest(ctx, name)
	if err == nil {
		err = r.requestRest()
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, wrapError(s.findMissing(ctx, name, err)))
	}
	return r, nil
}

// reader reads one version of an object. The length is known in advance, so an early end is a
// connection error.
type reader struct {
	s      *Store
	ctx    context.Context
	name   string
	body   io.ReadCloser
	etag   string // of the version; empty: the download cannot continue
	offset int64
	breaks int // since the last byte
}

// requestRest sets body to the bytes from offset on. It checks the answer, because a server may
// ignore conditions and ranges.
func (r *reader) requestRest() error {
	var options minio.GetObjectOptions
	if r.offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", r.offset))
	}
	body, info, header, err := r.s.core.GetObject(r.ctx, r.s.bucket, r.s.objectKey(r.name), options)
	rest := fmt.Sprintf("bytes %d-%d/%d", r.offset, r.offset+info.Size-1, r.offset+info.Size)
	switch {
	case err != nil:
		return err
	case r.etag != "" && info.ETag != r.etag:
		return errors.Join(errors.New("the object has changed"), body.Close())
	case r.offset > 0 && header.Get("Content-Range") != rest:
		return errors.Join(errors.New("the server does not send the requested range"), body.Close())
	}
	r.body, r.etag = body, info.ETag
	return nil
}

func (r *reader) Read(p []byte) (n int, err error) {
	for n == 0 && err == nil && len(p) > 0 {
		// The client closes the connection a little after its context has ended. Data that arrived
		// by then must not be returned.
		if err = r.ctx.Err(); err != nil {
			break
		}
		if n, err = r.body.Read(p); n > 0 {
			r.offset, r.breaks = r.offset+int64(n), 0
		}
		if err != nil && err != io.EOF {
			err = r.resumeAfter(err)
		}
	}
	if err != nil && err != io.EOF {
		err = fmt.Errorf("read %s: %w", r.name, wrapError(err))
	}
	return n, err
}

// resumeAfter replaces a broken body, or returns the cause of the break.
func (r *reader) resumeAfter(cause error) error {
	if r.breaks++; r.breaks >= r.s.attempts || r.etag == "" || r.ctx.Err() != nil {
		return cause
	}
	_ = r.body.Close() // it has failed already
	if err := r.requestRest(); err != nil {
		// The kind of err, such as a missing object, would make the part that was read look
		// damaged.
		return fmt.Errorf("%w; continue at byte %d: %s", cmp.Or(r.ctx.Err(), cause), r.offset, err.Error())
	}
	return nil
}

func (r *reader) Close() error {
	r.etag = ""
	return r.body.Close()
}
