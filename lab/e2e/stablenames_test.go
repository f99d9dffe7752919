package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestStableGoNames runs a program of another module that uses each stable Go name. It stands for
// the programs of users, so a change that needs an edit of it also needs an upgrade step.
func TestStableGoNames(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	binary := buildOutside(t, filepath.Join("testdata", "stablenames", "main.go"))
	jobFile := writeJob(t, 5)

	dir := t.TempDir()
	c, err := local.New(local.Config{Dir: filepath.Join(dir, "cluster"), Logs: filepath.Join(dir, "logs"), Program: program, Device: "cpu"})
	noError(t, err)
	defer func() { noError(t, c.Stop()) }()
	noError(t, c.Start(t.Context(), 1, 1))
	cmd := exec.CommandContext(t.Context(), binary, c.Addresses[0], c.TokenFile(), jobFile)
	var notes strings.Builder
	cmd.Stderr = &notes
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s%s", err, out, &notes)
	}
	digest := strings.TrimSpace(mustRun(t, "checkpoint", "digest", filepath.Join(filepath.Dir(jobFile), "client")))
	if want := strings.Repeat(fmt.Sprintf("step 5, state %s\n", digest), 4); string(out) != want {
		t.Errorf("got\n%swant\n%s", out, want)
	}
}
