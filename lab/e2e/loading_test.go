package e2e

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/hostmemory"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// countedProgram records each of its loadings. A test adds the lines that it is about.
const countedProgram = `import os, time
import numpy as np
HERE = os.path.dirname(__file__)
SHIFT, NOISE, RATE = 0, 0, 0.1

def record(name, text):
    with open(f"{HERE}/{name}", "a") as file:
        print(text, file=file)

def dataset(config):
    record("loads", os.getpid())
    print("the data is loaded")
    return np.arange(24, dtype=np.float32) / 24 + SHIFT

def init(config):
    return {"w": np.float32([1])}

def gradient(params, batch, step):
    error = params["w"] - batch - NOISE
    return (error**2).sum() / 2, {"w": error.sum(keepdims=True)}

class Descent:
    def init(self, params):
        return {"steps": np.float32([0])}
    def update(self, gradients, state, params):
        return {"w": -RATE * gradients["w"]}, {"steps": state["steps"] + 1}

def optimizer(config):
    return Descent()
`

// countedJob is a folder with countedProgram and its job file.
type countedJob struct {
	*testing.T
	dir, file   string
	environment []string
}

func newCountedJob(t *testing.T, before, after string) *countedJob {
	j := &countedJob{T: t, dir: t.TempDir()}
	j.file = filepath.Join(j.dir, "job.yaml")
	j.write("train.py", before+countedProgram+after)
	j.write("job.yaml", fmt.Sprintf(`
what: {program: {file: train.py}, steps: 16, shards: 4, examples_per_shard: 3, optimizer: {name: program}}
how: {python: %s, checkpoint: {every: 4}, deadlines: {hang: 2m, assemble: 2m}}`, pythontest.NumPy(t)))
	return j
}

func (j *countedJob) write(name, text string) {
	noError(j.T, os.MkdirAll(filepath.Dir(filepath.Join(j.dir, name)), 0o755))
	noError(j.T, os.WriteFile(filepath.Join(j.dir, name), []byte(text), 0o644))
}

// takeRecords returns the lines that the program has recorded since the last call.
func (j *countedJob) takeRecords(name string) []string {
	path := filepath.Join(j.dir, name)
	text, err := os.ReadFile(path)
	noError(j.T, err)
	noError(j.T, os.Remove(path))
	return strings.Fields(string(text))
}

// train returns the run's folder and its digest.
func (j *countedJob) train(flags ...string) (dir, digest string) {
	j.Helper()
	dir, _ = runLocalWith(j.T, j.environment, j.file, append(flags, "--lanes", "1")...)
	return dir, digestOf(j.T, dir)
}

// expectLoads also checks that the loaders have ended with their command.
func (j *countedJob) expectLoads(expected int) {
	j.Helper()
	loaders := j.takeRecords("loads")
	if len(loaders) != expected {
		j.Errorf("the program was loaded %d times, expected %d", len(loaders), expected)
	}
	expectEnded(j.T, loaders)
}

func expectEnded(t *testing.T, pids []string) {
	t.Helper()
	for _, pid := range pids {
		if command, _ := os.ReadFile("/proc/" + pid + "/cmdline"); strings.Contains(string(command), "/proc/self/fd/3") {
			t.Errorf("the interpreter %s is left", pid)
		}
	}
}

func TestEachWorkerLoadsTheProgram(t *testing.T) {
	t.Parallel()
	j := newCountedJob(t, "", "")
	_, expected := j.train()
	j.expectLoads(2)

	dir, digest := j.train("--workers", "3", "--fault", "kill-update:worker:0@2", "--fault", "restart:worker:1@4",
		"--fault", "restart:workers@14")
	loaders := j.takeRecords("loads")
	if len(loaders) < 5 { // the command, three workers and a restart; the job may outrun the others
		t.Errorf("the program was loaded %d times, expected at least 5", len(loaders))
	}
	expectEnded(t, loaders)
	if digest != expected {
		t.Errorf("digest %s, and %s on one worker", digest, expected)
	}
	for worker := range 3 {
		log, err := os.ReadFile(filepath.Join(dir, "logs", fmt.Sprintf("worker-%d.log", worker)))
		noError(t, err)
		if !strings.Contains(string(log), "the data is loaded") {
			t.Errorf("the log of worker %d lacks what the loading has printed:\n%s", worker, log)
		}
	}
}

// Only independent loadings disagree in each of these.
func TestUnseededProgramsAreRefused(t *testing.T) {
	t.Parallel()
	const draw = "float(np.random.default_rng().random())"
	for name, c := range map[string]struct{ line, workers, message string }{
		"data":   {"SHIFT = " + draw, "2", "seed each random generator"},
		"clock":  {"SHIFT = int(time.time()) % 1000", "1", "seed each random generator"},
		"loss":   {"NOISE = " + draw, "1", "computes other bits"},
		"update": {"RATE = " + draw, "2", "disagree about the state"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newCountedJob(t, "", c.line)
			_, stderr, err := runProgram(t, "local", j.file, "--dir", filepath.Join(j.dir, "run"), "--workers", c.workers, "--lanes", "1")
			if err == nil || !strings.Contains(stderr, c.message) {
				t.Errorf("expected a failure with %q: %v\n%s", c.message, err, stderr)
			}
			expectEnded(t, j.takeRecords("loads"))
		})
	}
}

func TestLoadingSeesTheJobsID(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for name, expression := range map[string]string{
		"by name": `os.getenv("RINGLEADER_JOB_ID")`, "in a copy": `dict(os.environ).get("RINGLEADER_JOB_ID")`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newCountedJob(t, "", "JOB = "+expression+`
def evaluate(params, config):
    assert JOB and JOB == os.environ["RINGLEADER_JOB_ID"], JOB
    return {"score": 1.0}`)
			j.train("--workers", "2", "--set", "what.validate={every: 8}")
			j.expectLoads(3)
		})
	}
}

// The first loader has the file's old content, which the job has not stored. Workers must not train
// with the new one.
func TestEditBetweenTheLoadings(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j := newCountedJob(t, "", `
with open(f"{HERE}/rate.txt") as file:
    RATE = float(file.read())
if RATE == 0.1:
    os.system(f"echo 0.2 > {HERE}/rate.txt")`)
	j.write("rate.txt", "0.1")
	(&study{T: t}).expectRefusal([]string{"local", j.file, "--dir", t.TempDir(), "--workers=2"}, "objection file:rate.txt")
	_, digest := j.train("--workers", "2")
	if _, expected := j.train(); digest != expected {
		t.Errorf("the repeated command has the digest %s, and %s on one worker", digest, expected)
	}
}

// In each of these programs, the first loading ends with other values than all later ones. They act
// only in the update, which the comparison with the job does not cover.
func TestCachesGiveOneDigest(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for name, cache := range sample.Map(t, 1, map[string]string{
		"built": `
if os.path.exists(f"{HERE}/cache.npy"):
    RATE = float(np.load(f"{HERE}/cache.npy"))
else:
    np.save(f"{HERE}/cache.npy", np.float16(RATE))`,
		"built in native code": `
import contextlib, sqlite3
with contextlib.closing(sqlite3.connect(f"{HERE}/cache.db")) as cache:
    if cache.execute("pragma user_version").fetchone()[0]:
        RATE = float(np.float16(RATE))
    else:
        cache.execute("pragma user_version = 1")`,
		"rewritten": `
if os.path.exists(f"{HERE}/cache.npy"):
    RATE = float(np.load(f"{HERE}/cache.npy"))
np.save(f"{HERE}/{os.getpid()}.npy", np.float16(RATE))
os.replace(f"{HERE}/{os.getpid()}.npy", f"{HERE}/cache.npy")`,
		"shared through a mapping": `
if os.path.exists(f"{HERE}/cache.bin"):
    RATE = np.memmap(f"{HERE}/cache.bin", np.float16)
else:
    np.memmap(f"{HERE}/cache.bin", np.float16, "w+", shape=1)[0] = RATE`,
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			digests := map[string][]string{}
			for _, flags := range []string{"--workers=1", "--workers=2", "--workers=4", "--workers=2 --fault=restart:workers@6"} {
				_, digest := newCountedJob(t, "", cache).train(strings.Fields(flags)...)
				digests[digest] = append(digests[digest], flags)
			}
			if len(digests) != 1 {
				t.Errorf("the digests are %q", digests)
			}
		})
	}
}

// The command's loader must have released the lock of the file. And the restarted worker must not
// inherit the one that its predecessor has taken.
func TestRestartWithLocks(t *testing.T) {
	t.Parallel()
	j := newCountedJob(t, "", `
import fcntl, multiprocessing
FILE = open(f"{HERE}/lock", "w")
fcntl.flock(FILE, fcntl.LOCK_EX)
LOCK = multiprocessing.Lock()
plain_gradient = gradient
def gradient(params, batch, step):
    if step == 6 and not os.path.exists(f"{HERE}/taken"):
        record("taken", LOCK.acquire(block=False))
    if step == 10:
        assert LOCK.acquire(block=False), "the lock of a dead worker"
        LOCK.release()
    return plain_gradient(params, batch, step)`)
	j.train("--fault", "restart:workers@8")
	j.expectLoads(3)
}

// A lent interpreter has begun before the job had its copy, and must go on with that copy.
func TestLentInterpretersImportStoredModules(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j := newCountedJob(t, "", `
plain_gradient = gradient
def gradient(params, batch, step):
    if step == 2:
        with open(f"{HERE}/late.py", "w") as file:
            file.write("raise ValueError('the edited module')")
    if step == 6:
        import late
        record("seen", late.VALUE)
    return plain_gradient(params, batch, step)`)
	j.write("late.py", "VALUE = 'stored'")
	j.train("--workers", "2")
	j.expectLoads(3)
	if seen := slices.Compact(j.takeRecords("seen")); !slices.Equal(seen, []string{"stored"}) {
		t.Errorf("the workers have imported %q", seen)
	}
}

// NumPy keeps the function open that it finds when it is imported, before the job has its copy.
func TestLentInterpretersReadIncludedFiles(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j := newCountedJob(t, "", `
plain_gradient = gradient
def gradient(params, batch, step):
    if step == 2:
        os.system(f"echo 2 > {HERE}/table.txt")
    if step == 6:
        record("seen", np.loadtxt(f"{HERE}/table.txt"))
    return plain_gradient(params, batch, step)`)
	j.write("table.txt", "1")
	j.train("--workers", "2", "--set", "what.program.project=.", "--set", "what.program.include=[table.txt]")
	j.expectLoads(3)
	if seen := slices.Compact(j.takeRecords("seen")); !slices.Equal(seen, []string{"1.0"}) {
		t.Errorf("the workers have read %q", seen)
	}
}

func TestLoaderDies(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j := newCountedJob(t, "", `
LOADER = os.getpid()
plain_gradient = gradient
def gradient(params, batch, step):
    if step == 6 and os.path.exists(f"{HERE}/victim"):
        try:
            os.remove(f"{HERE}/victim")
            os.kill(LOADER, 9)
        except FileNotFoundError:
            pass
    return plain_gradient(params, batch, step)`)
	_, expected := j.train()
	j.expectLoads(2)
	j.write("victim", "")
	if _, digest := j.train("--workers", "2"); digest != expected {
		t.Errorf("digest %s, and %s without the fault", digest, expected)
	}
	j.expectLoads(4)
}

// installLibrary makes a module importable from a folder that counts as installed.
func (j *countedJob) installLibrary(text string) {
	if available, _ := hostmemory.Available(); runtime.NumCPU() < 2 || available < 4<<30 {
		j.Skip("interpreters start in turn on a machine with one CPU or little memory")
	}
	j.write("site-packages/library.py", text)
	j.environment = []string{"PYTHONPATH=" + filepath.Join(j.dir, "site-packages")}
}

// The import returns only when both interpreters are in it. But the data loads in turn.
func TestInterpretersImportTogether(t *testing.T) {
	t.Parallel()
	j := newCountedJob(t, "import library\n", `
record("order", "begins")
plain_init = init
def init(config):
    record("order", "inspects")
    return plain_init(config)`)
	meeting := filepath.Join(j.dir, "meeting")
	noError(t, syscall.Mkfifo(meeting, 0o600))
	j.installLibrary(fmt.Sprintf(`import os
try:
    os.mkdir(%[1]q + "-taken")
    os.close(os.open(%[1]q, os.O_RDONLY))
except FileExistsError:
    os.close(os.open(%[1]q, os.O_WRONLY))`, meeting))
	j.train()
	j.expectLoads(2)
	if order := slices.Compact(j.takeRecords("order")); !slices.Equal(order, []string{"begins", "inspects", "begins", "inspects"}) {
		t.Errorf("the loaders have done %q", order)
	}
}

func TestInterruptionDuringImports(t *testing.T) {
	t.Parallel()
	j := newCountedJob(t, "import library\n", "")
	importers := j.makePipe("pids")
	j.installLibrary(fmt.Sprintf("import os, signal\nos.write(os.open(%q, os.O_WRONLY), b'%%d\\n' %% os.getpid())\nsignal.pause()", importers.Name()))
	cmd := exec.CommandContext(t.Context(), program, "local", j.file, "--dir", filepath.Join(j.dir, "run"))
	cmd.Env = append(os.Environ(), j.environment...)
	noError(t, cmd.Start())
	var first, second int
	_, err := fmt.Fscan(importers, &first, &second)
	noError(t, cmp.Or(err, cmd.Process.Signal(os.Interrupt)))
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 130 {
		t.Errorf("the command has ended with %v, expected exit code 130", err)
	}
	expectEnded(t, []string{strconv.Itoa(first), strconv.Itoa(second)})
}

// folderScript has a callback that fails if another worker has used its folder.
const folderScript = `import os
import torch
from lightning.pytorch import Callback, LightningModule, Trainer

with open(os.path.dirname(__file__) + "/loads", "a") as file:
    print(os.getpid(), file=file)

class Model(LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)
    def training_step(self, batch):
        return self.layer(batch).square().mean()
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.1)

class Marker(Callback):
    def on_train_batch_end(self, trainer, *_):
        own = f"loader-{os.getppid()}"
        if trainer.global_step > 2:
            os.makedirs(f"{trainer.default_root_dir}/marks/{own}", exist_ok=True)
            assert os.listdir(f"{trainer.default_root_dir}/marks") == [own]

trainer = Trainer(max_steps=8, callbacks=[Marker()], logger=False, enable_checkpointing=False, accelerator="cpu")
trainer.fit(Model(), torch.utils.data.DataLoader(torch.arange(48.0).view(-1, 1) / 48, batch_size=2))
`

func TestEachWorkerHasItsScriptFolder(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j := &countedJob{T: t, dir: t.TempDir()}
	j.write("train.py", folderScript)
	_, stderr, err := runProgram(t, "run", "--nproc", "3", "--lanes", "1", "--dir", filepath.Join(j.dir, "run"), "--set", "how.python="+pythontest.Torch(t),
		"--set", "how.checkpoint.every=2", "--fault", "restart:workers@5", filepath.Join(j.dir, "train.py"))
	if err != nil || strings.Contains(stderr, "AssertionError") {
		t.Fatalf("%v\n%s", err, stderr)
	}
	j.expectLoads(8) // the driver, the command, and each worker before and after its restart
}

// The imports end only when the command's interpreter and that of each GPU are in them.
func TestInterpretersOfGPUsImportTogether(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j := newCountedJob(t, "import library\n", `record("gpus", library.GPU + ":" + str("RINGLEADER_JOB_ID" in os.environ))`)
	arrivals := j.makePipe("arrivals")
	departures := j.makePipe("departures")
	j.installLibrary(fmt.Sprintf(`import os
GPU = os.environ["CUDA_VISIBLE_DEVICES"]
os.write(os.open(%q, os.O_WRONLY), b"x")
os.read(os.open(%q, os.O_RDONLY), 1)`, arrivals.Name(), departures.Name()))
	go func() {
		tickets := make([]byte, 3)
		if _, err := io.ReadFull(arrivals, tickets); err == nil {
			_, _ = departures.Write(tickets) // a failure shows in the run
		}
	}()
	j.environment = append(j.environment, "CUDA_VISIBLE_DEVICES=4,7")
	j.train("--workers", "2", "--set", "how.device=cuda")
	if seen := slices.Sorted(slices.Values(j.takeRecords("gpus"))); !slices.Equal(seen, []string{"4:False", "4:True", "7:True"}) {
		t.Errorf("the interpreters have seen these GPUs and job ids: %q", seen)
	}
}

// makePipe creates a named pipe in the job's folder, and opens both of its ends.
func (j *countedJob) makePipe(name string) *os.File {
	path := filepath.Join(j.dir, name)
	noError(j.T, syscall.Mkfifo(path, 0o600))
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	noError(j.T, err)
	j.Cleanup(func() { pipe.Close() })
	return pipe
}
