package s3

import (
	"context"
	"errors"
	"fmt"

	"github.com/minio/minio-go/v7"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// CopyFrom lets the server copy an object of a known size from another store, under the same name.
// It returns errors.ErrUnsupported unless both stores are on one server. S3 copies at most 5 GB in
// this way, and needs this store's right to read the other one.
func (s *Store) CopyFrom(ctx context.Context, from checkpoints.Store, name string, size int64) error {
	source, isS3 := from.(*Store)
	if !isS3 || source.core.EndpointURL().String() != s.core.EndpointURL().String() {
		return errors.ErrUnsupported
	}
	err := checkRequest(ctx, name)
	if err == nil {
		_, err = s.core.Client.CopyObject(ctx, minio.CopyDestOptions{Bucket: s.bucket, Object: s.objectKey(name)},
			minio.CopySrcOptions{Bucket: source.bucket, Object: source.objectKey(name)})
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", name, wrapError(err))
	}
	// S3 may report a failed copy in the body of a successful answer, so look at the result.
	info, err := s.Stat(ctx, name)
	if err == nil && info.Size != size {
		err = fmt.Errorf("copy %s: %w: %d bytes, want %d", name, checkpoints.ErrCorrupt, info.Size, size)
	}
	return err
}
