package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// witness is a program that says what it can import. As a job, it compares that with its config.
const witness = `
import importlib, importlib.metadata, importlib.resources, importlib.util, os, shutil, subprocess
import numpy as np

def describe():
    lent = os.path.dirname(np.__path__[0])
    seen = {f"{d.name}=={d.version}" for d in importlib.metadata.distributions() if str(d.locate_file("")) != lent}
    for name in "slope", "tensors", "checker", "kernels", "layers", "vendored", "remote", "study":
        if importlib.util.find_spec(name):
            seen.add(f"{name}:{getattr(importlib.import_module(name), 'VALUE', '')}")
    for name in "layers", "study":
        if importlib.util.find_spec(name) and (data := importlib.resources.files(name) / "data.txt").is_file():
            seen.add(f"{name}/data.txt:{data.read_text().strip()}")
    if shutil.which("study"):
        seen.add("command:" + subprocess.check_output(["study"], text=True).strip())
    return " ".join(sorted(seen))

def dataset(config):
    assert describe() == config["want"], describe()
    return np.ones((8, 1), np.float32)

def init(config):
    return {"w": np.ones(1, np.float32)}

def gradient(params, x):
    return (x @ params["w"]).sum(), {"w": x.sum(0)}

if __name__ == "__main__":
    print(describe())
`

// uvProjects are made with uv's own commands. The default index has versions 1 and 2 of "slope".
// The indexes $TEAM and $CORP have other packages of that name. $CORP needs a login.
var uvProjects = []struct{ name, script, run, fields, has string }{
	{"application", `uv init --no-package; uv add numerics 'slope<2'; uv add --dev checker`, "--exact --no-dev", "environment: uv.lock", "slope:1"},
	{"library", `uv init --package; uv add numerics slope; echo 7 >src/study/data.txt
		printf 'import slope\ndef main(): print(slope.VALUE)\n' >src/study/__init__.py`, "", "environment: uv.lock", "command:2"},
	{"library without a lock", `uv init --lib; uv add --frozen numerics; echo 7 >src/study/data.txt`, "--isolated", "environment: pyproject.toml", "study==0.1.0"},
	{"workspace", `uv init --no-package; uv init --lib packages/layers; uv init --lib --no-workspace vendor/vendored
		echo 8 >packages/layers/src/layers/data.txt; uv add --package layers slope; uv add numerics layers; uv add --no-workspace ./vendor/vendored`,
		"", "environment: uv.lock", "layers/data.txt:8"},
	{"workspace whose lock gives the versions", `uv init --no-package; uv init --lib packages/layers; uv add numerics layers 'slope>0'; uv lock -P slope==1`,
		"", "environment: pyproject.toml", "slope:1"},
	{"script with a lock", `uv add --script train.py numerics 'slope>0'; uv lock --script train.py -P slope==1`, "", "environment: train.py.lock", "slope:1"},
	{"script whose lock gives the versions", `uv add --script train.py numerics 'slope>0'; uv lock --script train.py -P slope==1`, "", "environment: inline", "slope:1"},
	{"script with an index", `uv add --script train.py numerics slope --index team=$TEAM`, "", "environment: inline", "slope:team"},
	{"local wheel", `uv init --no-package; mkdir dist; curl -sO --output-dir dist $WHEEL; uv add numerics dist/*.whl`, "", "environment: uv.lock", "kernels:local"},
	{"requirements", `mkdir dist; curl -sO --output-dir dist $WHEEL; uv init --lib --no-workspace layers; printf '%s\n' numerics ./dist/*.whl '-e ./layers' >r.txt`,
		"--with-requirements r.txt", "environment: r.txt", "kernels:local"},
	{"git dependency", `uv init --lib ../remote; commit() { echo VALUE = $1 >../remote/src/remote/__init__.py; git -C ../remote add .; git -C ../remote commit -qm $1; }
		commit 1; uv init --no-package; uv add numerics git+file://$(dirname $PWD)/remote; commit 2`, "", "environment: uv.lock", "remote:1"},
	{"private index", `uv init --no-package; uv add numerics slope --index team=$TEAM`, "", "environment: uv.lock", "slope:team"},
	{"private index with a login", `export UV_INDEX_CORP_USERNAME=reader UV_INDEX_CORP_PASSWORD=` + indexPassword + `
		uv init --no-package; uv add numerics slope --index corp=$CORP`, "", "environment: uv.lock, env: {UV_INDEX_CORP_USERNAME: reader}", "slope:corp"},
	{"private index in uv.toml", `printf '[[index]]\nurl = "%s"\n' $TEAM >uv.toml; uv init --no-package; uv add --frozen numerics slope`,
		"--isolated", "environment: pyproject.toml", "slope:team"},
	{"extras and groups", `uv init --no-package; uv add numerics; uv add --optional fast tensors; uv add --optional other slope; uv add --dev checker`,
		"--exact --extra fast", "environment: uv.lock, extras: [fast], groups: [dev]", "tensors:1"},
}

// TestJobGetsWhatUVRunGives compares what "uv run" imports with what both workers of a job import.
func TestJobGetsWhatUVRunGives(t *testing.T) {
	slowtest.Mark(t)
	team := pythontest.StartIndex(t)
	team.Publish("slope", "2", "slope.py", "VALUE = 'team'")
	team.Publish("kernels", "1", "kernels.py", "VALUE = 'local'")
	corp := pythontest.StartIndex(t)
	corp.Publish("slope", "2", "slope.py", "VALUE = 'corp'")
	corp.RequireLogin("reader", indexPassword)
	index := pythontest.StartIndex(t)
	for _, release := range [][2]string{{"slope", "1"}, {"slope", "2"}, {"tensors", "1"}, {"checker", "1"}} {
		index.Publish(release[0], release[1], release[0]+".py", "VALUE = "+release[1])
	}
	t.Setenv("UV_PYTHON", index.Python)
	d := startCoordinator(t, "--stores", t.TempDir())
	who, err := user.Current() // who can read the interpreter
	noError(t, err)
	willing := *d
	willing.flags = append(d.flags[:4:4], "--allow-programs", "--program-user", who.Username, "--lanes", "1")
	willing.startWorker("first", "cpu")
	willing.startWorker("second", "cpu")
	setSecret(t, "UV_INDEX_CORP_PASSWORD", indexPassword, d.flags...)

	for _, p := range sample.Slice(t, len(uvProjects)/2, uvProjects) {
		t.Run(p.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "study")
			noError(t, os.Mkdir(dir, 0o755))
			noError(t, os.WriteFile(dir+"/train.py", []byte(witness), 0o644))
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", "exec 3>&1 >&2; "+p.script+"; uv run "+p.run+" train.py >&3")
			var complaint strings.Builder
			cmd.Dir, cmd.Stderr = dir, &complaint
			cmd.Env = append(cmd.Environ(), "TEAM="+team.URL+"/simple", "WHEEL="+team.URL+"/wheels/kernels-1-py3-none-any.whl", "GIT_CONFIG_GLOBAL=/dev/null",
				"CORP="+corp.URL+"/simple", "GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.com", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.com")
			out, err := cmd.Output()
			if err != nil || !strings.Contains(string(out), p.has) {
				t.Fatalf("uv run imports %q, want %q among them: %v\n%s", out, p.has, err, &complaint)
			}
			job := fmt.Sprintf("what:\n  program: {file: train.py, project: ., %s, config: {want: %q}}\n  shards: 2\n  examples_per_shard: 1\n  steps: 2\n"+
				"how:\n  workers: {min: 2}\n  deadlines: {hang: 2m, assemble: 2m}\n", p.fields, strings.TrimSpace(string(out)))
			if strings.Contains(p.script, "$CORP") {
				job += "  secrets: [UV_INDEX_CORP_PASSWORD]\n"
			}
			noError(t, os.WriteFile(dir+"/job.yaml", []byte(job), 0o644))
			mustRun(t, append([]string{"job", "submit", dir + "/job.yaml", "--wait"}, d.flags...)...)
		})
	}
}
