package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// studyProgram uses each of studyTree. No first gradient shows an edit of its configuration. A
// worker waits for the test at the point that $CI_HOLD names.
const studyProgram = `import json, os, pathlib, socket
import numpy as np

def hold(point):
    where, _, port = os.environ.get("CI_HOLD", "").partition(":")
    if point == where and "RINGLEADER_JOB_ID" in os.environ:
        with socket.create_connection(("127.0.0.1", int(port))) as connection:
            connection.recv(1)

hold("waits")
import helper
from lab.loss import SCALE
ROOT = next(p for p in pathlib.Path(__file__).resolve().parents if (p / ".project-root").exists())
PENALTY = sum(json.loads(p.read_text()) for p in (ROOT / "configs").glob("*.json"))

def dataset(config):
    return np.arange(24, dtype=np.float32) / 24

def init(config):
    return {"w": np.float32([np.loadtxt(ROOT / "first.txt")])}

def gradient(params, batch, step):
    if step == 5:
        hold("trains")
    error = params["w"] - SCALE * batch - helper.SHIFT - step * PENALTY / 10
    return (error**2).sum() / 2, {"w": error.sum(keepdims=True)}

def evaluate(params, config):
    from lab import metrics
    import report
    return {"score": float(params["w"][0]) * metrics.FACTOR + report.OFFSET}

def export(params, directory):
    penalty = (ROOT / "configs/penalty.json").read_text()
    pathlib.Path(directory, "model.txt").write_text(f"{evaluate(params, {})} {penalty}")
`

var studyTree = map[string]string{
	"scripts/train.py":     studyProgram,
	"scripts/helper.py":    "SHIFT = 2",
	"scripts/report.py":    "OFFSET = 2",
	"src/lab/__init__.py":  "VERSION = 2",
	"src/lab/loss.py":      "SCALE = 2",
	"src/lab/metrics.py":   "FACTOR = 2",
	"configs/penalty.json": "2",
	"first.txt":            "2",
	".project-root":        "# marks the root",
}

// study is a git repository with scripts/ beside an editable src/.
type study struct {
	*testing.T
	root, job   string
	environment []string
}

func newStudy(t *testing.T) *study {
	s := &study{T: t, root: filepath.Join(t.TempDir(), "study"), job: filepath.Join(t.TempDir(), "job.yaml")}
	s.environment = []string{"PYTHONPATH=" + s.root + "/src"}
	for name, text := range studyTree {
		s.write(name, text)
	}
	s.runShell("git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm first")
	noError(t, os.WriteFile(s.job, fmt.Appendf(nil, `
what: {program: {file: %s/scripts/train.py}, steps: 12, shards: 2, examples_per_shard: 3, optimizer: {lr: 0.1}}
how: {python: %s, checkpoint: {every: 4, keep: 9}, deadlines: {hang: 2m, assemble: 2m, holder: 1s}}`, s.root, pythontest.NumPy(t)), 0o644))
	return s
}

func (s *study) write(name, text string) {
	noError(s.T, os.MkdirAll(filepath.Dir(filepath.Join(s.root, name)), 0o755))
	noError(s.T, os.WriteFile(filepath.Join(s.root, name), []byte(text), 0o644))
}

func (s *study) runShell(script string) {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = s.root
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Errorf("%s: %v\n%s", script, err, out)
	}
}

// run returns the standard output of a command that must succeed, and then its standard error.
func (s *study) run(args ...string) string {
	s.Helper()
	stdout, stderr, err := runProgramWith(s.T, s.environment, args...)
	if err != nil {
		s.Fatalf("%q: %v\n%s", args, err, stderr)
	}
	return stdout + stderr
}

// holdAt lets the first worker that reaches a point wait for act.
func (s *study) holdAt(point string, act func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	noError(s.T, err)
	s.environment = append(s.environment, fmt.Sprintf("CI_HOLD=%s:%d", point, listener.Addr().(*net.TCPAddr).Port))
	var serving sync.WaitGroup
	serving.Go(func() {
		for hasActed := false; ; hasActed = true {
			connection, err := listener.Accept()
			if err != nil {
				if !hasActed {
					s.Errorf("no worker has reached the point %q", point)
				}
				return
			}
			if !hasActed {
				act()
			}
			connection.Close()
		}
	})
	s.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
}

// studyResults is all that a run gives its user.
type studyResults struct{ digest, score, resumed, replayed, exported string }

var studyScore = regexp.MustCompile(`score [-\d.]+`)

// readResults uses a finished run. shown is what its training has printed.
func (s *study) readResults(store, shown string) (r studyResults) {
	r.digest = s.run("checkpoint", "digest", store)
	r.score = studyScore.FindString(shown)
	rest := s.TempDir()
	shown = s.run("local", "--lanes=1", "--dir", rest, "--allow-programs", "--resume", mustGlob(s.T, store+"/step-*")[0])
	r.resumed = s.run("checkpoint", "digest", rest) + studyScore.FindString(shown)
	var replay struct{ Loss, Shards json.RawMessage }
	noError(s.T, json.NewDecoder(strings.NewReader(s.run("runs", "explain", store, "--step=11", "--allow-programs", "--json=-"))).Decode(&replay))
	r.replayed = string(replay.Loss) + string(replay.Shards)
	model := filepath.Join(s.TempDir(), "model")
	s.run("checkpoint", "export", store, "--dir", model, "--allow-programs")
	r.exported = readFile(s.T, model+"/model.txt")
	return r
}

func (s *study) trainLocally(when string, disturb func()) studyResults {
	dir := s.TempDir()
	args := []string{"local", s.job, "--dir", dir, "--lanes=1"}
	if when != "ended" {
		s.holdAt(when, disturb)
	}
	if when == "trains" {
		args = append(args, "--fault=restart:workers@7")
	}
	shown := s.run(args...)
	if when == "ended" {
		disturb()
	}
	return s.readResults(dir+"/store", shown)
}

func (s *study) trainOnCluster(when string, disturb func()) studyResults {
	d, willing := startForPrograms(s.T)
	s.run(append([]string{"job", "submit", s.job, "--key=study"}, d.flags...)...)
	switch when {
	case "waits":
		disturb()
	case "trains":
		started := make(chan *daemon, 1)
		s.holdAt(when, func() {
			disturb()
			_ = (<-started).cmd.Process.Kill() // the wait below shows whether it has ended
		})
		lost := willing.startWorker("lost", "cpu", s.environment...)
		started <- lost
		<-lost.done
	}
	willing.startWorker("w", "cpu", s.environment...)
	shown := s.run(append([]string{"job", "watch", "study", "--timeout=2m"}, d.flags...)...)
	if when == "ended" {
		disturb()
	}
	return s.readResults(d.showJob("study").Store(), shown)
}

// TestJobKeepsItsFiles: whatever happens to a project after its submission, each run, resume,
// replay and export equals the undisturbed one.
func TestJobKeepsItsFiles(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	calm := newStudy(t).trainLocally("ended", func() {})
	if calm.score == "" || calm.replayed == "" || calm.resumed != calm.digest+calm.score {
		t.Fatalf("the undisturbed run gives %+v", calm)
	}
	ways := map[string]func(*study, string, func()) studyResults{"local": (*study).trainLocally, "submit": (*study).trainOnCluster}
	disturbances := map[string]string{
		"edit":          "git ls-files | xargs sed -i s/2/30/",
		"configuration": "echo 30 > configs/penalty.json",
		"delete":        "git ls-files | xargs rm; rm -r src configs",
		"rename":        "for f in $(git ls-files); do mv $f $(dirname $f)/old_$(basename $f); done",
		"move":          "mv ../study ../elsewhere",
	}
	var occasions [][2]string
	for _, way := range slices.Sorted(maps.Keys(ways)) {
		for _, when := range []string{"waits", "trains", "ended"} {
			occasions = append(occasions, [2]string{way, when})
		}
	}
	for i, name := range slices.Sorted(maps.Keys(disturbances)) {
		for j, occasion := range occasions {
			// A sample has each disturbance once, and each at another occasion.
			if seed := sample.Seed(); seed != 0 && j != (i+seed)%len(occasions) {
				continue
			}
			way, when := occasion[0], occasion[1]
			t.Run(way+"/"+name+"/"+when, func(t *testing.T) {
				t.Parallel()
				s := newStudy(t)
				if got := ways[way](s, when, func() { s.runShell(disturbances[name]) }); got != calm {
					t.Errorf("got %+v\nexpected %+v", got, calm)
				}
			})
		}
	}
}
