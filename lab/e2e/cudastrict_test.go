package e2e

import (
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// emulate gives all later processes of a test an emulated GPU with these settings.
func emulate(t *testing.T, settings string) {
	t.Helper()
	requireCUDA(t)
	name, value, _ := strings.Cut(requireEmulation(t, settings), "=")
	t.Setenv(name, value)
}

// expectOutput looks for texts in both outputs of a command, which may fail.
func expectOutput(t *testing.T, environment, args []string, texts ...string) {
	t.Helper()
	stdout, stderr, err := runProgramWith(t, environment, args...)
	for _, text := range texts {
		if !strings.Contains(stdout+stderr, text) {
			t.Errorf("%q with %q: %v; expected %q", args, environment, err, text)
		}
	}
	t.Log(stdout, stderr)
}

func TestCUDAExclusiveMode(t *testing.T) {
	emulate(t, "capability=7.5,mode=exclusive,shared="+t.TempDir())
	checkDevices(t, nil, "--only gradient,job", 0, "| job in float32 | pass |", "no second worker", "will not work in bfloat16")
	startCoordinator(t).startWorker("first", "cuda:0")
	expectOutput(t, nil, []string{"devices"}, "CUDA_ERROR_DEVICE_UNAVAILABLE (46)", "--compute-mode=DEFAULT")
}

func TestCUDACheckOfTwoExclusiveGPUs(t *testing.T) {
	emulate(t, "devices=2,capability=7.5,mode=exclusive,shared="+t.TempDir())
	checkDevices(t, nil, "--only gradient,job,published,ranker", 0, "through a kill with 2 workers", "6 passed, 0 failed")
}

func TestCUDACheckOfThePublishedShard(t *testing.T) {
	emulate(t, "capability=7.5,wrong=1000")
	checkDevices(t, nil, "--only gradient,published", 1, "| gradient in float32 on cuda:0 | pass |", "| published shard in float32 on cuda:0 | fail |")
	emulate(t, "capability=7.5,memory=34")
	checkDevices(t, nil, "--only published", 0, "do not fit into the GPU's memory")
}

func TestCUDACheckOfLongSums(t *testing.T) {
	emulate(t, "sums=defective,capability=9.0")
	checkDevices(t, nil, "--only sums", 0, "2 passed, 0 failed")
	emulate(t, "sums=defective,capability=8.0") // where Ringleader does not avoid the defect
	checkDevices(t, nil, "--only sums", 1, "a sum of 8577 ones is 8576", "0 passed, 2 failed")
	emulate(t, "capability=7.5,wrong=57600")
	checkDevices(t, nil, "--only sums", 1, "| long sums in float32 on cuda:0 | fail |", "a sum of 57608 ones is 28804")
}

// The emulated library has the defect that some real ones have on an H100. On an A100, where no
// real one has it, Ringleader avoids nothing, which shows that the job's sums meet the defect.
func TestCUDASplitSumsKeepAllTerms(t *testing.T) {
	emulate(t, "")
	job := writeJob(t, 1)
	settings := []string{"what.model.item_hidden=129", "what.shards=1"}
	host, _ := runLocal(t, job, setFlags(settings, "--workers", "1")...)
	for capability, wantsRight := range map[string]bool{"9.0": true, "8.0": false} {
		emulate(t, "sums=defective,capability="+capability)
		gpu, _ := runLocal(t, job, setFlags(append(settings, "how.device=cuda", "how.deadlines.hang=20s"), "--workers", "1")...)
		got, want := readLosses(t, gpu)[0], readLosses(t, host)[0]
		if isRight := math.Abs(got/want-1) < 1e-6; isRight != wantsRight {
			t.Errorf("capability %s: the loss is %v, and %v on the CPU", capability, got, want)
		}
	}
}

func TestCUDAFilledByAnotherProcess(t *testing.T) {
	shared := "capability=7.5,memory=1000,shared=" + t.TempDir()
	emulate(t, shared+",context=100")
	startCoordinator(t).startWorker("large", "cuda:0", "RINGLEADER_EMULATION=context=899,"+shared)
	local := append([]string{"local", writeJob(t, 1)}, setFlags(cudaSettings, "--workers", "1", "--dir", t.TempDir())...)
	expectOutput(t, nil, local, "other processes and the driver hold 999 MiB", "nvidia-smi lists")
	emulate(t, shared+",context=200")
	checkDevices(t, nil, "--only gradient", 1, "CUDA_ERROR_OUT_OF_MEMORY (2): the GPU's memory is full", "Fix: nvidia-smi lists")
}

// Only one worker is slow, so that the other one waits for it.
func TestCUDASlowFirstUse(t *testing.T) {
	emulate(t, "capability=7.5")
	d := startCoordinator(t)
	d.startWorker("warm", "cuda:0")
	d.startWorker("cold", "cuda:0", "RINGLEADER_EMULATION=capability=7.5,first=12000,slow=adamw")
	_, shown := d.trainJob(writeJob(t, 2), "what.shards=2", "how.device=cuda", "how.workers.min=2", "how.deadlines.hang=8s")
	if strings.Contains(shown, "generation 2") || !strings.Contains(shown, "finished at step 2") {
		t.Errorf("expected one generation:\n%s", shown)
	}
}

func TestCUDAEndlessFirstUse(t *testing.T) {
	emulate(t, "capability=7.5")
	d := startCoordinator(t)
	d.startWorker("good", "cuda:0")
	stuck := d.startWorker("stuck", "cuda:0", "RINGLEADER_EMULATION=capability=7.5,first=3600000,slow=adamw")
	_, shown := d.trainJob(writeJob(t, 2), cudaSettings...)
	if !strings.Contains(shown, "first use of adamw has taken 30s") || !strings.Contains(shown, "finished at step 2") {
		t.Errorf("expected a note, and that the other worker finishes the job:\n%s", shown)
	}
	if last, code := stuck.waitExit(); code != 5 || !strings.Contains(last, "the first use of adamw has not ended within 1m0s") {
		t.Errorf("exit code %d: %s", code, last)
	}
}

// installVersion12 copies the emulated cuBLASLt into a folder, under the name of version 12.
func installVersion12(t *testing.T, dir string) string {
	t.Helper()
	library := readFile(t, filepath.Join(os.Getenv("LD_LIBRARY_PATH"), "libcublasLt.so.13"))
	file := filepath.Join(dir, "libcublasLt.so.12")
	noError(t, os.WriteFile(file, []byte(strings.ReplaceAll(library, "libcublasLt.so.13", "libcublasLt.so.12")), 0o755))
	return file
}

func TestCUDAUnfitLibraryIsPassedOver(t *testing.T) {
	emulate(t, "capability=7.5,shared="+t.TempDir()) // so that the library keeps its context
	const breakContext = `int cuModuleLoad(void **, const char *), cuModuleGetFunction(void **, void *, const char *);
int cuLaunchKernel(void *, int, int, int, int, int, int, int, void *, void **, void **); char *getenv(const char *);
int cublasLtMatmul() {
  void *module, *kernel; long bad = 8; void *arguments[] = {&bad, &bad, &bad, &bad};
  cuModuleLoad(&module, getenv("RINGLEADER_PLANTED"));
  cuModuleGetFunction(&kernel, module, "scale");
  cuLaunchKernel(kernel, 1, 1, 1, 32, 1, 1, 0, nullptr, arguments, nullptr);
  return 0;
}`
	const taken = "(libcublasLt.so.13), although no cuBLASLt passes"
	const replaced = "products by kernels of this program, without cuBLASLt"
	for _, c := range []struct{ fault, reason, ifSelected string }{
		{"int cublasLtCreate() { return 1; }", "create a handle with libcublasLt.so.13", "RINGLEADER_CUBLASLT is"},
		{"int cublasLtMatmulAlgoGetHeuristic() { return 1; }", "CUBLAS_STATUS_NOT_INITIALIZED", "cannot be used"},
		{"int cublasLtMatmulAlgoGetHeuristic() { return 15; }", "has no algorithm", taken},
		{"int cublasLtMatmul() { return 13; }", "CUBLAS_STATUS_EXECUTION_FAILED", taken},
		{"int cublasLtMatmul() { return 0; }", "the result is wrong", replaced},
		{breakContext, "CUDA_ERROR_ILLEGAL_ADDRESS", replaced},
	} {
		// Version 13 takes all its other functions from version 12.
		dir := t.TempDir()
		compile := exec.CommandContext(t.Context(), "gcc", "-std=c23", "-shared", "-fPIC", "-Wl,--no-as-needed",
			installVersion12(t, dir), "-xc", "-", "-o", filepath.Join(dir, "libcublasLt.so.13"))
		compile.Stdin = strings.NewReader(c.fault)
		noError(t, compile.Run())
		path := "LD_LIBRARY_PATH=" + dir + ":" + os.Getenv("LD_LIBRARY_PATH")
		expectOutput(t, []string{path}, []string{"devices"}, "(libcublasLt.so.12); passed over: ", c.reason)
		expectOutput(t, []string{path, "RINGLEADER_CUBLASLT=libcublasLt.so.13"}, []string{"devices"}, c.ifSelected, c.reason)
		if c.ifSelected == replaced {
			local := append([]string{"local", writeJob(t, 1)}, setFlags(cudaSettings, "--workers", "1", "--dir", t.TempDir())...)
			expectOutput(t, []string{path, "RINGLEADER_CUBLASLT=libcublasLt.so.13"}, local, "cuBLASLt is not used, because", "finished at step 1")
		}
	}
}

// The machine has a driver for CUDA 12, and PyTorch and cuBLASLt for CUDA 13.
func TestCUDACheckNamesLimits(t *testing.T) {
	emulate(t, "driver=12080,versions=checked")
	dir := t.TempDir()
	const torch = `from types import SimpleNamespace
__version__ = "2.16.0"
version = SimpleNamespace(cuda="13.2")
cuda = SimpleNamespace(is_available=lambda: False, device_count=lambda: 0)
`
	noError(t, os.WriteFile(filepath.Join(dir, "torch.py"), []byte(torch), 0o644))
	environment := []string{"PYTHONPATH=" + dir, "LD_LIBRARY_PATH=" + dir + ":" + os.Getenv("LD_LIBRARY_PATH")}
	checkDevices(t, environment, "--only gradient,program", 0,
		"Built-in models will be slow", "pip install nvidia-cublas-cu12", "PyTorch programs will not work", "'torch<2.11'")
	checkDevices(t, environment, "--only gradient --strict", 1, "2 passed, 0 failed", "--strict: ")
	installVersion12(t, dir)
	checkDevices(t, environment, "--only gradient --strict --json", 0, `"limits": []`)
}
