package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestNewRemovesOldData: a coordinator must not continue the jobs of a killed cluster.
func TestNewRemovesOldData(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	noError(t, os.MkdirAll(filepath.Join(dir, "coordinator-0"), 0o755))
	c, err := New(Config{Dir: dir, Logs: filepath.Join(t.TempDir(), "logs")})
	noError(t, err)
	if _, err := os.Stat(c.DataDir("coordinator-0")); err == nil {
		t.Error("the data of an old coordinator is still there")
	}
	if info, err := os.Stat(c.tokenFile); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("token file: %v, %v", info, err)
	}
	noError(t, c.Stop())
}

// TestProcessFailsToStart: a coordinator cannot start, for example on a full disk. Start returns
// the last line of its log, and does not wait for a leader.
func TestProcessFailsToStart(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "program")
	noError(t, os.WriteFile(program, []byte("#!/bin/sh\necho no space left >&2\nexit 1\n"), 0o755))
	c, err := New(Config{Dir: filepath.Join(dir, "cluster"), Logs: filepath.Join(dir, "logs"), Program: program, Device: "cpu"})
	noError(t, err)
	err = c.Start(t.Context(), 1, 1)
	if err == nil || !strings.Contains(err.Error(), "ended unexpectedly: no space left") {
		t.Errorf("got %v", err)
	}
	noError(t, c.Stop())
}

// TestLanes: workers get --lanes, which errors about memory advise.
func TestLanes(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "program")
	noError(t, os.WriteFile(program, []byte("#!/bin/sh\necho \"$@\" >&2\nexit 1\n"), 0o755))
	c, err := New(Config{Dir: filepath.Join(dir, "cluster"), Logs: filepath.Join(dir, "logs"), Program: program, Lanes: 3})
	noError(t, err)
	_, err = c.StartWorker()
	noError(t, err)
	if err := (<-c.Messages()).CheckEnd(); err == nil || !strings.Contains(err.Error(), "--lanes 3") {
		t.Errorf("got %v, want the arguments with --lanes 3", err)
	}
	noError(t, c.Stop())
}
