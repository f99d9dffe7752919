package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	runner "github.com/ringleader-dev/ringleader/cluster/local"
)

// TestCUDAUnsupported: on a machine where the kernels cannot run, a worker for the GPU ends with
// one line that has cause and remedy. The CPU trains, and a worker for programs still takes the
// GPU.
func TestCUDAUnsupported(t *testing.T) {
	requireCUDA(t)
	job := writeJob(t, 1)
	for setting, want := range map[string]string{
		"LD_LIBRARY_PATH=":                    "no NVIDIA driver: libcuda.so.1 cannot be loaded; install a driver for CUDA 12 or newer",
		requireEmulation(t, "driver=11080"):   "the NVIDIA driver is for CUDA 11.8; install one for CUDA 12 or newer",
		requireEmulation(t, "devices=none"):   "the NVIDIA driver finds no GPU; check nvidia-smi",
		requireEmulation(t, "capability=7.0"): "compute capability 7.0: want at least 7.5",
	} {
		t.Run(setting, func(t *testing.T) {
			name, value, _ := strings.Cut(setting, "=")
			t.Setenv(name, value)
			if listed := mustRun(t, "devices"); !strings.Contains(listed, want) {
				t.Errorf("devices: want %q in\n%s", want, listed)
			}
			for _, args := range [][]string{
				{"worker", "--dir", t.TempDir(), "--device", "cuda:0", "--token-file", writeToken(t)},
				{"local", job, "--dir", filepath.Join(t.TempDir(), "run"), "--set", "how.device=cuda", "--set", "what.precision=bfloat16"},
			} {
				_, stderr, err := runProgram(t, args...)
				if err == nil || strings.Count(stderr, "\n") != 1 || !strings.Contains(stderr, want) || strings.Contains(stderr, "no leader") {
					t.Errorf("%s: %v; want one line with %q:\n%s", args[0], err, want, stderr)
				}
			}
			runLocal(t, job, "--workers", "1")
			if class := findGPUClass(t, "--allow-programs"); !strings.HasPrefix(class, "cuda/programs/") {
				t.Errorf("a worker for programs has the class %q", class)
			}
		})
	}
}

// TestCUDALeftToPrograms: a worker loads its kernels, unless it is told to leave the GPU to
// programs, or its context would lock them out.
func TestCUDALeftToPrograms(t *testing.T) {
	requireCUDA(t)
	for _, c := range []struct{ order, flag, class string }{
		{"", "--allow-programs", "cuda/sm_90/"},
		{"capability=7.5", "--allow-programs", "cuda/sm_75/"},
		{"", "--only-programs", "cuda/programs/"},
		{"mode=exclusive", "--allow-programs", "cuda/programs/"},
		{"mode=exclusive", "--allow-programs=false", "cuda/sm_90/"},
	} {
		name, order, _ := strings.Cut(requireEmulation(t, c.order), "=")
		t.Setenv(name, order)
		if class := findGPUClass(t, c.flag); !strings.HasPrefix(class, c.class) {
			t.Errorf("%+v: the worker has the class %q", c, class)
		}
	}
}

// TestCUDADriverStaysClosed: work on the CPU does not load the driver. glibc's loader lists the
// libraries that a process loads.
func TestCUDADriverStaysClosed(t *testing.T) {
	requireCUDA(t)
	for command, loads := range map[string]bool{"version": false, "devices": true} {
		cmd := exec.CommandContext(t.Context(), program, command)
		cmd.Env = append(cmd.Environ(), "LD_DEBUG=files")
		out, err := cmd.CombinedOutput()
		noError(t, err)
		if strings.Contains(string(out), "file=libcuda.so.1") != loads {
			t.Errorf("%s loads the driver: %t", command, !loads)
		}
	}
}

// findGPUClass starts a worker on the only GPU, and returns the numerics class that it registers.
func findGPUClass(t *testing.T, flag string) string {
	t.Helper()
	d := startCoordinator(t)
	args := append([]string{"worker", "--device", "cuda:0", "--dir", filepath.Join(d.dir, "w"), "--sandbox", "off", flag}, d.flags...)
	d.awaitAttachment(d.startDaemon([]string{"CUDA_VISIBLE_DEVICES=0"}, args...))
	_, class, _ := strings.Cut(mustRun(t, append([]string{"worker", "list", "--json"}, d.flags...)...), `"numerics_class": "`)
	return class
}

// TestCUDALateDriver: a worker for programs ends if the driver does not start. If the driver is
// installed only later, the worker loads its kernels then.
func TestCUDALateDriver(t *testing.T) {
	requireCUDA(t)
	broken, d := requireEmulation(t, "not=understood"), startCoordinator(t)
	args := append([]string{"worker", "--device", "cuda:0", "--dir", filepath.Join(d.dir, "w"), "--sandbox", "off", "--allow-programs"}, d.flags...)
	if last, code := d.startDaemon([]string{"CUDA_VISIBLE_DEVICES=0", broken}, args...).waitExit(); code == 0 || !strings.Contains(last, "driver does not start") {
		t.Errorf("exit code %d: %s", code, last)
	}
	late := filepath.Join(t.TempDir(), "driver")
	d.awaitAttachment(d.startDaemon([]string{"CUDA_VISIBLE_DEVICES=0", "LD_LIBRARY_PATH=" + late}, args...))
	noError(t, os.Symlink(filepath.SplitList(os.Getenv("LD_LIBRARY_PATH"))[0], late))
	noError(t, runner.Poll(t.Context(), limit, "a worker with kernels", func(context.Context) (bool, error) {
		return strings.Contains(mustRun(t, append([]string{"worker", "list", "--json"}, d.flags...)...), "cuda/sm_90/"), nil
	}))
}
