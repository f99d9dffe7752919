package e2e

import (
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// requireCUDA skips a test unless the program under test has the CUDA backend. `make test-cuda`
// runs these tests on the emulated device.
func requireCUDA(t *testing.T) {
	t.Helper()
	if os.Getenv(cudaVariable) == "" {
		t.Skip(cudaVariable + " is not set: run make test-cuda")
	}
}

// requireEmulation skips a test unless the device is the emulated one. It returns the environment
// variable that orders the device of a process to fail.
func requireEmulation(t *testing.T, order string) (environment string) {
	t.Helper()
	if !strings.Contains(mustRun(t, "devices"), "Emulated GPU") {
		t.Skip("only the emulated device fails when it is told to")
	}
	return "RINGLEADER_EMULATION=" + order
}

// cudaSteps is small and the deadlines below are long, since the emulated device is slow.
const cudaSteps = 20

var cudaSettings = []string{"what.shards=4", "how.device=cuda", "how.deadlines.hang=20s"}

// setFlags returns settings as flags --set, followed by more flags.
func setFlags(settings []string, more ...string) (flags []string) {
	for _, s := range settings {
		flags = append(flags, "--set", s)
	}
	return append(flags, more...)
}

// TestCUDAPromise: the bits depend on the job alone on GPUs too. A worker is killed or loses its
// device, and the other worker ends with the bits of a run without faults.
func TestCUDAPromise(t *testing.T) {
	requireCUDA(t)
	job := writeJob(t, cudaSteps)
	_, want := runLocal(t, job, setFlags(cudaSettings, "--workers", "1")...)

	t.Run("kill -9", func(t *testing.T) {
		_, r := runLocal(t, job, setFlags(cudaSettings, "--workers", "2", "--fault", "kill:worker:1@9")...)
		if len(r.Generations) != 2 || len(r.Generations[0].Members) != 2 || len(r.Generations[1].Members) != 1 || r.Generations[1].FirstStep != 9 {
			t.Errorf("generations %+v: want one of 2 members, and from step 9 one of 1", r.Generations)
		}
		if r.StateDigest != want.StateDigest {
			t.Errorf("state digest %s, undisturbed %s", r.StateDigest, want.StateDigest)
		}
	})

	t.Run("device lost", func(t *testing.T) {
		order := requireEmulation(t, "fail=1500") // kernel launches; a step has about 200
		d := startCoordinator(t)
		d.startWorker("good", "cuda:0")
		bad := d.startWorker("bad", "cuda:0", order)
		store, shown := d.trainJob(job, cudaSettings...)
		if !regexp.MustCompile(`generation 2: worker bad lost: .*: this process has lost the device.* resumed at step [1-9][0-9]* on good\n`).MatchString(shown) {
			t.Errorf("the job's history does not tell that worker bad lost its device on the way:\n%s", shown)
		}
		last, code := bad.waitExit()
		if code != 5 || !strings.HasPrefix(last, "ringleader: device cuda:0: run ") || !strings.Contains(last, "this process has lost the device") {
			t.Errorf("the worker ended with code %d and %q: want 5 and what happened to device cuda:0", code, last)
		}
		if digest := strings.TrimSpace(mustRun(t, "checkpoint", "digest", store)); digest != want.StateDigest {
			t.Errorf("state digest %s, undisturbed %s", digest, want.StateDigest)
		}
	})
}

// TestCUDAMixed: a CPU and a GPU train one job. Members compare their states at each step, and a
// difference would end their generation. So there must be one generation. The history says that the
// result depends on the mix.
func TestCUDAMixed(t *testing.T) {
	requireCUDA(t)
	d := startCoordinator(t)
	d.startWorker("host", "cpu")
	d.startWorker("gpu", "cuda:0")
	store, shown := d.trainJob(writeJob(t, cudaSteps), append(slices.Clone(cudaSettings), "what.mixed=allow", "how.workers.min=2")...)
	mixed := regexp.MustCompile(`generation 1: started at step 0 on gpu, host; numerics classes are mixed: the result depends on who computes which shard\n`)
	if !mixed.MatchString(shown) || strings.Contains(shown, "generation 2") || strings.Contains(shown, "differs") || !strings.Contains(shown, "finished at step 20") {
		t.Errorf("want one generation of both workers, whose states never differ, and a word about the mix:\n%s", shown)
	}
	mustRun(t, "checkpoint", "verify", store)
}

// TestCUDACopies: a worker with 4 lanes copies one vector of words from its GPU in a step, and one
// to it. The difference between two runs leaves out the first state and the checkpoint.
func TestCUDACopies(t *testing.T) {
	requireCUDA(t)
	name, order, _ := strings.Cut(requireEmulation(t, "copies=counted"), "=")
	t.Setenv(name, order)
	var parameters float64
	countCopies := func(steps int) (copied [2]float64) {
		settings := append(slices.Clone(cudaSettings), "what.shards=8",
			"what.model.item_hidden=2048", "how.workers.min=2", "how.verify.every=0")
		dir, r := runLocal(t, writeJob(t, steps), setFlags(settings, "--workers", "2", "--lanes", "4")...)
		logs, _ := filepath.Glob(filepath.Join(dir, "logs", "*")) // the pattern is valid
		for _, file := range logs {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if m := regexp.MustCompile(`copied (\d+) bytes from the device and (\d+) to it`).FindSubmatch(text); m != nil {
				for i := range copied {
					n, _ := strconv.ParseFloat(string(m[i+1]), 64) // digits
					copied[i] += n
				}
			}
		}
		shown := regexp.MustCompile(`parameters +(\d+)`).FindStringSubmatch(mustRun(t, "checkpoint", "show", r.Checkpoint))
		parameters, _ = strconv.ParseFloat(shown[1], 64) // digits
		return copied
	}
	short, long := countCopies(1), countCopies(3)
	for i, direction := range []string{"from", "to"} {
		const workers, steps, wordBytes = 2, 2, 8
		vectors := (long[i] - short[i]) / workers / steps / (wordBytes * parameters)
		t.Logf("%.3f vectors of %.0f words %s the GPU", vectors, parameters, direction)
		if vectors < .99 || vectors > 1.05 {
			t.Errorf("a step copies %.3f vectors %s the GPU, want about 1", vectors, direction)
		}
	}
}

// TestCUDAMemory: the error for a job that is too large names the requested memory, the free
// memory, and the fields to lower.
func TestCUDAMemory(t *testing.T) {
	requireCUDA(t)
	name, order, _ := strings.Cut(requireEmulation(t, "memory=1"), "=")
	t.Setenv(name, order)
	job := writeJob(t, cudaSteps)
	for _, c := range []struct{ set, want string }{
		{"what.users_per_shard=2", `activations: allocate on cuda:0: asked for 0\.[1-9] MiB, free are 0\.[0-9] of 1\.0 MiB; lower what\.users_per_shard, what\.model\.window or`},
		{"what.model.item_hidden=4096", `reserve state of [0-9]+ parameters: allocate on cuda:0: asked for [0-9]\.[0-9] MiB, free are [01]\.[0-9] of 1\.0 MiB; lower what\.model\.width,`},
	} {
		_, stderr, err := runProgram(t, append([]string{"local", "--job", job, "--dir", filepath.Join(t.TempDir(), "run")}, setFlags(cudaSettings, "--set", c.set)...)...)
		if err == nil || !regexp.MustCompile("ringleader: job .*"+c.want).MatchString(stderr) {
			t.Errorf("with %s: %v\n%s\nwant %s", c.set, err, stderr, c.want)
		}
	}
}

// TestCUDALosses: a job has the same losses on a GPU as on a CPU, within a tolerance.
func TestCUDALosses(t *testing.T) {
	requireCUDA(t)
	const steps, tolerance = 200, 1e-5 // worker/device/cuda/emulation/README.md names them
	job := writeJob(t, steps)
	curve := func(device string) []float64 {
		dir, _ := runLocal(t, job, setFlags([]string{"what.shards=2", "how.deadlines.hang=20s", "how.device=" + device}, "--workers", "1")...)
		return readLosses(t, dir)
	}
	host, gpu := curve("cpu"), curve("cuda")
	if len(host) != steps || len(gpu) != steps || !(host[steps-1] < .99*host[0]) {
		t.Fatalf("%d and %d losses, from %v to %v: want %d, and falling", len(host), len(gpu), host[0], host[len(host)-1], steps)
	}
	for i := range host {
		if d := math.Abs(gpu[i]/host[i] - 1); !(d <= tolerance) {
			t.Fatalf("step %d: loss %v on the GPU, %v on the CPU", i+1, gpu[i], host[i])
		}
	}
	if slices.Equal(host, gpu) {
		t.Error("the curves are equal to the last bit: were both computed on the CPU?")
	}
}

// readLosses returns the losses of all steps of a run.
func readLosses(t *testing.T, dir string) (list []float64) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(readFile(t, filepath.Join(dir, "loss.csv"))), "\n")
	for _, line := range lines[1:] {
		loss, err := strconv.ParseFloat(strings.Split(line, ",")[1], 64)
		noError(t, err)
		list = append(list, loss)
	}
	return list
}

// TestCUDAReadAhead: batches that are read ahead for several lanes change no bit, through checked
// steps, checkpoints and a regrouping, on a GPU that does its work as late as it may.
func TestCUDAReadAhead(t *testing.T) {
	requireCUDA(t)
	name, order, _ := strings.Cut(requireEmulation(t, "work=late"), "=")
	ranker, _ := writeRankingJob(t, 8, "transformer")
	for _, c := range []struct{ name, job, setting string }{
		{"bfloat16", writeJob(t, 8), "what.precision=bfloat16"}, {"ranker", ranker, "what.users_per_shard=2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			settings := append(slices.Clone(cudaSettings), c.setting, "what.shards=6")
			_, want := runLocal(t, c.job, setFlags(settings, "--workers", "1")...)
			t.Setenv(name, order)
			settings = append(settings, "how.verify.every=2", "how.checkpoint.every=2")
			_, r := runLocal(t, c.job, setFlags(settings, "--workers", "2", "--lanes", "2", "--fault", "kill:worker:1@5")...)
			if r.StateDigest != want.StateDigest || len(r.Generations) != 2 {
				t.Errorf("state digest %s after %d generations, want %s after 2", r.StateDigest, len(r.Generations), want.StateDigest)
			}
		})
	}
}
