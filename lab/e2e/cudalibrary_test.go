package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestCUDALibrary: with only a driver, a job has a note about cuBLASLt. The library is found in the
// packages of python3, and before those in the packages beside the wheel.
func TestCUDALibrary(t *testing.T) {
	requireCUDA(t)
	requireEmulation(t, "")
	emulation, root := os.Getenv("LD_LIBRARY_PATH"), t.TempDir()
	install := func(from, to string) string {
		content, err := os.ReadFile(from)
		if err = errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, content, 0o755)); err != nil {
			t.Fatal(err)
		}
		return to
	}
	run := func(program string, args ...string) string {
		out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", program, args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("python3", "-m", "venv", "--without-pip", root+"/venv")
	t.Setenv("PATH", root+"/venv/bin:"+os.Getenv("PATH"))
	t.Setenv("LD_LIBRARY_PATH", filepath.Dir(install(emulation+"/libcuda.so.1", root+"/driver/libcuda.so.1")))
	wheel := install(os.Getenv(cudaVariable), root+"/site/ringleader/bin/ringleader")
	install("../../python/ringleader/__init__.py", root+"/site/ringleader/__init__.py")
	checkNotes := func(want int) {
		out := run(wheel, append([]string{"local", writeJob(t, 1)}, setFlags(cudaSettings, "--workers", "2", "--dir", t.TempDir())...)...)
		if got := strings.Count(out, "note: the GPU has no cuBLASLt"); got != want {
			t.Errorf("%d notes about cuBLASLt, want %d:\n%s", got, want, out)
		}
	}
	checkNotes(1)
	packages := run("python3", "-c", "import sysconfig; print(sysconfig.get_path('platlib'))")
	for _, file := range []string{
		packages + "/nvidia/cublas/lib/libcublasLt.so.12",
		packages + "/nvidia/cu13/lib/libcublasLt.so.13",
		root + "/site/nvidia/cublas/lib/libcublasLt.so.12",
	} {
		install(emulation+"/libcublasLt.so.13", file)
		if listed := run(wheel, "devices"); !strings.Contains(listed, "("+file+")") {
			t.Errorf("want products by %s:\n%s", file, listed)
		}
	}
	checkNotes(0)
}
