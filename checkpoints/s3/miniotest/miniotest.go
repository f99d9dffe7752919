// Package miniotest runs a MinIO server for the time of a test.
package miniotest

import (
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
)

// Server is a running MinIO server. Its methods end the test on errors.
type Server struct {
	*minio.Server
	t *testing.T
}

// Start starts the program binary, and skips the test if binary is empty.
func Start(t *testing.T, binary string) *Server {
	t.Helper()
	if binary == "" {
		t.Skip(minio.Variable + " does not name a MinIO server; scripts/minio.sh makes one (or: make test-s3)")
	}
	server, err := minio.Start(t.Context(), binary)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("the server's output:\n%s", server.Output())
		}
	})
	return &Server{server, t}
}

// Restart starts the server again after Kill.
func (s *Server) Restart() {
	s.t.Helper()
	if err := s.Server.Restart(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// MakeBucket makes an empty bucket.
func (s *Server) MakeBucket(name string) {
	s.t.Helper()
	if err := s.Server.MakeBucket(name); err != nil {
		s.t.Fatal(err)
	}
}
