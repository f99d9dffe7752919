package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestManual runs the commands of the README and of the first steps, each page in one shell and in
// a folder that looks like a clone. Only the host 127.0.0.1 is replaced, by another one of the
// loopback, so that the commands cannot reach a cluster that runs on this machine.
func TestManual(t *testing.T) {
	slowtest.Mark(t)
	for _, page := range []struct {
		path   string
		python func(*testing.T) string
		whole  bool // false: up to the first subheading
	}{
		{"README.md", pythontest.Torch, true},
		{"docs/guides/cluster/cluster.md", pythontest.NumPy, true},
		{"docs/guides/trainer/resuming.md", pythontest.NumPy, true},
		{"docs/guides/recommender/data.md", pythontest.NumPy, false},
		{"docs/guides/trainer/programs.md", pythontest.Torch, false},
	} {
		t.Run(filepath.Base(page.path), func(t *testing.T) {
			python := page.python(t)
			content, err := os.ReadFile("../" + page.path)
			noError(t, err)
			text := string(content)
			if !page.whole {
				text, _, _ = strings.Cut(text, "\n## ")
			}
			dir := makeClone(t, python)
			script := extractScript(t, text, dir)
			if script == "" {
				t.Fatal("the page has no commands")
			}
			host, _, err := net.SplitHostPort(findFreeAddress(t))
			noError(t, err)
			if out, err := runScript(t, strings.ReplaceAll(script, "127.0.0.1", host), dir, python); err != nil {
				t.Errorf("a command of %s fails (CONTRIBUTING.md says how to mark blocks that are no commands): %v\n%s", page.path, err, out)
			}
		})
	}
}

var (
	fencedBlock = regexp.MustCompile("(?ms)^(<!-- not run: [^\n]+ -->\n)?```(\\w*)\n(.*?)^```$")
	fileHeading = regexp.MustCompile(`^# (\w+\.\w+)\n`)
)

// extractScript returns the blocks of a page that are tagged sh or not at all. It writes other
// blocks to dir if their first line is a comment with the name of a file.
func extractScript(t *testing.T, page, dir string) (script string) {
	t.Helper()
	for _, block := range fencedBlock.FindAllStringSubmatch(page, -1) {
		leftOut, language, code := block[1] != "", block[2], block[3]
		switch name := fileHeading.FindStringSubmatch(code); {
		case leftOut:
		case language == "" || language == "sh":
			script += code
		case name != nil:
			noError(t, os.WriteFile(filepath.Join(dir, name[1]), []byte(code), 0o644))
		}
	}
	return script
}

// makeClone returns a folder with the binary, the examples, and what the pages expect of a reader:
// a Python in .venv, and a log.csv.
func makeClone(t *testing.T, python string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	examples, err := filepath.Abs("../examples")
	noError(t, err)
	for name, target := range map[string]string{
		"bin": filepath.Dir(program), "examples": examples, ".venv": filepath.Dir(filepath.Dir(python)),
	} {
		noError(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	var log strings.Builder
	log.WriteString("customer,ordered_at,sku\n")
	for customer := range 200 {
		for order := range 8 {
			fmt.Fprintf(&log, "c%d,2024-03-%02d 10:00,s%d\n", customer, 1+4*order, customer%6*5+(customer+order)%5)
		}
	}
	noError(t, os.WriteFile(filepath.Join(dir, "log.csv"), []byte(log.String()), 0o644))
	return dir
}

// runScript runs commands until one fails. Then it stops those that run in the background.
func runScript(t *testing.T, script, dir, python string) (output []byte, err error) {
	t.Helper()
	const prologue = `trap 'status=$?; set +ex; kill $(jobs -p) 2>/dev/null; wait; exit $status' EXIT` + "\n"
	ctx, cancel := context.WithTimeout(t.Context(), 3*limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-exo", "pipefail", "-c", prologue+script)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "PYTHONDONTWRITEBYTECODE=1",
		"PATH="+strings.Join([]string{filepath.Dir(program), filepath.Dir(python), os.Getenv("PATH")}, ":"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd.CombinedOutput()
}
