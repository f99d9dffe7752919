package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestProgramsInheritThePolicy(t *testing.T) {
	if os.Getenv("SHOW_POLICY") != "" {
		scheduleAsBatch()
		child := exec.Command("sh", "-c", "chrt -p $$")
		child.Stdout = os.Stdout
		_ = child.Run() // the output shows an error
		return
	}
	if _, err := exec.LookPath("chrt"); err != nil {
		t.Skip("needs chrt of util-linux")
	}
	cmd := exec.Command("chrt", "--other", "0", os.Args[0], "-test.run", t.Name())
	cmd.Env = append(os.Environ(), "SHOW_POLICY=1")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "SCHED_BATCH") {
		t.Errorf("%v and %q, want SCHED_BATCH", err, out)
	}
}
