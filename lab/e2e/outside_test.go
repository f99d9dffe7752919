package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestProgramOfAnotherModule compiles examples/submit in another module, which cannot import
// internal packages, and submits a job with the program.
func TestProgramOfAnotherModule(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	submit := buildOutside(t, filepath.Join("..", "..", "examples", "submit", "main.go"))
	jobFile := writeJob(t, 30)
	text := strings.Replace(readFile(t, jobFile), "how:", "how:\n  store: store", 1)
	noError(t, os.WriteFile(jobFile, []byte(text), 0o644))

	dir := t.TempDir()
	c, err := local.New(local.Config{Dir: filepath.Join(dir, "cluster"), Logs: filepath.Join(dir, "logs"), Program: program, Device: "cpu"})
	noError(t, err)
	defer func() { noError(t, c.Stop()) }()
	noError(t, c.Start(t.Context(), 1, 1))
	out, err := exec.CommandContext(t.Context(), submit, "-coordinators", c.Addresses[0], "-token-file", c.TokenFile(), jobFile).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	digest := strings.TrimSpace(mustRun(t, "checkpoint", "digest", filepath.Join(filepath.Dir(jobFile), "store")))
	if want := fmt.Sprintf("step 30, state %s\n", digest); !strings.HasPrefix(string(out), want) {
		t.Errorf("got %s, want %s", out, want)
	}
}

// buildOutside compiles a program in a new module that requires this one.
func buildOutside(t *testing.T, source string) (binary string) {
	t.Helper()
	root, err := filepath.Abs("../..")
	noError(t, err)
	dir := t.TempDir()
	const module = "github.com/ringleader-dev/ringleader"
	requirements := strings.Replace(readFile(t, "../../go.mod"), "module "+module, "module example.org/outside", 1)
	requirements += fmt.Sprintf("\nrequire %s v0.0.0\n\nreplace %s => %s\n", module, module, root)
	for name, text := range map[string]string{"go.mod": requirements, "go.sum": readFile(t, "../../go.sum"), "main.go": readFile(t, source)} {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	cmd := exec.CommandContext(t.Context(), "go", "build", "-o", "submit", ".")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(dir, "submit")
}
