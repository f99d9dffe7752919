// Package minio runs a MinIO server, which speaks the protocol of S3, as a child process.
package minio

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// Variable is the environment variable that names the server's binary. scripts/minio.sh makes one.
const Variable = "RINGLEADER_MINIO"

// startLimit bounds the wait for a server that starts.
const startLimit = time.Minute

// Server is a MinIO server on a free port of loopback, with its data in a temporary directory. Its
// methods are called by one goroutine.
type Server struct {
	Address   string // HOST:PORT, the same after a restart
	AccessKey string
	SecretKey string

	binary  string
	dir     string
	output  output
	process *exec.Cmd // nil while the server is stopped
}

// Start starts the program binary, and returns when it serves.
func Start(ctx context.Context, binary string) (*Server, error) {
	addresses, err := loopback.FreeAddresses(1)
	if err != nil {
		return nil, fmt.Errorf("start MinIO: %w", err)
	}
	dir, err := os.MkdirTemp("", "ringleader-minio-")
	if err != nil {
		return nil, fmt.Errorf("start MinIO: %w", err)
	}
	s := &Server{Address: addresses[0], AccessKey: "ringleader", SecretKey: rand.Text(), binary: binary, dir: dir}
	if err := s.Restart(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Restart starts the server again after Kill, and returns when it serves. A server that runs goes
// on.
func (s *Server) Restart(ctx context.Context) error {
	if err := s.Launch(); err != nil {
		return err
	}
	return s.waitReady(ctx)
}

// Launch starts the process, on the data that the server had stored, and does not wait until the
// server serves.
func (s *Server) Launch() error {
	if s.process != nil {
		return nil
	}
	process := exec.Command(s.binary, "server", "--address", s.Address, s.dataDir())
	process.Env = []string{"MINIO_ROOT_USER=" + s.AccessKey, "MINIO_ROOT_PASSWORD=" + s.SecretKey, "MINIO_BROWSER=off", "MINIO_UPDATE=off", "HOME=" + s.dir}
	process.Stdout, process.Stderr = &s.output, &s.output
	if err := process.Start(); err != nil {
		return fmt.Errorf("start MinIO: %w", err)
	}
	s.process = process
	return nil
}

// waitReady asks the server for its health until it is ready.
func (s *Server) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Second}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		answer, err := client.Get(s.Endpoint() + "/minio/health/ready")
		if err == nil {
			_ = answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				return nil
			}
			err = errors.New(answer.Status)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("start MinIO: the server is not ready: %w\n%s", err, s.Output())
		}
	}
}

// Kill ends the process with SIGKILL.
func (s *Server) Kill() {
	if s.process == nil {
		return
	}
	_ = s.process.Process.Kill() // fails if the process has ended already
	_ = s.process.Wait()         // reports the signal as an error
	s.process = nil
}

// Running tells whether the server was started and not killed since.
func (s *Server) Running() bool { return s.process != nil }

// Close ends the server and removes its data.
func (s *Server) Close() error {
	s.Kill()
	return os.RemoveAll(s.dir)
}

func (s *Server) dataDir() string { return filepath.Join(s.dir, "data") }

// MakeBucket makes an empty bucket: MinIO takes each directory below its data for a bucket.
func (s *Server) MakeBucket(name string) error {
	return os.MkdirAll(filepath.Join(s.dataDir(), name), 0o755)
}

// Endpoint is the server's URL.
func (s *Server) Endpoint() string { return "http://" + s.Address }

// Getenv returns the AWS variables with which clients reach the server. Other variables are empty.
func (s *Server) Getenv(name string) string { return s.Environment()[name] }

// Environment has the AWS variables with which clients reach the server.
func (s *Server) Environment() map[string]string {
	return map[string]string{
		"AWS_ENDPOINT_URL": s.Endpoint(), "AWS_REGION": "us-east-1",
		"AWS_ACCESS_KEY_ID": s.AccessKey, "AWS_SECRET_ACCESS_KEY": s.SecretKey, "AWS_SESSION_TOKEN": "",
	}
}

// Output is the text that the server has printed.
func (s *Server) Output() string { return s.output.text() }

// output collects text from the goroutines that exec.Cmd starts.
type output struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.all.Write(p)
}

func (o *output) text() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.all.String()
}
