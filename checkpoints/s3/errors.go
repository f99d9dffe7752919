package s3

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// wrapError wraps err with the matching error of package checkpoints, unless err has one.
func wrapError(err error) error {
	if checkpoints.HasKind(err) {
		return err
	}
	var answer minio.ErrorResponse
	if !errors.As(err, &answer) {
		return fmt.Errorf("%w: %w", checkpoints.ErrUnavailable, err)
	}
	switch {
	case answer.StatusCode == 0 && answer.Code == "InternalError":
		// the client cannot read an answer with status 200
		return fmt.Errorf("%w: the answer is not from an S3 server; check the endpoint and proxies: %w",
			checkpoints.ErrRefused, err)
	case answer.StatusCode == http.StatusRequestEntityTooLarge:
		return fmt.Errorf("%w: a proxy refuses objects of this size; it must let bodies of %d MiB pass (HTTP 413)",
			checkpoints.ErrRefused, DefaultConfig().PartSize>>20)
	}
	return fmt.Errorf("%w: %w (HTTP %d, %s)", errorKind(answer), err, answer.StatusCode, answer.Code)
}

// errorKind maps the answer of a server to an error of package checkpoints: by its code where the
// code says more than the HTTP status.
func errorKind(answer minio.ErrorResponse) error {
	switch code := answer.Code; {
	case code == "NoSuchUpload", code == "RequestTimeout", code == "IncompleteBody", code == "RequestTimeTooSkewed":
		return checkpoints.ErrUnavailable // a new attempt can succeed
	case strings.Contains(code, "Quota"), strings.Contains(code, "StorageFull"), code == "InsufficientStorage":
		return checkpoints.ErrFull
	case code == "BadDigest", code == "InvalidDigest", code == "XAmzContentSHA256Mismatch",
		strings.Contains(code, "ChecksumMismatch"):
		return checkpoints.ErrCorrupt
	case code == "InvalidBucketName":
		return checkpoints.ErrNotExist
	case strings.Contains(code, "Token"), code == "InvalidAccessKeyId":
		return checkpoints.ErrDenied // such as ExpiredToken, which comes with status 400
	}
	switch answer.StatusCode {
	case http.StatusNotFound:
		return checkpoints.ErrNotExist
	case http.StatusPreconditionFailed:
		return checkpoints.ErrExist
	case http.StatusUnauthorized, http.StatusForbidden:
		return checkpoints.ErrDenied
	case http.StatusInsufficientStorage:
		return checkpoints.ErrFull
	case http.StatusMovedPermanently, http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return checkpoints.ErrRefused
	}
	return checkpoints.ErrUnavailable
}

// answerOf returns the server's answer in an error, or the zero value.
func answerOf(err error) minio.ErrorResponse {
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	return answer
}
