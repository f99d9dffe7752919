package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func writeLogarithmJob(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	text := fmt.Sprintf(`what: {program: {file: logarithm.py}, steps: 8, shards: 1}
how: {python: %s, deadlines: {hang: 2m, assemble: 5m}}`, pythontest.NumPy(t))
	noError(t, os.WriteFile(filepath.Join(dir, "logarithm.py"), []byte(pythontest.LogarithmProgram), 0o644))
	noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(text), 0o644))
	return filepath.Join(dir, "job.yaml")
}

// TestResumeOnOtherHost continues a run with a different CPU, or with a different NumPy.
func TestResumeOnOtherHost(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeLogarithmJob(t)
	otherCPU := pythontest.OtherCPU(t, pythontest.NumPy(t))
	site := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(site, "sitecustomize.py"), []byte("import numpy; numpy.__version__ = '2.1.99'"), 0o644))
	for _, c := range []struct {
		set         string
		environment []string
		isRefused   bool
		text        string // empty: no warning
	}{
		{"what.seed=1", otherCPU, true, "The CPU is the likely cause"},
		{"what.program.config.exact=1", otherCPU, true, "objection other-host"},
		{"what.program.host=portable", otherCPU, false, ""},
		{"what.seed=1", []string{"PYTHONPATH=" + site}, false, "numpy 2.1.99"},
	} {
		dir, _ := runLocal(t, job, "--workers", "1", "--set", c.set, "--set", "how.stop_at=4")
		_, said, err := runProgramWith(t, c.environment, "local", job, "--dir", dir, "--workers", "1", "--set", c.set)
		if (err != nil) != c.isRefused || !strings.Contains(said, c.text) || strings.Contains(said, "differ") != (c.text != "") {
			t.Errorf("%s with %q: %v; expected %q in\n%s", c.set, c.environment, err, c.text, said)
		}
		if strings.Contains(c.text, "objection") { // the waiver works
			_, said, err = runProgramWith(t, c.environment, "local", job, "--dir", dir, "--set", c.set, "--set", "what.program.waive=[other-host]")
			if err != nil || !strings.Contains(said, "where the checkpoint was written") {
				t.Errorf("with a waiver: %v\n%s", err, said)
			}
		} else if c.isRefused { // the advice works
			runLocalWith(t, c.environment, job, "--workers", "1", "--set", c.set, "--resume", dir, "--fork")
		}
	}
}

// TestExplainOnOtherHost checks that a replay names a CPU that computes different data, and so does
// a job that resumes the state that a replay has saved.
func TestExplainOnOtherHost(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeLogarithmJob(t)
	otherCPU := pythontest.OtherCPU(t, pythontest.NumPy(t))
	dir, _ := runLocal(t, job, "--workers", "1")
	saved := filepath.Join(t.TempDir(), "saved")
	_, _, err := runProgramWith(t, nil, "runs", "explain", dir, "--allow-programs", "--step", "3", "--save", saved)
	noError(t, err)
	for _, args := range [][]string{
		{"runs", "explain", dir, "--allow-programs", "--step", "3"},
		{"local", job, "--resume", saved, "--dir", t.TempDir()},
	} {
		_, said, err := runProgramWith(t, otherCPU, args...)
		if err == nil || !strings.Contains(said, "The CPU is the likely cause") {
			t.Errorf("%q: %v\n%s", args, err, said)
		}
	}
}

// TestPortableOnEmulatedCPUs runs the program's Python under qemu. A Nehalem has no AVX2, so it
// trains with its own arithmetic.
func TestPortableOnEmulatedCPUs(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	qemu, err := exec.LookPath("qemu-x86_64")
	if err != nil || runtime.GOARCH != "amd64" {
		t.Skip("needs qemu-x86_64 on x86-64")
	}
	job := writeLogarithmJob(t)
	_, native := runLocal(t, job, "--workers", "1", "--set", "what.program.host=portable")
	for cpu, isPortable := range map[string]bool{"Haswell": true, "EPYC-Rome": true, "Nehalem": false} {
		python := filepath.Join(t.TempDir(), "python")
		script := fmt.Sprintf("#!/bin/sh\nexec %s -cpu %s,check=off %s \"$@\"\n", qemu, cpu, pythontest.NumPy(t))
		noError(t, os.WriteFile(python, []byte(script), 0o755))
		_, r := runLocal(t, job, "--workers", "1", "--set", "what.program.host=portable", "--set", "how.python="+python)
		if (r.StateDigest == native.StateDigest) != isPortable {
			t.Errorf("%s: state digest %s, and %s on this CPU", cpu, r.StateDigest, native.StateDigest)
		}
	}
}
