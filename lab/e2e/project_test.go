package e2e

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// studyFiles are a project whose program has a module, a data file, and a package of the index. It
// waits at step 10 until the file $GATE exists.
var studyFiles = map[string]string{
	"train.py": `
import os, time
import numpy as np
import slope
from net.line import compute_gradient

def dataset(config):
    x = np.loadtxt("data/x.txt", dtype=np.float32)
    return list(zip(x, slope.VALUE * x))

def init(config):
    return {"w": np.zeros(1, np.float32)}

def gradient(params, batch, step):
    if step == 10 and not os.path.exists(os.environ["GATE"]):
        print("at the gate")
        while not os.path.exists(os.environ["GATE"]):
            time.sleep(0.02)
    return compute_gradient(params["w"], *batch)
`,
	"net/line.py": `
def compute_gradient(w, x, y):
    error = w * x - y
    return (error**2).sum() / 2, {"w": (error * x).sum(keepdims=True)}
`,
	"data/x.txt": "1 2 3 4 5 6 7 8 9 10 11 12",
	".env":       "KEY=private",
	"job.yaml": `
what:
  program: {file: train.py, project: ., include: [data], environment: uv.lock}
  shards: 2
  examples_per_shard: 2
  steps: 30
  optimizer: {lr: 0.1}
how:
  workers: {min: 2}
  deadlines: {hang: 2m, assemble: 2m}
`,
}

// writeStudy writes studyFiles and their lock file.
func writeStudy(t *testing.T, index *pythontest.Index) (dir string) {
	dir = t.TempDir()
	for name, text := range studyFiles {
		noError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	index.Publish("slope", "1", "slope.py", "VALUE = 3")
	index.Lock(t, dir, "numerics", "slope")
	return dir
}

// laptop runs shell commands with only a token, ringleader, curl, tar and gzip: without Python, uv
// and the keys of S3.
type laptop struct {
	*testing.T
	dir, home   string
	environment []string
}

func newLaptop(t *testing.T, d *daemons, url, name, dir string) laptop {
	home, tools := t.TempDir(), t.TempDir()
	for _, tool := range []string{program, "curl", "tar", "gzip"} {
		path, err := exec.LookPath(tool)
		if err != nil {
			t.Skip(err)
		}
		noError(t, os.Symlink(path, filepath.Join(tools, filepath.Base(tool))))
	}
	person := d.newTokenHolder(name, "")
	return laptop{t, dir, home, append(person.environment, "HOME="+home, "PATH="+tools, "URL="+url, "TOKEN="+person.token)}
}

func (l laptop) makeCommand(script string) *exec.Cmd {
	const api = `api() { curl -sSN --fail-with-body -H "Authorization: Bearer $TOKEN" "$@"; }; `
	cmd := exec.CommandContext(l.Context(), "/bin/sh", "-ec", api+script)
	cmd.Dir, cmd.Env = l.dir, l.environment
	return cmd
}

func (l laptop) mustRun(script string) string {
	l.Helper()
	out, err := l.makeCommand(script).CombinedOutput()
	if err != nil {
		l.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func (l laptop) wantRefusal(script string, parts ...string) {
	l.Helper()
	if out, err := l.makeCommand(script).CombinedOutput(); err == nil || !containsAll(string(out), parts) {
		l.Errorf("%s: %v\n%s\nwant an error with %q", script, err, out, parts)
	}
}

// followLogs runs a script that follows a log, and calls atGate when the program waits.
func (l laptop) followLogs(script string, atGate func()) {
	l.Helper()
	cmd := l.makeCommand(script)
	out, err := cmd.StdoutPipe()
	noError(l.T, err)
	noError(l.T, cmd.Start())
	var log bytes.Buffer
	for lines := bufio.NewScanner(io.TeeReader(out, &log)); lines.Scan(); {
		if strings.Contains(lines.Text(), "at the gate") && atGate != nil {
			atGate()
			atGate = nil
		}
	}
	if err := cmd.Wait(); err != nil || atGate != nil {
		l.Fatalf("%s: %v, want the line of the gate:\n%s", script, err, &log)
	}
}

// researcherWay has the commands of a researcher. $1 is the key of a job.
type researcherWay struct{ submit, follow, download, fork, sweep string }

var researcherWays = map[string]researcherWay{
	"command": {
		submit:   `ringleader job submit job.yaml --key $1`,
		follow:   `ringleader job logs $1 --follow`,
		download: `ringleader checkpoint export $1 --out $HOME/$1`,
		fork:     `ringleader job submit job.yaml --key $1-fork --resume $1 --fork --set what.optimizer.lr=0.03 --set what.steps=40`,
		sweep:    `ringleader job submit job.yaml --key $1-grid --sweep what.optimizer.lr=0.1,0.03`,
	},
	"curl": {
		submit:   `tar cz . | api -H "Idempotency-Key: $1" -F job=@job.yaml -F project=@- $URL/v1/jobs`,
		follow:   `api "$URL/v1/jobs/$1/logs?follow=true"`,
		download: `api -o $HOME/$1 $URL/v1/jobs/$1/weights`,
		fork: `tar cz . | api -H "Idempotency-Key: $1-fork" -F job=@job.yaml -F project=@- -F resume=$1 -F fork=true \
			-F set=what.optimizer.lr=0.03 -F set=what.steps=40 $URL/v1/jobs`,
		sweep: `for lr in 0.1 0.03; do
			tar cz . | api -H "Idempotency-Key: $1-grid:lr=$lr" -F job=@job.yaml -F project=@- -F set=what.optimizer.lr=$lr $URL/v1/jobs; done`,
	},
}

func withKey(key, script string) string { return "set -- " + key + "; " + script }

// TestResearcherWithAToken: one user runs the cluster. Another has only a token and a project, and
// gets the weights of a local run, by command and with curl, although a worker dies.
func TestResearcherWithAToken(t *testing.T) {
	slowtest.Mark(t)
	index := pythontest.StartIndex(t)
	startBucket(t)
	t.Setenv("UV_PYTHON", index.Python)
	gate := filepath.Join(t.TempDir(), "gate")
	t.Setenv("GATE", gate)
	study, address := writeStudy(t, index), findFreeAddress(t)
	index.Publish("slope", "2", "slope.py", "VALUE = -1") // after the lock file

	noError(t, os.WriteFile(gate, nil, 0o644))
	trainLocally := func(args ...string) (run string, weights []byte) {
		run, _ = runLocal(t, study+"/job.yaml", append(args, "--set", "how.workers.min=1")...)
		mustRun(t, "checkpoint", "export", run, "--out", run+".safetensors")
		weights, err := os.ReadFile(run + ".safetensors")
		noError(t, err)
		return run, weights
	}
	run, first := trainLocally()
	_, forked := trainLocally("--resume", run, "--fork", "--set", "what.optimizer.lr=0.03", "--set", "what.steps=40")

	d := startCoordinator(t, "--http", address, "--stores", "s3://bucket/jobs")
	who, err := user.Current() // who can read the interpreter
	noError(t, err)
	willing := *d
	willing.flags = append(d.flags[:4:4], "--allow-programs", "--program-user", who.Username, "--lanes", "1")
	willing.startWorker("steady", "cpu")
	victim := willing.startWorker("victim", "cpu")
	for key, way := range researcherWays {
		bo, other := newLaptop(t, d, "http://"+address, "bo", study), newLaptop(t, d, "http://"+address, "cy", study)
		wantWeights := func(key string, want []byte, equal bool) {
			t.Helper()
			bo.mustRun(withKey(key, `ringleader job watch $1; `+way.download))
			got, err := os.ReadFile(filepath.Join(bo.home, key))
			noError(t, err)
			// The headers of different jobs always differ, so only the tensors show other weights.
			if equal && !bytes.Equal(got, want) || !equal && bytes.HasSuffix(want, []byte(readTensors(t, filepath.Join(bo.home, key)))) {
				t.Errorf("%s has the weights %q; equal to the local run's %q: want %t", key, got, want, equal)
			}
		}
		noError(t, os.Remove(gate))
		bo.mustRun(withKey(key, way.submit))
		bo.followLogs(withKey(key, way.follow), func() {
			noError(t, victim.cmd.Process.Kill())
			<-victim.done
			noError(t, os.WriteFile(gate, nil, 0o644))
			victim = willing.startWorker("after-"+key, "cpu")
		})
		wantWeights(key, first, true)
		bo.mustRun(withKey(key, way.fork))
		wantWeights(key+"-fork", forked, true)
		bo.mustRun(withKey(key, way.sweep+"; "+way.sweep))
		wantWeights(key+"-grid:lr=0.1", first, true)
		wantWeights(key+"-grid:lr=0.03", first, false)

		for _, script := range []string{way.follow, way.fork} {
			other.wantRefusal(withKey(key, script), "belongs to")
		}
		other.wantRefusal(withKey(key, way.download))
	}

	var jobs []struct {
		ID   string
		Spec struct {
			What struct {
				Program struct{ Archive, Files string }
			}
		}
	}
	noError(t, json.Unmarshal([]byte(mustRun(t, append([]string{"job", "list", "--json"}, d.flags...)...)), &jobs))
	if len(jobs) != 8 {
		t.Fatalf("%d jobs, want 8", len(jobs))
	}
	for i, j := range jobs {
		noError(t, json.Unmarshal([]byte(mustRun(t, append([]string{"job", "show", j.ID, "--json"}, d.flags...)...)), &jobs[i]))
	}
	stored := jobs[0].Spec.What.Program
	for _, j := range jobs {
		if j.Spec.What.Program != stored || !strings.HasPrefix(stored.Archive, "s3://bucket/jobs/projects/") || strings.Contains(stored.Files, ".env") {
			t.Errorf("a job has %+v, and the first %+v; want one archive without .env", j.Spec.What.Program, stored)
		}
	}
	checkProjectRefusals(t, newLaptop(t, d, "http://"+address, "bo", study), newLaptop(t, d, "http://"+address, "cy", study), stored.Archive)
	index.Close()
	noError(t, os.WriteFile(study+"/requirements.txt", []byte("numerics"), 0o644))
	newLaptop(t, d, "", "bo", study).wantRefusal(`ringleader job submit job.yaml --set what.program.environment=requirements.txt --set how.deadlines.assemble=1s`,
		"what.program.environment requirements.txt: uv:", "Connection refused")
}

// checkProjectRefusals submits bad projects. The owner has trained the job "command" with archive.
func checkProjectRefusals(t *testing.T, owner, other laptop, archive string) {
	other.wantRefusal(fmt.Sprintf(`api --json '{"job": {"what": {"steps": 1, "program": {"file": "a.py", "source": "1", "archive": %q}}}}' $URL/v1/jobs`, archive),
		"is no project of")
	checkProjectDownload(t, owner, other)
	owner.wantRefusal(`api -F job=@job.yaml -F set=what.program.source=1 $URL/v1/jobs`, "no project was uploaded")
	owner.wantRefusal(`tar cP --transform 's,^net,../net,' train.py net | api -F job=@job.yaml -F project=@- $URL/v1/jobs`, "../net", "want names below")
	owner.wantRefusal(`api -F job=@job.yaml -F folder=@job.yaml $URL/v1/jobs`, "job, program, project, set, resume, fork")
	noError(t, os.WriteFile(owner.dir+"/net/line.py", []byte(studyFiles["net/line.py"]+"# edited\n"), 0o644))
	owner.wantRefusal(`ringleader job submit job.yaml --resume command`, "changed: net/line.py", "--fork")
	owner.wantRefusal(`echo "open('small.json')" >reads.py; : >small.json; ringleader job submit job.yaml --wait --set what.program.file=reads.py`,
		`has travelled without "small.json"`)
}

// checkProjectDownload compares the project of the job "command" with its folder, and with the list
// of a dry run.
func checkProjectDownload(t *testing.T, owner, other laptop) {
	listed := owner.mustRun(`RINGLEADER_COORDINATORS= ringleader job submit job.yaml --dry-run 2>/dev/null`)
	owner.mustRun(`ringleader job download command --dir $HOME/copy; api -o $HOME/copy.zip $URL/v1/jobs/command/project`)
	archive, err := zip.OpenReader(owner.home + "/copy.zip")
	noError(t, err)
	defer archive.Close()
	want := ""
	for _, name := range []string{"data/x.txt", "net/line.py", "pyproject.toml", "train.py", "uv.lock"} {
		original, err := os.ReadFile(filepath.Join(owner.dir, name))
		noError(t, err)
		want += fmt.Sprintf("%9d  %s\n", len(original), name)
		for _, copied := range []fs.FS{archive, os.DirFS(owner.home + "/copy")} {
			if got, err := fs.ReadFile(copied, name); err != nil || !bytes.Equal(got, original) {
				t.Errorf("the download has %q as %s: %v", got, name, err)
			}
		}
	}
	if listed != want {
		t.Errorf("the dry run lists\n%swant\n%s", listed, want)
	}
	if page := owner.mustRun(`api -L $URL/jobs/command`); !strings.Contains(page, `/project">Download the project`) {
		t.Errorf("the job's page has no link to the project:\n%s", page)
	}
	owner.wantRefusal(`ringleader job download command --dir $HOME/copy`, "want a new directory")
	other.wantRefusal(`ringleader job download command --dir $HOME/copy`, "another person")
	other.wantRefusal(`api $URL/v1/jobs/command/project`, "403", "another person")
}

// TestResumeOfAProject: a resumed run keeps the versions that its first part has resolved. After an
// edit it is refused, and so is a new run in its store.
func TestResumeOfAProject(t *testing.T) {
	slowtest.Mark(t)
	index := pythontest.StartIndex(t)
	study := writeStudy(t, index)
	t.Setenv("GATE", study)
	noError(t, os.WriteFile(study+"/requirements.txt", []byte("numerics\nslope\n"), 0o644))
	store := filepath.Join(t.TempDir(), "store")
	flags := func(more ...string) []string {
		return setFlags([]string{"what.program.environment=requirements.txt", "how.workers.min=1", "how.python=" + index.Python}, more...)
	}
	_, whole := runLocal(t, study+"/job.yaml", flags()...)
	runLocal(t, study+"/job.yaml", flags("--stop-at", "15", "--set", "how.store="+store)...)
	index.Publish("slope", "2", "slope.py", "VALUE = -1")
	if _, rest := runLocal(t, study+"/job.yaml", flags("--resume", store)...); rest.StateDigest != whole.StateDigest {
		t.Errorf("resumed after a release: digest %s, want %s", rest.StateDigest, whole.StateDigest)
	}
	index.Publish("slope", "3", "slope.py", "VALUE = 3")
	noError(t, os.WriteFile(study+"/net/line.py", []byte(studyFiles["net/line.py"]+"# edited\n"), 0o644))
	for _, more := range [][]string{{"--resume", store}, {"--set", "how.store=" + store}} {
		_, stderr, err := runProgram(t, append([]string{"local", "--job", study + "/job.yaml", "--dir", t.TempDir()}, flags(more...)...)...)
		if exitCode(err) != 3 || !strings.Contains(stderr, "other code (changed: net/line.py)") {
			t.Errorf("%q after an edit: %v\n%s", more, err, stderr)
		}
	}
}
