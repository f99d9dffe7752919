package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// refusals are the errors of a path or an operation that the file system will never accept. Waiting
// for them to pass, as for an outage, would never end.
var refusals = []error{syscall.ENAMETOOLONG, syscall.ELOOP, syscall.EINVAL, syscall.EILSEQ, errors.ErrUnsupported}

// wrapError wraps err with the matching error of package checkpoints, unless err has one.
func wrapError(err error) error {
	if checkpoints.HasKind(err) {
		return err
	}
	kind := checkpoints.ErrUnavailable
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		kind = checkpoints.ErrNotExist
	case errors.Is(err, fs.ErrExist), errors.Is(err, syscall.EISDIR):
		kind = checkpoints.ErrExist
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EBUSY):
		kind = checkpoints.ErrDenied // EBUSY: a file is in use, and says nothing about the others
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), errors.Is(err, syscall.EFBIG):
		kind = checkpoints.ErrFull
	case slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) }):
		kind = checkpoints.ErrRefused
		if ofPath, ok := errors.AsType[*fs.PathError](err); ok {
			ofPath.Path = clipPath(ofPath.Path)
		}
	case strings.HasSuffix(err.Error(), "path escapes from parent"): // os.Root has no name for it
		kind = checkpoints.ErrDenied
	}
	return fmt.Errorf("%w: %w", kind, err)
}

// clipPath leaves out the middle of a very long path. An error's cause comes after its paths, and
// the history of a job keeps only the beginning of an error.
func clipPath(path string) string {
	const ends = 70
	if len(path) <= 2*ends {
		return path
	}
	return strings.ToValidUTF8(path[:ends]+"..."+path[len(path)-ends:], "")
}

// contextReader returns an error when the context has ended.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, wrapError(err)
	}
	n, err := r.r.Read(p)
	if err != nil && err != io.EOF {
		err = wrapError(err)
	}
	return n, err
}
