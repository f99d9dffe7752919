// Package strictdevice gives a PyTorch for CPUs a device "cuda" that refuses what CUDA refuses, and
// counts launches, waits and copies. README.md has its rules and limits.
package strictdevice

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// Device is the strict device of one test.
type Device struct {
	Python string // has PyTorch
	// Environment gives two GPUs to a worker, and the device to each Python that the worker starts.
	Environment []string

	counts string // the path of the file that the processes append to
	plan   string // the path of the file with the coming fault
}

// Open returns a device, and skips the test without PyTorch. The first call on a machine compiles
// the device, which takes about a minute.
func Open(t *testing.T) *Device {
	t.Helper()
	d := &Device{Python: pythontest.Torch(t), counts: filepath.Join(t.TempDir(), "counts.tsv"), plan: filepath.Join(t.TempDir(), "plan")}
	root := runCommand(t, "go", "list", "-m", "-f", "{{.Dir}}")
	folder := runCommand(t, filepath.Join(root, "scripts", "strict-device.sh"), d.Python)
	d.Environment = []string{"CUDA_VISIBLE_DEVICES=0,1", "PYTHONPATH=" + folder, "STRICT_DEVICE_PLAN=" + d.plan}
	return d
}

// BeginCounting makes the processes that get Environment from now on count for CountWork.
func (d *Device) BeginCounting() {
	d.Environment = append(d.Environment, "STRICT_DEVICE_COUNTS="+d.counts)
}

// PlanFault lets the device "fail" or "hang" once, after a number of waits. Only one process may
// use the device meanwhile.
func (d *Device) PlanFault(t *testing.T, waits int, fault string) {
	t.Helper()
	if err := os.WriteFile(d.plan, []byte(strconv.Itoa(waits)+" "+fault), 0o666); err != nil {
		t.Fatal(err)
	}
}

// CancelFault tells whether the planned fault was still to come.
func (d *Device) CancelFault() bool { return os.Remove(d.plan) == nil }

func runCommand(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out))
}

// Counts has amounts by their kind: see README.md.
type Counts map[string]int64

// Work is what the device has done for all processes.
type Work struct {
	Program, Ringleader Counts
	ByFunction          map[string]Counts // the part of Ringleader, by the function of Python
}

// CountWork returns the work between torch.cuda.nvtx.mark(label) and the next other mark.
func (d *Device) CountWork(t *testing.T, label string) Work {
	t.Helper()
	text, err := os.ReadFile(d.counts)
	if err != nil {
		t.Fatalf("the device was not used: %v", err)
	}
	w := Work{Counts{}, Counts{}, map[string]Counts{}}
	for line := range strings.Lines(string(text)) {
		rest, ok := strings.CutPrefix(line, label+"\t")
		if !ok {
			continue
		}
		fields := strings.Split(rest, "\t")
		owner, kind, function := fields[0], fields[1], fields[3]
		amount, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", d.counts, err)
		}
		if owner == "program" {
			w.Program[kind] += amount
			continue
		}
		if w.ByFunction[function] == nil {
			w.ByFunction[function] = Counts{}
		}
		w.Ringleader[kind] += amount
		w.ByFunction[function][kind] += amount
	}
	return w
}
