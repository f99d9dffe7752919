package s3

import (
	"context"
	"fmt"

	"github.com/minio/minio-go/v7"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// findMissing completes the error of a request for one object. A server answers "access denied" for
// a missing object if the caller lacks s3:ListBucket, or has it for some prefixes only. So
// findMissing lists the object. If the listing lacks it, the error wraps ErrNotExist. If the
// listing is denied too, the object may be missing or unreadable, and the error wraps both
// ErrNotExist and ErrDenied.
func (s *Store) findMissing(ctx context.Context, name string, err error) error {
	if !isDenied(err) {
		return err
	}
	key := s.objectKey(name)
	options := minio.ListObjectsOptions{Prefix: key, Recursive: true, MaxKeys: 1}
	for o := range s.core.ListObjectsIter(ctx, s.bucket, options) {
		switch {
		case isDenied(o.Err):
			return fmt.Errorf("%w, or %w: without s3:ListBucket, the server does not say which",
				checkpoints.ErrNotExist, wrapError(err))
		case o.Err != nil:
			return o.Err // such as an unknown access key, which the answer to HEAD cannot name
		case o.Key == key:
			return err
		}
		break // names are sorted, so the object itself would come first
	}
	if ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w: the listing lacks it", checkpoints.ErrNotExist)
}

// isDenied reports whether the server refused a request for lack of a permission.
func isDenied(err error) bool { return answerOf(err).Code == minio.AccessDenied }
