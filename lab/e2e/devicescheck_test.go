package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/internal/testkit/strictdevice"
)

// checkDevices runs devices --check with small sizes, and looks for texts in its output.
func checkDevices(t *testing.T, environment []string, flags string, code int, texts ...string) {
	t.Helper()
	stdout, stderr, err := runProgramWith(t, environment, strings.Fields("devices --check --small "+flags)...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	}
	for _, text := range texts {
		if got != code || !strings.Contains(stdout+stderr, text) {
			t.Fatalf("%s with %q: %v; expected exit code %d and %q\n%s%s", flags, environment, err, code, text, stderr, stdout)
		}
	}
	t.Log(stdout)
}

func TestCheckWithoutGPU(t *testing.T) {
	t.Parallel()
	checkDevices(t, []string{"CUDA_VISIBLE_DEVICES=", "RINGLEADER_EMULATION=devices=none"}, "", 1, "there is no GPU to check")
	checkDevices(t, []string{"CUDA_VISIBLE_DEVICES=0"}, "--only program --python /absent", 1, "| program | skip |", "all checks were skipped")
	checkDevices(t, nil, "--only speed", 2, "allowed: gradient")
}

func TestCheckOfPrograms(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	device := strictdevice.Open(t)
	flags := "--only program,fused --python " + device.Python
	checkDevices(t, device.Environment, flags, 0, "| program | pass |", "| fused | pass |")
	checkDevices(t, []string{"CUDA_VISIBLE_DEVICES=0"}, flags, 1, "was built without CUDA")
}

func TestCUDACheck(t *testing.T) {
	requireCUDA(t)
	on := func(settings string) []string { return []string{requireEmulation(t, settings)} }
	checkDevices(t, on("devices=2"), "--python /absent", 0, "| gradient in bfloat16 on cuda:1 | pass |",
		"| ranker with the mean | pass |", "12 passed, 0 failed, 2 skipped")
	checkDevices(t, on("capability=7.5"), "--only gradient,job", 0, "| job in bfloat16 | skip |", "2 passed, 0 failed, 2 skipped")
	checkDevices(t, on("capability=7.0"), "--only gradient,job", 1, "trains only programs", "0 passed, 0 failed")
	checkDevices(t, on("results=unstable"), "--only job", 1, "| job in bfloat16 | fail |", "the results do not repeat")
}

func TestCUDACheckFindsFaultsOfTheDevice(t *testing.T) {
	requireCUDA(t)
	on := func(settings string) []string { return []string{requireEmulation(t, settings)} }
	checkDevices(t, on("fail=40"), "--only gradient", 1, "| gradient in float32 on cuda:0 | fail |", "0 passed")
	checkDevices(t, on("kernels=skipped"), "--only job", 1, "| job in bfloat16 | fail |", "expected it to fall")
	checkDevices(t, on("results=unstable"), "--only published", 1, "| published shard in bfloat16 on cuda:0 | fail |", "the results do not repeat")
	checkDevices(t, on("products=declined"), "--only job --strict", 1, "2 passed, 0 failed", "cuBLASLt has no algorithm for some matrix products")
}

// The guide's settings for a T4 must fit into 6.4 GB, which leaves two workers 0.6 GB each for
// their contexts. Kernels that compute nothing allocate as usual.
func TestCUDATwoWorkersFitOnAT4(t *testing.T) {
	emulate(t, "capability=7.5,kernels=skipped,memory=6100")
	dir := t.TempDir()
	job := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(job, []byte(mustRun(t, "job", "init", "--device", "cuda")), 0o644))
	mustRun(t, "bench", "generate", "--out", dir+"/data/retail", "--users=256", "--actions=2048", "--days=448", "--dim=128")
	settings := []string{"what.precision=float32", "what.users_per_shard=32", "what.steps=2", "how.deadlines.hang=5m", "how.deadlines.assemble=5m"}
	if out := mustRun(t, append([]string{"local", job}, setFlags(settings, "--dir", dir+"/run")...)...); !strings.Contains(out, "steps         2\n") {
		t.Errorf("expected two steps:\n%s", out)
	}
}

func TestCUDACheckFindsFaults(t *testing.T) {
	requireCUDA(t)
	requireEmulation(t, "")
	for _, f := range []struct{ kernels, right, wrong, precision string }{
		{"attention", "round_to_bf16(h.scale * p *", "round_to_bf16(1.1f * h.scale * p *", "float32"},
		{"flash", "sum *= scale;", "sum *= 1.1f * scale;", "bfloat16"},
		{"loss", "float d = du[", "float d = 1.01f * du[", "float32"},
	} {
		libraries := "LD_LIBRARY_PATH=" + plantInDriver(t, f.kernels, f.right, f.wrong) + ":" + os.Getenv("LD_LIBRARY_PATH")
		checkDevices(t, []string{libraries}, "--only gradient", 1, "| gradient in "+f.precision+" on cuda:0 | fail |")
	}
}

// plantInDriver returns a folder with the emulated driver, in which one file of kernels is edited.
func plantInDriver(t *testing.T, kernels, right, wrong string) string {
	t.Helper()
	source := readFile(t, "../../worker/device/cuda/kernels/"+kernels+".cu")
	if !strings.Contains(source, right) {
		t.Fatalf("%s.cu lacks %q: adapt the fault to the kernel", kernels, right)
	}
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "edited.cu"), []byte(strings.Replace(source, right, wrong, 1)), 0o644))
	const script = `set -euo pipefail
cp "$(dirname "$RINGLEADER_PLANTED")"/*.o "$1"
emulation/register.sh "$1/edited.cu" | g++ -std=c++23 -O1 -fPIC -ffp-contract=off -fno-strict-aliasing -DRINGLEADER_EMULATED \
  -Ikernels -Iinclude -I"$(../../../scripts/cuda-toolkit.sh)/include" -Iemulation -xc++ -c - -o "$1/kernels-$2.o"
g++ -shared -Wl,-soname,libcuda.so.1 -o "$1/libcuda.so.1" "$1"/*.o -ldl -lpthread`
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script, "plant", dir, kernels)
	cmd.Dir = "../../worker/device/cuda"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("compile the fault: %v\n%s", err, out)
	}
	return dir
}
