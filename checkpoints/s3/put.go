package s3

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

const (
	checksumHeader    = "X-Amz-Checksum-Sha256"
	partHeader        = "X-Amz-Checksum-Crc32c" // of a part
	algorithmHeader   = "X-Amz-Checksum-Algorithm"
	maxParts          = 10_000 // limit of the protocol
	abortTimeout      = 10 * time.Second
	checksumAlgorithm = "CRC32C" // of parts
)

// Put implements checkpoints.Store. Put hashes the whole body unless the caller does. The server
// checks the SHA-256 of an object that is sent in one request, and the CRC32C of each part of a
// larger object.
func (s *Store) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	err := s.putObject(ctx, name, body, size, sum, ifAbsent)
	for attempt := 1; attempt < s.attempts && isContended(err); attempt++ {
		select {
		case <-ctx.Done(): // the next attempt reports it
		case <-time.After(time.Second + rand.N(time.Second/2<<min(attempt, 4))):
		}
		err = s.putObject(ctx, name, body, size, sum, ifAbsent)
	}
	if err != nil {
		return fmt.Errorf("put %s: %w", name, wrapError(err))
	}
	return nil
}

// isContended tells whether a write has met another one to the same name. Amazon S3 answers 409 to
// a conditional write then. Google Cloud Storage and Cloudflare R2 take one write a second, and
// answer 429, which the client library retries for less than that second.
func isContended(err error) bool {
	status := answerOf(err).StatusCode
	return status == http.StatusTooManyRequests || status == http.StatusConflict && !errors.Is(err, checkpoints.ErrExist)
}

func (s *Store) putObject(
	ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool,
) error {
	if err := checkRequest(ctx, name); err != nil {
		return err
	}
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("seek body: %w", err)
	}
	// Not every server implements conditional writes, and some ignore the condition. So Put always
	// asks first. The condition then decides between writers at the same time.
	if ifAbsent {
		if _, err := s.Stat(ctx, name); err == nil {
			return checkpoints.ErrExist
		} else if !errors.Is(err, checkpoints.ErrNotExist) && !errors.Is(err, checkpoints.ErrDenied) {
			return err
		}
	}
	u := &upload{
		s: s, key: s.objectKey(name), body: body, size: size, want: sum, hash: sha256.New(), ifAbsent: ifAbsent,
	}
	send := u.sendMultipart
	if size <= s.partSize {
		send = u.sendWhole
	}
	return s.resolveConflict(ctx, name, ifAbsent, send(ctx))
}

// resolveConflict finds the result of a conditional write that the server refused because of
// another write at the same time.
func (s *Store) resolveConflict(ctx context.Context, name string, ifAbsent bool, err error) error {
	if !ifAbsent || answerOf(err).StatusCode != http.StatusConflict {
		return err
	}
	if _, statErr := s.Stat(ctx, name); statErr == nil {
		return fmt.Errorf("%w: %w", checkpoints.ErrExist, err)
	}
	return fmt.Errorf("%w: %w", checkpoints.ErrUnavailable, err)
}

// upload is one object that is being sent.
type upload struct {
	s        *Store
	key      string
	body     io.Reader
	size     int64
	want     []byte // SHA-256 of the body, or nil
	hash     hash.Hash
	ifAbsent bool
}

// publish sends the request that makes the object visible: with the condition that no such object
// exists, and again without it if the server does not implement conditional writes.
func (u *upload) publish(send func(minio.PutObjectOptions) error) error {
	var o minio.PutObjectOptions
	if !u.ifAbsent {
		return send(o)
	}
	o.SetMatchETagExcept("*")
	if err := send(o); answerOf(err).StatusCode != http.StatusNotImplemented {
		return err
	}
	return send(minio.PutObjectOptions{})
}

// readBody reads len(p) bytes of the body; fewer are ErrCorrupt.
func (u *upload) readBody(p []byte) error {
	_, err := io.ReadFull(u.body, p)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w: the body has fewer than the announced %d bytes", checkpoints.ErrCorrupt, u.size)
	} else if err != nil {
		return fmt.Errorf("read body: %w", err)
	}
	if u.want != nil {
		u.hash.Write(p)
	}
	return nil
}

// verifyBody checks that the body has ended and has the expected hash. It runs before the object
// becomes visible.
func (u *upload) verifyBody() error {
	if n, err := io.ReadFull(u.body, make([]byte, 1)); n > 0 {
		return fmt.Errorf("%w: the body has more than the announced %d bytes", checkpoints.ErrCorrupt, u.size)
	} else if err != io.EOF {
		return fmt.Errorf("read body: %w", err)
	}
	if have := u.hash.Sum(nil); u.want != nil && !bytes.Equal(have, u.want) {
		return fmt.Errorf("%w: the body has SHA-256 %x, want %x", checkpoints.ErrCorrupt, have, u.want)
	}
	return nil
}

// sendWhole sends the object in one request.
func (u *upload) sendWhole(ctx context.Context) error {
	buffer := make([]byte, u.size)
	if err := u.readBody(buffer); err != nil {
		return err
	}
	if err := u.verifyBody(); err != nil {
		return err
	}
	sum := u.want
	if sum == nil {
		sent := sha256.Sum256(buffer)
		sum = sent[:]
	}
	return u.publish(func(o minio.PutObjectOptions) error {
		o.DisableContentSha256 = true // no streaming signature: the request signs the hash in front
		o.UserMetadata = map[string]string{checksumHeader: base64.StdEncoding.EncodeToString(sum)}
		body := newRewindableBody(buffer)
		defer body.release()
		_, err := u.s.core.PutObject(ctx, u.s.bucket, u.key, body, u.size, "", hex.EncodeToString(sum), o)
		return err
	})
}

// sendMultipart sends the object in parts, which become visible together.
func (u *upload) sendMultipart(ctx context.Context) (err error) {
	id, err := u.s.core.NewMultipartUpload(ctx, u.s.bucket, u.key, minio.PutObjectOptions{
		UserMetadata: map[string]string{algorithmHeader: checksumAlgorithm}})
	if err != nil {
		return fmt.Errorf("begin upload: %w", err)
	}
	defer func() {
		if err != nil {
			// The server charges for the parts until the upload is aborted, so abort it even if the
			// caller's context has ended.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
			defer cancel()
			if abortErr := u.s.core.AbortMultipartUpload(ctx, u.s.bucket, u.key, id); abortErr != nil {
				err = fmt.Errorf("%w (its parts remain: %w)", err, abortErr)
			}
		}
	}()
	done, err := u.sendParts(ctx, id)
	if err != nil {
		return err
	}
	if err := u.verifyBody(); err != nil {
		return err
	}
	if err := u.publish(func(o minio.PutObjectOptions) error {
		_, err := u.s.core.CompleteMultipartUpload(ctx, u.s.bucket, u.key, id, done, o)
		return err
	}); err != nil {
		return fmt.Errorf("complete upload: %w", err)
	}
	return nil
}

// sendParts reads the body part by part and sends several parts at the same time, while it hashes
// the next one.
func (u *upload) sendParts(ctx context.Context, id string) ([]minio.CompletePart, error) {
	// rounded up, so that there are at most maxParts parts
	size := max(u.s.partSize, (u.size+maxParts-1)/maxParts)
	done := make([]minio.CompletePart, (u.size+size-1)/size)
	free := make(chan []byte, min(u.s.parallel, len(done)))
	for range cap(free) {
		free <- nil // buffers are allocated on first use
	}
	sending, sendCtx := errgroup.WithContext(ctx)
	for i := range done {
		var buffer []byte
		select {
		case buffer = <-free:
		case <-sendCtx.Done():
		}
		if sendCtx.Err() != nil {
			break
		}
		if buffer == nil {
			buffer = make([]byte, size)
		}
		p := buffer[:min(size, u.size-int64(i)*size)]
		if err := u.readBody(p); err != nil {
			sending.Go(func() error { return err })
			break
		}
		sending.Go(func() error {
			part, err := u.sendPart(sendCtx, id, i+1, p)
			if err != nil {
				return fmt.Errorf("send part %d: %w", i+1, err)
			}
			done[i] = minio.CompletePart{
				PartNumber: part.PartNumber, ETag: part.ETag, ChecksumCRC32C: part.ChecksumCRC32C,
			}
			free <- buffer
			return nil
		})
	}
	if err := sending.Wait(); err != nil {
		return nil, err
	}
	return done, ctx.Err()
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sendPart sends one part with a CRC32C, which the server checks. The signature does not cover the
// content: its SHA-256 is in the manifest of the checkpoint, whose request is signed with its hash.
func (u *upload) sendPart(ctx context.Context, id string, number int, p []byte) (minio.ObjectPart, error) {
	sum := binary.BigEndian.AppendUint32(nil, crc32.Checksum(p, castagnoli))
	body := newRewindableBody(p)
	defer body.release()
	return u.s.core.PutObjectPart(ctx, u.s.bucket, u.key, id, number, body, int64(len(p)), minio.PutObjectPartOptions{
		CustomHeader:         http.Header{partHeader: {base64.StdEncoding.EncodeToString(sum)}},
		DisableContentSha256: true,
	})
}

// PutPlain stores an object with the client library's own upload, without a hash of the whole.
// Benchmarks compare Put with it.
func (s *Store) PutPlain(ctx context.Context, name string, body io.Reader, size int64) error {
	if err := checkRequest(ctx, name); err != nil {
		return fmt.Errorf("put %s: %w", name, wrapError(err))
	}
	_, err := s.core.Client.PutObject(ctx, s.bucket, s.objectKey(name), body, size, minio.PutObjectOptions{})
	if err != nil {
		return fmt.Errorf("put %s: %w", name, wrapError(err))
	}
	return nil
}
