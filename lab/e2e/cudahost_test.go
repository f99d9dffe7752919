package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCUDADeclinedProducts: a job warns once if cuBLASLt declines its products, however many
// workers it has.
func TestCUDADeclinedProducts(t *testing.T) {
	requireCUDA(t)
	requireEmulation(t, "")
	for setting, want := range map[string]int{"products=declined": 1, "": 0} {
		t.Setenv("RINGLEADER_EMULATION", setting)
		dir := t.TempDir()
		stdout, stderr, err := runProgram(t, append([]string{"local", writeJob(t, 2)}, setFlags(cudaSettings, "--workers", "2", "--dir", dir)...)...)
		noError(t, err)
		if got := strings.Count(stdout+stderr, "note: cuBLASLt declined"); got != want {
			t.Errorf("with %q, %d notes about declined products, want %d:\n%s", setting, got, want, stdout+stderr)
		}
		if log := readFile(t, filepath.Join(dir, "logs", "worker-1.log")); strings.Count(log, "declined matrix products") != want {
			t.Errorf("with %q, want %d counts of declined products:\n%s", setting, want, log)
		}
	}
}

// TestCUDAKernelCache: a worker whose driver compiles PTX has a cache without a home directory,
// and keeps the one that its operator has chosen.
func TestCUDAKernelCache(t *testing.T) {
	requireCUDA(t)
	setting, d, chosen := requireEmulation(t, "kernels=ptx"), startCoordinator(t), t.TempDir()
	d.startWorker("default", "cuda:0", setting, "HOME=/nonexistent", "CUDA_CACHE_PATH=")
	d.startWorker("chosen", "cuda:0", setting, "CUDA_CACHE_PATH="+chosen)
	for _, cache := range []string{filepath.Join(d.dir, "default", "kernels"), chosen} {
		if _, err := os.Stat(filepath.Join(cache, "emulated")); err != nil {
			t.Errorf("the driver has not written to its cache: %v", err)
		}
	}
}
