//go:build cuda

package cuda

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// fault replaces an expression that occurs once in a file of kernels.
type fault struct {
	name         string
	scenario     string // of devicetest, which must fail
	file         string
	right, wrong string
}

// faults change results only at large sizes, and access no memory out of bounds.
var faults = []fault{
	{"first column of a head's tile", "AttentionPublished", "attention.cu", "blockIdx.y % parts * TILE", "0"},
	{"head of a block", "AttentionPublished", "attention.cu", "blockIdx.y / parts", "blockIdx.y % heads"},
	{"last step of a head's mean", "AttentionPublished", "attention.cu", "g[c] * o[c]", "g[c % 128] * o[c]"},
	{"warp of a transposed fragment", "BFloat16Published", "tile.cuh", "column + 8 * i + lane / 16 * 8", "8 * i + lane / 16 * 8"},
	{"second pair of transposed fragments", "BFloat16Published", "tile.cuh", "column + 8 * i + lane / 16 * 8", "column + lane / 16 * 8"},
	{"second tile of rounded rows", "BFloat16Published", "tile.cuh", "b + r * ldb + k", "b + r * ldb + k % TILE"},
	{"late negatives", "DenseAllActionLong", "loss.cu", "p[n] + bias[n]", "p[n] + bias[n % 2048]"},
	{"late positives", "DenseAllActionLong", "loss.cu", "pos_bias[j]", "pos_bias[j % 1024]"},
	{"late columns of an embedding", "DenseAllActionPublished", "loss.cu", "du[r * dim + c]", "du[r * dim + c % 128]"},
	{"late columns of a layer norm", "LayerNorm", "norm.cu", "beta[c]", "beta[c % 512]"},
	{"late columns of an L2 norm", "L2Norm", "norm.cu", "x[r * ldx + c] / s", "x[r * ldx + c % 128] / s"},
	{"second block of a residual", "LinearAdd", "linear.cu", "residual[r * ldr + c]", "residual[r * ldr + c % 256]"},
	{"ninth part of a column sum", "LinearTall", "linear.cu", "parts[p * cols + c]", "parts[p % 8 * cols + c]"},
	{"late steps of an update", "AdamW", "update.cu", "__fmul_rn(beta1, m[i])", "__fmul_rn(beta1, m[i % (1 << 20)])"},
}

// faultVariable selects a fault by its index. One library has all faults.
const faultVariable = "RINGLEADER_KERNEL_FAULT"

// TestPlantedFaults checks that the conformance suite finds each fault by a wrong value.
func TestPlantedFaults(t *testing.T) {
	planted := os.Getenv("RINGLEADER_PLANTED")
	if planted == "" {
		t.Skip("RINGLEADER_PLANTED is not set: run make test-cuda")
	}
	slowtest.Mark(t)
	library := buildFaults(t, filepath.Dir(planted))
	run := func(t *testing.T, fault int, scenarios ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.timeout", "5m", "-test.run", "^TestOwnProducts$/^("+strings.Join(scenarios, "|")+")$")
		// The kernels of a preloaded library replace those of the emulated device.
		cmd.Env = append(os.Environ(), "LD_PRELOAD="+library, fmt.Sprintf("%s=%d", faultVariable, fault))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	var scenarios []string
	for i, f := range faults {
		scenarios = append(scenarios, f.scenario)
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			out, err := run(t, i, f.scenario)
			if err == nil || !strings.Contains(out, "--- FAIL: TestOwnProducts/"+f.scenario) || !strings.Contains(out, ": element ") {
				t.Errorf("%s with %s in place of %s: want a wrong element in %s, got:\n%s", f.file, f.wrong, f.right, f.scenario, out)
			}
		})
	}
	t.Run("no fault", func(t *testing.T) {
		t.Parallel()
		if out, err := run(t, -1, scenarios...); err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
	})
}

// buildFaults compiles a copy of the kernels with all faults, and returns the library's file.
func buildFaults(t *testing.T, emulation string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("kernels")); err != nil {
		t.Fatal(err)
	}
	replaceOnce(t, filepath.Join(dir, "common.cuh"), "#pragma once\n",
		fmt.Sprintf("#pragma once\n#include <stdlib.h>\nstatic const int chosen_fault = atoi(getenv(%q));\n", faultVariable))
	var files []string
	for i, f := range faults {
		file := filepath.Join(dir, f.file)
		replaceOnce(t, file, f.right, fmt.Sprintf("(chosen_fault == %d ? %s : %s)", i, f.wrong, f.right))
		if filepath.Ext(file) == ".cu" && !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	toolkit, err := exec.CommandContext(t.Context(), "../../scripts/cuda-toolkit.sh").Output()
	if err != nil {
		t.Fatalf("find the CUDA toolkit: %v", err)
	}
	library := filepath.Join(dir, "libfaults.so")
	args := append([]string{strings.TrimSpace(string(toolkit)), emulation, library}, files...)
	if out, err := exec.CommandContext(t.Context(), "emulation/build.sh", args...).CombinedOutput(); err != nil {
		t.Fatalf("compile the faults: %v\n%s", err, out)
	}
	return library
}

func replaceOnce(t *testing.T, file, from, to string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(text), from); n != 1 {
		t.Fatalf("%s has %q %d times, want once: adapt the list of faults to the kernel", filepath.Base(file), from, n)
	}
	if err := os.WriteFile(file, []byte(strings.Replace(string(text), from, to, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
}
