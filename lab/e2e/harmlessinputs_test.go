package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// smallProgram follows the top-level code that a test is about.
const smallProgram = `
import numpy as np
def dataset(config): return np.ones((24, 1), np.float32)
def init(config): return {"w": np.zeros(1, np.float32)}
def gradient(params, batch): return -(batch @ params["w"]).sum(), {"w": -batch.sum(0)}
`

const scalesGradient = `def gradient(params, batch): return 0.0, {"w": -SCALE * batch.sum(0)}
`

// cachesWithAHeader makes a cache whose bytes differ between folders, and whose value does not.
const cachesWithAHeader = `if not os.path.exists("cache.txt"):
    pathlib.Path("cache.txt").write_text(f"made in {os.getcwd()}\n5")
SCALE = int(pathlib.Path("cache.txt").read_text().split()[-1])`

// TestWorkerThatDiffersHarmlessly submits each program from a new folder to a worker in another
// one. Beside each difference that cannot matter stands a similar one that must get an objection.
func TestWorkerThatDiffersHarmlessly(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	d, machine := startCoordinator(t, "--stores", t.TempDir()), t.TempDir()
	worker := exec.CommandContext(t.Context(), program, "worker", "--device=cpu", "--lanes=1", "--allow-programs", "--dir", t.TempDir())
	if os.Getuid() == 0 {
		worker.Args = append(worker.Args, "--program-user=root")
	}
	worker.Args, worker.Dir = append(worker.Args, d.flags[:4]...), machine
	worker.Env = slices.DeleteFunc(worker.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "USER=") })
	d.awaitAttachment(d.startCommand(worker))

	for _, c := range []struct {
		name, code string
		before     string   // a script for the submitter's folder
		between    []string // scripts for the worker's folder, each before a further job
		refusal    string   // of the last job
	}{
		{name: "the name of the login", code: `print(os.environ.get("USER"))`},
		{name: "a default that is the value", code: `os.getenv("MODE", "offline"); os.environ.setdefault("MODE", "offline")`},
		{name: "another default", code: `os.environ.setdefault("MODE", "online")`, refusal: "objection variable:MODE"},
		{name: "a read without the default", code: `os.getenv("MODE", "offline"); os.getenv("MODE")`, refusal: "objection variable:MODE"},
		{name: "a resolved output", before: "touch results.json", code: `pathlib.Path("results.json").resolve()`},
		{name: "a flag file", before: "touch flag", code: `pathlib.Path("flag").resolve().exists()`, refusal: "objection file:flag"},
		{name: "numbered outputs", before: "mkdir -p runs/0 runs/1", code: `os.makedirs("runs", exist_ok=True)
out = pathlib.Path("runs", str(len(os.listdir("runs"))))
out.mkdir(exist_ok=True)
(out / "config.json").write_text("{}")
(out / "config.json").read_text()`},
		{name: "a download that fails quietly", code: `os.makedirs("extra", exist_ok=True)
if "RINGLEADER_JOB_ID" not in os.environ:
    pathlib.Path("extra/words.txt").write_text("many")
os.listdir("extra")`, refusal: "objection file:extra/words.txt"},
		{name: "an untracked file beside stored ones", before: "echo 5 > a.boost", code: `[p.read_text() for p in pathlib.Path().glob("*.boost")]`, refusal: "objection file:a.boost"},
		{name: "a log beside stored files", code: `os.listdir(); pathlib.Path(f"{os.getpid()}.log").write_text("loaded")`},
		{name: "the worker's own cache", code: cachesWithAHeader, between: []string{"true", "sed -i s/made/built/ cache.txt"}},
		{name: "an edited cache", before: "rm " + machine + "/cache.txt", code: cachesWithAHeader, between: []string{"printf 5 >> cache.txt"}, refusal: "objection file:cache.txt"},
	} {
		s := &study{T: t, root: t.TempDir()}
		s.write("train.py", "import os, pathlib\nSCALE = 1\n"+c.code+smallProgram+scalesGradient)
		s.write("job.yaml", fmt.Sprintf("what: {program: {file: train.py}, shards: 1, examples_per_shard: 2, steps: 2}\n"+
			"how: {python: %s, deadlines: {hang: 1m, assemble: 2m}}", pythontest.NumPy(t)))
		s.runShell("git init -q && git add .\n" + c.before)
		for i, script := range append([]string{"true"}, c.between...) {
			(&study{T: t, root: machine}).runShell(script)
			submit := exec.CommandContext(t.Context(), program, append([]string{"job", "submit", "job.yaml", "--wait"}, d.flags...)...)
			submit.Dir = s.root
			submit.Env = append(submit.Environ(), "USER=ada", "MODE=offline")
			out, err := submit.CombinedOutput()
			isRefused := c.refusal != "" && i == len(c.between)
			if isRefused != (err != nil) || isRefused && !strings.Contains(string(out), c.refusal) {
				t.Errorf("%s, job %d: %v; want the refusal %q:\n%s", c.name, i, err, c.refusal, out)
			}
		}
	}
}

// TestLocksOnMappedFiles: the mark that protects a mapped file leaves the program's locks alone.
func TestLocksOnMappedFiles(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const start = `import fcntl, os, sqlite3
import numpy as np
FILE = os.path.dirname(__file__) + "/features"
`
	for name, c := range map[string]struct{ code, refusal string }{
		"SQLite": {code: `DATABASE = sqlite3.connect(FILE, timeout=60)
DATABASE.executescript("pragma journal_mode=wal; create table if not exists t(a)")
LOADER = os.getpid()
def evaluate(params, config):
    inode = os.stat(FILE + "-shm").st_ino
    assert any(f" {LOADER} " in lock and f":{inode} " in lock for lock in open("/proc/locks"))
    return {"locked": 1}`},
		"a lock in each loading": {code: `with open(FILE, "ab") as file:
    fcntl.lockf(file, fcntl.LOCK_EX)
    file.truncate(2 << 20)
TABLE = np.memmap(FILE, mode="r")`},
		"a lock on a file that has a mark": {code: `from ringleader_lane.usercode.mappings import mark_mapped
with open(FILE, "ab") as file:
    file.truncate(2 << 20)
    TABLE = np.memmap(FILE, mode="r")
    mark_mapped()
    fcntl.lockf(file, fcntl.LOCK_EX)`, refusal: "want a lock on a separate file"},
	} {
		file := writeProgram(t, start+c.code+smallProgram, "steps: 2", "")
		_, stderr, err := runProgramWith(t, nil, "local", file, "--workers=2", "--lanes=1", "--dir", t.TempDir())
		if (err != nil) != (c.refusal != "") || !strings.Contains(stderr, c.refusal) {
			t.Errorf("%s: %v; want the refusal %q:\n%s", name, err, c.refusal, stderr)
		}
	}
}
