package e2e

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestRescueOfADamagedCoordinator follows the messages from a refused start to a running cluster.
func TestRescueOfADamagedCoordinator(t *testing.T) {
	t.Parallel()
	k := startKeeper(t, t.TempDir())
	var ids []string
	for range 3 {
		ids = append(ids, k.submitRun(k.newRun()))
	}
	k.backUp()
	nightly, err := os.ReadFile(k.backup)
	noError(t, err)
	noError(t, k.coordinator.cmd.Process.Signal(syscall.SIGTERM))
	k.coordinator.waitExit()
	k.coordinator = nil

	segments, err := filepath.Glob(filepath.Join(k.dataDir, "log", "*.wal"))
	noError(t, err)
	content, err := os.ReadFile(segments[0])
	noError(t, err)
	content[bytes.Index(content, []byte(ids[1]))] ^= 1
	noError(t, os.WriteFile(segments[0], content, 0o600))

	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"--data-dir", k.dataDir, "--bind", k.flags[1], "--token-file", k.flags[3]}, segments[0] + " is damaged"},
		{[]string{"backup", k.backup, "--data-dir", k.dataDir}, "pass --salvage"},
		{[]string{"backup", k.backup, "--data-dir", filepath.Dir(k.dataDir)}, "holds no coordinator's state"},
		{[]string{"backup", segments[0], "--data-dir", k.dataDir, "--salvage"}, "is a part of the directory"},
		{[]string{"backup", k.backup, "--salvage"}, "--salvage needs --data-dir"},
	} {
		_, stderr, err := runProgram(t, append([]string{"coordinator"}, c.args...)...)
		if err == nil || !strings.Contains(stderr, c.says) {
			t.Errorf("coordinator %v: %v: %s; expected %q", c.args, err, stderr, c.says)
		}
	}
	backupNow, errBackup := os.ReadFile(k.backup)
	contentNow, errContent := os.ReadFile(segments[0])
	noError(t, errors.Join(errBackup, errContent))
	if !bytes.Equal(backupNow, nightly) || !bytes.Equal(contentNow, content) {
		t.Fatal("a command that failed has changed the backup or the log")
	}

	_, stderr, err := runProgram(t, "coordinator", "backup", k.backup, "--data-dir", k.dataDir, "--salvage")
	if err != nil || !strings.Contains(stderr, "Lost entries: ") {
		t.Fatalf("salvage: %v: %s", err, stderr)
	}
	k.restore()
	listed := k.run("job", "list")
	if !strings.Contains(listed, ids[0]) || strings.Contains(listed, ids[1]) || !strings.Contains(listed, ids[2]) {
		t.Errorf("expected all jobs but %s:\n%s", ids[1], listed)
	}
}
