package program

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// TestHelpersEndWithTheProgram: the opener and a lane start a helper in a session of its own.
func TestHelpersEndWithTheProgram(t *testing.T) {
	list := filepath.Join(t.TempDir(), "helpers")
	p, err := Open(t.Context(), optionsFor(pythontest.NumPy(t), regression+fmt.Sprintf(`
import os, subprocess
def start_helper():
    with open(%q, "a") as file:
        print(subprocess.Popen(["sleep", "600"], start_new_session=True).pid, file=file)
start_helper()
os.register_at_fork(after_in_child=start_helper)
`, list)))
	noError(t, err)
	p.Close()
	text, err := os.ReadFile(list)
	noError(t, err)
	helpers := strings.Fields(string(text))
	if len(helpers) < 2 {
		t.Errorf("helpers %q, want one of the opener and one of a lane", helpers)
	}
	for _, pid := range helpers {
		if _, err := os.Stat("/proc/" + pid); err == nil {
			t.Errorf("helper %s outlives the program", pid)
		}
	}
}

func TestProgramNamesNoOtherProcess(t *testing.T) {
	python, other := pythontest.NumPy(t), exec.Command("sleep", "600")
	noError(t, other.Start())
	p, err := Open(t.Context(), optionsFor(python, regression+fmt.Sprintf(`
import os
fork = os.fork
os.fork = lambda: fork() and %d
`, other.Process.Pid)))
	if err == nil {
		p.Close()
	}
	if !strings.Contains(fmt.Sprint(err), "no process of the program") {
		t.Errorf("open: %v", err)
	}
	noError(t, other.Process.Signal(syscall.SIGTERM))
	if err := other.Wait(); fmt.Sprint(err) != "signal: terminated" {
		t.Errorf("the other process has ended with %v", err)
	}
}

// TestPrintingProgram: standard error gets text, a part of a huge line, and the last words.
func TestPrintingProgram(t *testing.T) {
	const prints = `    if len(batch) == 1: import os; print("x" * 10**7); os.write(2, b"\x1b[2J\x9b\tend")`
	o := optionsFor(pythontest.NumPy(t), replaced(t, "    error =", prints+"\n    error ="))
	o.Log = nil
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	defer func(old *os.File) { os.Stderr = old }(os.Stderr)
	os.Stderr = log
	t.Run("prints", func(t *testing.T) { // its end closes the program
		l, _, _ := openLane(t, open(t, o))
		if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil); err != nil {
			t.Fatal(err)
		}
	})
	text, err := os.ReadFile(log.Name())
	notice, rest, _ := strings.Cut(string(text), "\n")
	want := strings.Repeat("x", 2000) + "\n\\x1b[2J\uFFFD    end\n"
	if err != nil || !strings.HasPrefix(notice, "the program prints too much") || rest != want {
		t.Errorf("the log has %d bytes: %.80q, then %.3000q; %v", len(text), notice, rest, err)
	}
}
