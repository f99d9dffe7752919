package program

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// TestChildComputes: a lane does not hang while it waits for a child that computes.
func TestChildComputes(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), replaced(t, "    error =", `    if len(batch) == 1:
        import subprocess, sys
        subprocess.run([sys.executable, "-c", "import time\nwhile time.process_time() < 1.5: pass"], check=True)
    error =`))
	o.Hang = 500 * time.Millisecond
	l, _, _ := openLane(t, open(t, o))
	if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil); err != nil {
		t.Error(err)
	}
}

// TestCompilerWaits: torch.compile may wait for longer than the deadline, as it does for the lock
// of its cache. Here it compiles again for a batch of another size.
func TestCompilerWaits(t *testing.T) {
	o := optionsFor(pythontest.Torch(t), strings.Replace(classifier, "model(x)", "model(double(x))", 1)+`
import threading

def backend(graph, inputs):
    if inputs[-1].shape[0] == 1:
        threading.Event().wait(1.5)
    return graph

double = torch.compile(lambda x: 2 * x, backend=backend, dynamic=False)
`)
	o.Hang = 500 * time.Millisecond
	l, _, _ := openLane(t, open(t, o))
	if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil); err != nil {
		t.Error(err)
	}
}

// TestEndOfANewLane: the worker ends a lane that has no process group of its own yet.
func TestEndOfANewLane(t *testing.T) {
	p := open(t, optionsFor(pythontest.NumPy(t), regression+`
import os, signal
forks = []
os.register_at_fork(after_in_parent=lambda: forks.append(1), after_in_child=lambda: forks and signal.pause())
`))
	lane, err := p.fork(t.Context())
	noError(t, err)
	if lane.End(); lane.Signal() != syscall.SIGKILL {
		t.Errorf("the lane has ended with the signal %d; want SIGKILL", lane.Signal())
	}
}
