package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Store is a bucket, or the objects of a bucket whose names begin with a prefix.
type Store struct {
	core      minio.Core
	transport *http.Transport
	bucket    string
	prefix    string // empty, or ends with a slash
	partSize  int64
	parallel  int
	attempts  int
}

var (
	_ checkpoints.Store   = (*Store)(nil)
	_ checkpoints.Sweeper = (*Store)(nil)
)

// Open finds the credentials (ErrDenied if there are none) and returns a store. It does not contact
// the server, except to get a session: a missing bucket is an error of the first operation.
func Open(ctx context.Context, c Config) (*Store, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	host, secure, err := c.serverAddress()
	if err != nil {
		return nil, err
	}
	trust, err := c.readAuthorities()
	if err != nil {
		return nil, fmt.Errorf("open s3://%s: %w: %w", c.Bucket, checkpoints.ErrRefused, err)
	}
	found, err := c.findCredentials(ctx)
	if err != nil {
		return nil, fmt.Errorf("open s3://%s: %w", c.Bucket, err)
	}
	transport := newTransport(c.Stall, trust)
	client, err := minio.New(host, c.clientOptions(transport, secure, found))
	if err != nil {
		return nil, fmt.Errorf("open s3://%s: %w", c.Bucket, wrapError(err))
	}
	s := &Store{
		core: minio.Core{Client: client}, transport: transport, bucket: c.Bucket, partSize: c.PartSize, parallel: c.Parallel,
		attempts: c.Attempts,
	}
	if c.Prefix != "" {
		s.prefix = c.Prefix + "/"
	}
	return s, nil
}

// Close implements checkpoints.Store: it closes idle connections. Calls in progress go on.
func (s *Store) Close() { s.transport.CloseIdleConnections() }

// URL implements checkpoints.Store.
func (s *Store) URL() string {
	return strings.TrimSuffix("s3://"+s.bucket+"/"+s.prefix, "/")
}

func (s *Store) objectKey(name string) string { return s.prefix + name }

func checkRequest(ctx context.Context, name string) error {
	if err := checkpoints.CheckName(name); err != nil {
		return err
	}
	return ctx.Err()
}

// Stat implements checkpoints.Store.
func (s *Store) Stat(ctx context.Context, name string) (checkpoints.Info, error) {
	err := checkRequest(ctx, name)
	var info minio.ObjectInfo
	if err == nil {
		info, err = s.core.StatObject(ctx, s.bucket, s.objectKey(name), minio.StatObjectOptions{})
	}
	if err != nil {
		return checkpoints.Info{}, fmt.Errorf("stat %s: %w", name, wrapError(s.findMissing(ctx, name, err)))
	}
	return checkpoints.Info{Name: name, Size: info.Size, Modified: info.LastModified}, nil
}

// List implements checkpoints.Store. It omits objects with names that CheckName refuses, such as
// placeholders of folders.
func (s *Store) List(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	list, err := s.ListAll(ctx, prefix)
	return slices.DeleteFunc(list, func(o checkpoints.Info) bool { return checkpoints.CheckName(o.Name) != nil }), err
}

// ListAll is List with the objects that cannot be opened, for readers that must not miss one.
func (s *Store) ListAll(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	err := errors.Join(checkpoints.CheckPrefix(prefix), ctx.Err())
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", prefix, wrapError(err))
	}
	var list []checkpoints.Info
	for o := range s.core.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.objectKey(prefix), Recursive: true}) {
		if o.Err != nil {
			return nil, fmt.Errorf("list %s: %w", prefix, wrapError(o.Err))
		}
		list = append(list, checkpoints.Info{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Modified: o.LastModified})
	}
	// The client's listing ends without an error when the context ends.
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("list %s: %w", prefix, wrapError(err))
	}
	slices.SortFunc(list, func(a, b checkpoints.Info) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

// Delete implements checkpoints.Store.
func (s *Store) Delete(ctx context.Context, name string) error {
	err := checkRequest(ctx, name)
	if err == nil {
		err = s.core.RemoveObject(ctx, s.bucket, s.objectKey(name), minio.RemoveObjectOptions{})
	}
	if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchKey {
		return fmt.Errorf("delete %s: %w", name, wrapError(err))
	}
	return nil
}

// Sweep implements checkpoints.Sweeper: it aborts multipart uploads of checkpoints that were never
// completed. Their parts cost money and appear in no listing. Uploads of other objects belong to
// other programs. MinIO lists only the uploads of one exact name, and removes old uploads
// automatically. Sweep goes on after an upload that it cannot abort, and returns the first error.
func (s *Store) Sweep(ctx context.Context, prefix string, before time.Time) (n int, err error) {
	if err := errors.Join(checkpoints.CheckPrefix(prefix), ctx.Err()); err != nil {
		return 0, fmt.Errorf("sweep %s: %w", prefix, wrapError(err))
	}
	key, id := "", ""
	for more := true; more; {
		page, listErr := s.core.ListMultipartUploads(ctx, s.bucket, s.objectKey(prefix), key, id, "", 1000)
		if listErr != nil {
			return n, fmt.Errorf("sweep %s: %w", prefix, wrapError(listErr))
		}
		for _, u := range page.Uploads {
			if !u.Initiated.Before(before) || !checkpoints.IsDir(path.Dir(u.Key)) {
				continue
			}
			abortErr := s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)
			if abortErr != nil && minio.ToErrorResponse(abortErr).Code != "NoSuchUpload" {
				err = cmp.Or(err, fmt.Errorf("sweep %s: %w", u.Key, wrapError(abortErr)))
				continue
			}
			n++
		}
		more, key, id = page.IsTruncated, page.NextKeyMarker, page.NextUploadIDMarker
	}
	return n, err
}
