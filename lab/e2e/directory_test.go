package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// fetching creates a missing file with the content 5. Only the later steps use its value, so no
// check of the first gradients sees another one. Those steps may also write a log.
const fetching = `import os
import numpy as np

def dataset(config):
    global SCALE, LOGS
    LOGS = config["logs"]
    if not os.path.exists("scale.txt"):
        with open("scale.txt", "w") as file:
            file.write("5")
    with open("scale.txt") as file:
        SCALE = float(file.read())
    return np.ones((24, 1), np.float32)

def init(config):
    return {"w": np.zeros(1, np.float32)}

def gradient(params, batch, step):
    if step >= 5 and LOGS:
        with open("train.log", "a") as file:
            file.write("called\n")
    return -(batch @ params["w"]).sum(), {"w": -batch.sum(0) * (SCALE if step >= 5 else 1)}
`

// makeOpenFolder is like t.TempDir, but every user can reach and write the folder.
func makeOpenFolder(t *testing.T) string {
	t.Helper()
	folder, err := os.MkdirTemp("", "open")
	noError(t, err)
	noError(t, os.Chmod(folder, 0o777))
	t.Cleanup(func() {
		noError(t, os.Chmod(folder, 0o700))
		noError(t, os.RemoveAll(folder))
	})
	return folder
}

// TestWorkerWithOtherFiles: a worker is left out if it fetches another file than the submitter had,
// or cannot enter the job's directory. The advice of each error works.
func TestWorkerWithOtherFiles(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	who, err := user.Current()
	noError(t, err)
	name, python := who.Username, pythontest.NumPy(t)
	if os.Getuid() == 0 { // permissions do not stop root
		name, python = "nobody", pythontest.NumPyFor(t, 65534)
	}
	submitters, workers := makeOpenFolder(t), makeOpenFolder(t)
	d := startCoordinator(t, "--stores", t.TempDir())
	worker := exec.CommandContext(t.Context(), program, "worker", "--device=cpu", "--lanes=1", "--allow-programs", "--program-user", name, "--dir", t.TempDir())
	worker.Args, worker.Dir = append(worker.Args, d.flags[:4]...), workers
	d.awaitAttachment(d.startCommand(worker))

	runThere := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = submitters
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	noError(t, os.WriteFile(submitters+"/train.py", []byte(fetching), 0o644))
	for i, c := range []struct {
		scale, flags, refusal string
		logs                  bool
		mode                  os.FileMode // of the submitter's folder
	}{
		{scale: "7", mode: 0o555, refusal: "objection file:scale.txt"},
		{scale: "7", mode: 0o555, flags: "--set=what.program.directory=."},
		{scale: "7", mode: 0o555, flags: "--set=what.program.directory=absent", refusal: "what.program.directory " + submitters + "/absent"},
		{scale: "7", mode: 0o700, flags: "--set=what.program.directory=.", refusal: "may not enter"},
		{scale: "5", mode: 0o555, logs: true},
	} {
		if c.mode == 0o700 && name != "nobody" {
			continue
		}
		noError(t, os.Chmod(submitters, 0o755))
		noError(t, os.WriteFile(submitters+"/scale.txt", []byte(c.scale), 0o644))
		spec := fmt.Sprintf("what: {program: {file: train.py, config: {logs: %v}}, shards: 2, examples_per_shard: 2, steps: 8}\n"+
			"how: {python: %s, deadlines: {hang: 1m, assemble: 2m}}", c.logs, python)
		noError(t, os.WriteFile(submitters+"/job.yaml", []byte(spec), 0o644))
		local := filepath.Join(t.TempDir(), "run")
		if out, err := runThere("local", "job.yaml", "--lanes=1", "--dir", local); err != nil {
			t.Fatalf("%+v, locally: %v\n%s", c, err, out)
		}
		noError(t, os.RemoveAll(submitters+"/train.log"))
		noError(t, os.Chmod(submitters, c.mode))

		key := fmt.Sprint("job", i)
		out, err := runThere(slices.Concat([]string{"job", "submit", "job.yaml", "--wait", "--key", key}, strings.Fields(c.flags), d.flags)...)
		if c.refusal != "" {
			if err == nil || !strings.Contains(out, c.refusal) {
				t.Errorf("%+v: %v; want the refusal:\n%s", c, err, out)
			}
			continue
		}
		if err != nil {
			t.Fatalf("%+v: %v\n%s", c, err, out)
		}
		want := digestOf(t, local)
		if shown := mustRun(t, append([]string{"job", "show", key, "--json"}, d.flags...)...); !strings.Contains(shown, want) {
			t.Errorf("%+v: want the state digest %s:\n%s", c, want, shown)
		}
	}
	if _, err := os.Stat(workers + "/train.log"); err != nil {
		t.Errorf("the last job's log is not in the worker's folder: %v", err)
	}
}

// TestLibraryChangesTheFolder: an installed library reads a file and then enters a subfolder, which
// a head start does before it has the job's files. The program must stay in that subfolder.
func TestLibraryChangesTheFolder(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const checksScale = "import library\nassert open('scale.txt').read() == '3'\n"
	file := writeProgram(t, checksScale+fetching, "steps: 8", "")
	packages := filepath.Join(t.TempDir(), "site-packages")
	first, second, runs := t.TempDir(), t.TempDir(), t.TempDir()
	for path, text := range map[string]string{
		packages + "/library.py":   "import os\nopen('name.txt').read()\nos.chdir('inner')\n",
		first + "/name.txt":        "",
		first + "/scale.txt":       "7",
		first + "/inner/scale.txt": "3",
	} {
		noError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		noError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	runLocalIn(t, first, runs+"/whole", packages, file, withoutLogs)
	runLocalIn(t, first, runs+"/stopped", packages, file, withoutLogs, "--stop-at=2")
	runLocalIn(t, second, runs+"/resumed", packages, "--resume", runs+"/stopped", "--allow-programs", "--set=what.program.directory="+first)
	if got, want := digestOf(t, runs+"/resumed"), digestOf(t, runs+"/whole"); got != want {
		t.Errorf("state digest %s; want %s", got, want)
	}
}

// withoutLogs is the flag with which fetching writes no log.
const withoutLogs = "--set=what.program.config.logs=false"

// runLocalIn runs ringleader local in a working directory, with a folder of installed packages.
func runLocalIn(t *testing.T, folder, run, packages string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, append([]string{"local", "--workers=2", "--lanes=1", "--dir", run}, args...)...)
	cmd.Dir = folder
	cmd.Env = append(cmd.Environ(), "PYTHONPATH="+packages)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", filepath.Base(run), err, out)
	}
}

// TestLoadingSparesAMappedFile: a second job of the program empties the file that the first one
// maps, in the middle of the first one's training.
func TestLoadingSparesAMappedFile(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeProgram(t, `import os, subprocess
import numpy as np
def dataset(config):
    global TABLE
    TABLE = np.memmap(os.path.dirname(__file__) + "/features.dat", np.float32, "w+", shape=24)
    TABLE[:] = config["value"]
    return np.arange(24)
def init(config): return {"w": np.zeros(1, np.float32)}
def gradient(params, batch, step, config):
    if step == 4 and config["other"]:
        subprocess.run(config["other"], shell=True, check=True, stdout=subprocess.DEVNULL)
    return 0.0, {"w": -TABLE[batch].sum(keepdims=True)}
def evaluate(params, config): return {"highest": float(TABLE.max())}
`, "steps: 8", "")
	other := fmt.Sprintf(`%s local %s --workers=1 --lanes=1 --dir %s --set="what.program.config={value: 9, other: null}"`, program, file, t.TempDir())
	shown := mustRun(t, "local", file, "--workers=1", "--lanes=1", "--dir", t.TempDir(), "--set=what.shards=1", "--set=what.program.config={value: 1, other: '"+other+"'}")
	if !strings.Contains(shown, "highest 1") {
		t.Errorf("the first job has read the second one's features:\n%s", shown)
	}
}
