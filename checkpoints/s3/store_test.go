package s3

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7"
	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// config returns the configuration for a server on this machine.
func config(endpoint string) Config {
	c := DefaultConfig()
	c.Endpoint, c.Bucket, c.Prefix = endpoint, "bucket", "some/prefix"
	c.AccessKey, c.SecretKey = "ringleader", "not-a-secret"
	c.PartSize = minPart
	return c
}

func open(t *testing.T, c Config) *Store {
	t.Helper()
	s, err := Open(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// serve runs an HTTP server until the test ends.
func serve(t *testing.T, h http.Handler) Config {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return config(server.URL)
}

// TestStore runs against an imitation of S3, which checks no signatures and hashes, and no
// conditions of multipart uploads. TestMinIO runs against a real server.
func TestStore(t *testing.T) {
	storetest.Run(t, func(t *testing.T) checkpoints.Store {
		backend := s3mem.New()
		if err := backend.CreateBucket("bucket"); err != nil {
			t.Fatal(err)
		}
		return open(t, serve(t, gofakes3.New(backend, gofakes3.WithLogger(gofakes3.DiscardLog())).Server()))
	}, storetest.BigRace)
}

// TestSweep checks that Sweep aborts old uploads of checkpoints under its prefix, and keeps uploads
// of other programs.
func TestSweep(t *testing.T) {
	backend := s3mem.New()
	if err := backend.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	s := open(t, serve(t, gofakes3.New(backend, gofakes3.WithLogger(gofakes3.DiscardLog())).Server()))
	for _, name := range []string{"run/step-00000001-00000000/model", "run/step-00000002-00000000/model", "run/step-00000002-00000000/optimizer", "run/video", "other/model"} {
		if _, err := s.core.NewMultipartUpload(t.Context(), s.bucket, s.objectKey(name), minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, sweep := range []struct {
		before time.Time
		want   int
	}{{time.Now().Add(-time.Hour), 0}, {time.Now().Add(time.Minute), 3}, {time.Now().Add(time.Minute), 0}} {
		if n, err := s.Sweep(t.Context(), "run/", sweep.before); n != sweep.want || err != nil {
			t.Errorf("uploads from before %v: gave up %d, %v; want %d", sweep.before, n, err, sweep.want)
		}
	}
	page, err := s.core.ListMultipartUploads(t.Context(), s.bucket, "", "", "", "", 10)
	if err != nil || len(page.Uploads) != 2 || page.Uploads[0].Key != s.objectKey("other/model") || page.Uploads[1].Key != s.objectKey("run/video") {
		t.Errorf("left are %+v, %v; want other/model and run/video", page.Uploads, err)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

func TestServerAway(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := config("http://" + l.Addr().String())
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	c.Attempts = 2
	s := open(t, c)
	wantError(t, storetest.Put(t.Context(), s, "x", nil, false), checkpoints.ErrUnavailable)
	_, err = s.List(t.Context(), "")
	wantError(t, err, checkpoints.ErrUnavailable)
}

// Requests to a server that accepts connections but never answers must end.
func TestServerSilent(t *testing.T) {
	silence := make(chan struct{})
	c := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-silence }))
	defer close(silence)
	c.Stall, c.Attempts = 50*time.Millisecond, 2
	s := open(t, c)
	_, err := s.Stat(t.Context(), "x")
	wantError(t, err, checkpoints.ErrUnavailable)
	wantError(t, storetest.Put(t.Context(), s, "x", storetest.Content(storetest.Big, 1), false), checkpoints.ErrUnavailable)
}

// A body that ends early or stalls is ErrUnavailable, not a short object.
func TestBodyCut(t *testing.T) {
	stop := make(chan struct{})
	c := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "1000000")
		w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
		_, _ = w.Write(make([]byte, 1000))
		_ = http.NewResponseController(w).Flush()
		if strings.HasSuffix(r.URL.Path, "stalled") {
			<-stop
		}
		panic(http.ErrAbortHandler)
	}))
	defer close(stop)
	c.Stall = 100 * time.Millisecond
	s := open(t, c)
	for _, name := range []string{"cut", "stalled"} {
		r, err := s.Open(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		n, err := io.Copy(io.Discard, r)
		if n != 1000 || !errors.Is(err, checkpoints.ErrUnavailable) {
			t.Errorf("%s: read %d bytes, %v; want 1000 and ErrUnavailable", name, n, err)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestContendedWrite has a server that refuses all requests of the first attempt.
func TestContendedWrite(t *testing.T) {
	for _, status := range []int{http.StatusConflict, http.StatusTooManyRequests} {
		var isRefused, hasAskedAgain atomic.Bool
		s := open(t, serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPut {
				hasAskedAgain.Store(isRefused.Load())
				w.WriteHeader(http.StatusNotFound)
			} else if !hasAskedAgain.Load() {
				isRefused.Store(true)
				w.WriteHeader(status)
			}
		})))
		s.attempts = 2
		if err := storetest.Put(t.Context(), s, "x", []byte("content"), true); err != nil || !isRefused.Load() {
			t.Errorf("after %d: %v", status, err)
		}
	}
}

func TestConflict(t *testing.T) {
	for there, want := range map[bool]error{true: checkpoints.ErrExist, false: checkpoints.ErrUnavailable} {
		s := open(t, serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodPut:
				if r.Header.Get("If-None-Match") != "*" {
					t.Error("the write is not conditional")
				}
				w.WriteHeader(http.StatusConflict)
			case !there:
				w.WriteHeader(http.StatusNotFound)
			default:
				w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
			}
		})))
		s.attempts = 1
		wantError(t, storetest.Put(t.Context(), s, "x", []byte("content"), true), want)
	}
}

func TestKind(t *testing.T) {
	for _, test := range []struct {
		status int
		code   string
		want   error
	}{
		{404, "NoSuchKey", checkpoints.ErrNotExist}, {404, "NoSuchBucket", checkpoints.ErrNotExist}, {404, "NoSuchUpload", checkpoints.ErrUnavailable},
		{412, "PreconditionFailed", checkpoints.ErrExist}, {403, "AccessDenied", checkpoints.ErrDenied}, {403, "SignatureDoesNotMatch", checkpoints.ErrDenied},
		{401, "Unauthorized", checkpoints.ErrDenied}, {507, "XMinioStorageFull", checkpoints.ErrFull}, {400, "XMinioAdminBucketQuotaExceeded", checkpoints.ErrFull},
		{403, "QuotaExceeded", checkpoints.ErrFull}, {400, "BadDigest", checkpoints.ErrCorrupt}, {400, "XAmzContentSHA256Mismatch", checkpoints.ErrCorrupt},
		{400, "InvalidArgument", checkpoints.ErrRefused}, {501, "NotImplemented", checkpoints.ErrRefused},
		{301, "PermanentRedirect", checkpoints.ErrRefused}, {413, "413 Request Entity Too Large", checkpoints.ErrRefused}, {0, "InternalError", checkpoints.ErrRefused},
		{400, "AuthorizationHeaderMalformed", checkpoints.ErrRefused},
		{400, "ExpiredToken", checkpoints.ErrDenied}, {400, "RequestTimeout", checkpoints.ErrUnavailable}, {403, "RequestTimeTooSkewed", checkpoints.ErrUnavailable}, {503, "SlowDown", checkpoints.ErrUnavailable}, {500, "InternalError", checkpoints.ErrUnavailable}, {409, "OperationAborted", checkpoints.ErrUnavailable},
	} {
		err := wrapError(minio.ErrorResponse{StatusCode: test.status, Code: test.code})
		if !errors.Is(err, test.want) {
			t.Errorf("%d %s: %v, want %v", test.status, test.code, err, test.want)
		}
	}
	if err := wrapError(context.Canceled); !errors.Is(err, context.Canceled) || !errors.Is(err, checkpoints.ErrUnavailable) {
		t.Errorf("cancelled: %v", err)
	}
}
