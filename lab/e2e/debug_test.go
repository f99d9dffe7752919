package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// typeInTerminal runs ringleader in a terminal of its own, and types a line at each prompt of pdb.
func typeInTerminal(t *testing.T, lines []string, args ...string) (shown string, err error) {
	t.Helper()
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	noError(t, err)
	defer terminal.Close()
	noError(t, unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPTN)
	noError(t, err)
	inside, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	noError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = inside, inside, inside
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	noError(t, cmd.Start())
	inside.Close()
	for piece, typed := make([]byte, 4096), 0; err == nil; { // until all processes have closed it
		var n int
		n, err = terminal.Read(piece)
		if shown += string(piece[:n]); strings.Count(shown, "(Pdb) ") > typed {
			_, _ = io.WriteString(terminal, append(lines, "quit")[min(typed, len(lines))]+"\n")
			typed++
		}
	}
	return shown, cmd.Wait()
}

// TestDebugInTerminal: pdb works in each process of a program, and a run has the job's bits.
func TestDebugInTerminal(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeProgram(t, overfitting+`
def dataset(config):
    breakpoint() if "DEBUG" in config else None
    return np.ones((24, 1), np.float32)

def gradient(params, batch, step):
    if step == 5:
        share = 1 / (len(batch) - 2)
    if step == 0 and "1" in os.environ.get("STOP", ""):
        breakpoint()
    return -(batch @ params["w"]).sum(), {"w": -batch.sum(0)}`, "steps: 9", "")
	run, r := runLocal(t, job, "--stop-at", "3")
	for _, c := range []struct {
		args, lines, want []string
		fails             bool
	}{
		{args: []string{"--steps", "3"}, want: []string{"step 3: loss -2,", "evaluation at step 3: distance 6", "state digest at step 3: " + r.StateDigest}},
		{[]string{"--steps", "1", "--set", "what.reduction=exact64", "--set", "what.program.config.DEBUG=1", "--set", "what.program.env.STOP=1"},
			[]string{"p 6 * 7", "c", "p batch.shape", "c", "c", "c"}, []string{"42", "(2, 1)", "step 1: loss"}, false},
		{[]string{"--resume", run, "--pdb"}, []string{"p params['w'] * 11", "c"}, []string{"step 4: loss", "[55.]", "ZeroDivisionError"}, true},
		{[]string{"--set", "what.program.env.STOP=1"}, []string{"\x03"}, nil, true},
	} {
		shown, err := typeInTerminal(t, c.lines, append([]string{"debug", job}, c.args...)...)
		if (err != nil) != c.fails || strings.Count(shown, "(Pdb) ") != len(c.lines) && c.want != nil {
			t.Errorf("%q: %v; want %d prompts in\n%s", c.args, err, len(c.lines), shown)
		}
		for _, part := range c.want {
			if !strings.Contains(shown, part) {
				t.Errorf("%q: want %q in\n%s", c.args, part, shown)
			}
		}
	}
}

// TestDebugCompares: it finds ports that the opening cannot tell from right ones.
func TestDebugCompares(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for body, want := range map[string]string{
		"x.sum(0), len(x)":                       "all 1 tensors agree",
		"x[x > 0].mean(keepdims=True), 1":        "1 of 1 tensors differ", // a mean of means
		"np.square(x - x.mean()).sum(0), len(x)": "1 of 1 tensors differ",
		"x.sum(0) + 9 * (step > 1), len(x)":      "1 of 1 tensors differ",
	} {
		job := writeProgram(t, overfitting+`
dataset = lambda config: np.float32([[1], [0], [2], [3], [0], [7]])
gradient = lambda params, x, step: (lambda g, count: (1.0, {"w": g}, count))(`+body+")", "steps: 9", "")
		if shown := mustRun(t, "debug", job, "--compare"); !strings.Contains(shown, want) {
			t.Errorf("%s: want %q in\n%s", body, want, shown)
		}
	}
	job, ended := writeProgram(t, overfitting, "steps: 2", ""), filepath.Join(t.TempDir(), "run")
	mustRun(t, "local", job, "--dir", ended)
	if _, stderr, err := runProgram(t, "debug", job, "--compare", "--resume", ended); err == nil || !strings.Contains(stderr, "ends at step 2, where it begins") {
		t.Errorf("a comparison without steps: %v, %s", err, stderr)
	}
}
