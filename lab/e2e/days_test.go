package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// tally is a program whose parameter counts how often each row was trained. A row is its own
// number. The count 0 makes the update divide by 1. Its parts are files, folders, or files with a
// parsed login and the config.
const tally = `
import json, os
from pathlib import Path
import numpy as np

def dataset(config):
    paths = sorted(Path(config["folder"]).glob("*" if config.get("folders") else "*/*"))
    if "login" in config:
        return [(path, json.loads(os.environ[config["login"]]), dict(config)) for path in paths]
    return paths

def read(part, config):
    path = part[0] if "login" in config else part
    files = sorted(path.iterdir()) if path.is_dir() else [path]
    for line in (line for file in files for line in open(file)):
        row = {"id": int(line), "scaled": config["scale"] * int(line)}
        yield {name: [value] for name, value in row.items()} if config["columns"] else row

def init(config):
    return {"counts": np.zeros(4096, np.float32)}

def gradient(params, batch):
    counts = np.zeros(4096, np.float32)
    np.add.at(counts, batch["id"], -1)
    return 0.0, {"counts": counts}, 0

class Descent:
    def init(self, params):
        return {}

    def update(self, gradients, state, params):
        return {"counts": -gradients["counts"]}, state
`

// tallyOptimizers subtract the gradient.
var tallyOptimizers = []string{"{name: program}", "{name: sgd, lr: 1, momentum: 0, weight_decay: 0, schedule: constant, warmup: 0, clip: 0}"}

// logs is a folder of days, and a job with epochs that trains tally on it.
type logs struct {
	*testing.T
	dir, job string
	rows     int // that were written
}

func newLogs(t *testing.T, optimizer string, columns bool) *logs {
	l := &logs{T: t, dir: t.TempDir()}
	l.job = filepath.Join(l.dir, "job.yaml")
	if optimizer == tallyOptimizers[0] {
		l.write("train.py", tally+"\ndef optimizer(config):\n    return Descent()\n")
	} else {
		l.write("train.py", tally)
	}
	l.write("job.yaml", fmt.Sprintf(`what:
  program: {file: train.py, stream: true, columns: %[1]v, shuffle_block: 7, config: {folder: %s, scale: 1, columns: %[1]v}}
  optimizer: %[3]s
  shards: 3
  examples_per_shard: 4
  epochs: 1
how: {python: %s, checkpoint: {every: 4}, verify: {every: 5}, deadlines: {hang: 20s}}
`, columns, filepath.Join(l.dir, "logs"), optimizer, pythontest.NumPy(t)))
	return l
}

func (l *logs) write(name, text string) {
	path := filepath.Join(l.dir, name)
	noError(l.T, os.MkdirAll(filepath.Dir(path), 0o755))
	noError(l.T, os.WriteFile(path, []byte(text), 0o644))
}

// addDay writes files with some new rows each. All days have the same names of files.
func (l *logs) addDay(day int, sizes ...int) {
	for i, size := range sizes {
		var text strings.Builder
		for range size {
			fmt.Fprintf(&text, "%04d\n", l.rows)
			l.rows++
		}
		l.write(fmt.Sprintf("logs/day-%d/part-%d", day, i), text.String())
	}
}

// wantCounts checks that a checkpoint has trained each of the first rows so often, and no other.
func (l *logs) wantCounts(checkpoint string, rows int, times float32) {
	l.Helper()
	store, err := file.Open(filepath.Dir(checkpoint))
	noError(l.T, err)
	defer store.Close()
	st, _, err := checkpoints.Load(l.Context(), store, filepath.Base(checkpoint))
	noError(l.T, err)
	for row, count := range st.Params[0].Data {
		if row < rows && count != times || row >= rows && count != 0 {
			l.Fatalf("row %d of %d was trained %g times at step %d; want %g", row, rows, count, st.Step, times)
		}
	}
}

// wantFailure runs the job, and returns its directory.
func (l *logs) wantFailure(want string, flags ...string) string {
	l.Helper()
	dir := filepath.Join(l.TempDir(), "run")
	if _, out, err := runProgram(l.T, append([]string{"local", l.job, "--dir", dir}, flags...)...); err == nil || !strings.Contains(out, want) {
		l.Fatalf("%q: %v\n%s\nwant an error with %q", flags, err, out, want)
	}
	return dir
}

// TestEachRowOnce trains days of uneven and empty files as forks, with other settings each day,
// through kills, joins, stops and resumes. A third of the seeds have folders as parts, and a third
// have the config and a login in each part, which is renewed daily. DAYS_SEEDS=50 tries more seeds.
func TestEachRowOnce(t *testing.T) {
	slowtest.Mark(t)
	seeds, _ := strconv.Atoi(os.Getenv("DAYS_SEEDS"))
	for seed := range max(seeds, 3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			draw := rand.New(rand.NewPCG(uint64(seed), 0))
			l := newLogs(t, tallyOptimizers[seed%2], (seed+seed/2)%2 == 0)
			var from, kind []string
			var last report
			login, hasLogin := fmt.Sprint("DAYS_LOGIN_", seed), (seed+seed/3)%3 == 1
			if hasLogin {
				kind = setFlags([]string{"how.secrets=[" + login + "]", "what.program.config.login=" + login})
			} else if (seed+seed/3)%3 == 2 {
				kind = setFlags([]string{"what.program.config.folders=true"})
			}
			for day := range 4 {
				sizes := []int{90 + draw.IntN(30)} // enough for 15 steps
				for range draw.IntN(5) {
					sizes = append(sizes, max(0, draw.IntN(50)-15))
				}
				draw.Shuffle(len(sizes), func(i, j int) { sizes[i], sizes[j] = sizes[j], sizes[i] })
				l.addDay(day, sizes...)
				noError(t, os.Setenv(login, fmt.Sprintf(`{"user": "reader", "password": "made-up-%d"}`, draw.Uint32())))
				// Parts with a config that changes their examples would count as new.
				setting := map[bool]string{false: "scale", true: "label"}[hasLogin]
				set := append(setFlags([]string{
					fmt.Sprint("what.seed=", draw.IntN(9)), fmt.Sprint("what.shards=", 3+draw.IntN(3)),
					fmt.Sprint("what.examples_per_shard=", 2+draw.IntN(4)), fmt.Sprint("what.program.shuffle_block=", 1+draw.IntN(20)),
					"what.program.shuffle=" + []string{"blocks", "none"}[draw.IntN(2)], fmt.Sprintf("what.program.config.%s=%d", setting, draw.IntN(2)),
				}), kind...)
				at := func(format string, step int) string { return fmt.Sprintf(format, last.Steps+int64(step)) }
				var run string
				switch (seed + day) % 3 {
				case 0:
					_, calm := runLocal(t, l.job, slices.Concat(set, from)...)
					run, last = runLocal(t, l.job, slices.Concat(set, from,
						[]string{"--workers", "2", "--fault", at("join:worker@%d", 2), "--fault", at("kill:worker:0@%d", 5+draw.IntN(7))})...)
					if last.StateDigest != calm.StateDigest {
						t.Errorf("day %d: digest %s with faults, %s without", day, last.StateDigest, calm.StateDigest)
					}
					l.wantCounts(last.Checkpoint, l.rows, 1)
					noError(t, os.RemoveAll(filepath.Join(l.dir, "logs")))
				case 1: // the next day trains the rest
					run, last = runLocal(t, l.job, slices.Concat(set, from, []string{"--stop-at", at("%d", 1+draw.IntN(12))})...)
				case 2: // a file comes too late for this day
					run, _ = runLocal(t, l.job, slices.Concat(set, from, []string{"--stop-at", at("%d", 1+draw.IntN(12))})...)
					rows := l.rows
					l.addDay(-day-1, 9)
					run, last = runLocal(t, l.job, append(set, "--resume", run, "--workers", "2")...)
					l.wantCounts(last.Checkpoint, rows, 1)
				}
				from = []string{"--resume", run, "--fork"}
			}
			run, last := runLocal(t, l.job, append(from, kind...)...)
			l.wantCounts(last.Checkpoint, l.rows, 1)
			noError(t, os.RemoveAll(filepath.Join(l.dir, "logs")))
			_, idle := runLocal(t, l.job, append(kind, "--resume", run, "--fork")...)
			if l.wantCounts(idle.Checkpoint, l.rows, 1); idle.Steps != last.Steps {
				t.Errorf("a day without files has trained from step %d to %d", last.Steps, idle.Steps)
			}
		})
	}
}

// TestEpochsOfAStream: a fork with epochs counts the passes of a source that had none.
func TestEpochsOfAStream(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	l := newLogs(t, tallyOptimizers[1], false)
	l.addDay(0, 50, 9, 0, 30)
	endless, _ := runLocal(t, l.job, "--set", "what.epochs=0", "--set", "what.steps=9")
	if shown := mustRun(t, "checkpoint", "show", endless); !strings.Contains(shown, "passes          1 to ") {
		t.Errorf("no passes in\n%s", shown)
	}
	l.addDay(1, 5)
	_, r := runLocal(t, l.job, "--resume", endless, "--fork", "--set", "what.epochs=5")
	l.wantCounts(r.Checkpoint, l.rows, 5)
	cosine := []string{"--set", "what.optimizer.schedule=cosine"}
	l.wantFailure("want constant, or what.steps", cosine...)
	cosine = append(cosine, "--set", "what.steps=6")
	l.wantFailure("the state at step 6 is kept", cosine...)
	l.wantFailure("what.steps is 6, where the schedule", append(cosine, "--resume", endless, "--fork", "--set", "what.epochs=5")...)
}

// TestFilesThatChange: each way to go on refuses what has changed after it was read, and takes a
// repair.
func TestFilesThatChange(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	l := newLogs(t, tallyOptimizers[0], true)
	l.addDay(0, 8, 40, 40, 30)
	path := func(part int) string { return fmt.Sprint("logs/day-0/part-", part) }
	whole := readFile(t, filepath.Join(l.dir, path(3)))
	l.write(path(3), whole[:5*25]+"cut")
	order := []string{"--set", "what.program.shuffle=none"}
	failed := l.wantFailure("(while reading example 25 of part 3, "+filepath.Join(l.dir, path(3)), order...)
	l.write(path(3), whole)
	resume, fork := append(order, "--resume", failed), []string{"--resume", failed, "--fork"}
	for _, c := range []struct {
		part       int
		text, want string
		ways       [][]string
	}{
		{0, "0001\n", "part-0 has 5 bytes, and had 40 when it was trained", [][]string{resume, fork}},
		{1, strings.Repeat("0001\n", 40), "read yields other examples of " + filepath.Join(l.dir, path(1)), [][]string{resume, fork}},
		{2, "", "part-2 is missing among the parts", [][]string{resume}},
	} {
		name := filepath.Join(l.dir, path(c.part))
		before := readFile(t, name)
		if l.write(path(c.part), c.text); c.text == "" {
			noError(t, os.Remove(name))
		}
		for _, flags := range c.ways {
			l.wantFailure(c.want, flags...)
		}
		l.write(path(c.part), before)
	}
	for _, flags := range [][]string{resume, fork} {
		_, r := runLocal(t, l.job, flags...)
		l.wantCounts(r.Checkpoint, l.rows, 1)
	}
}

// TestRepairBehindTheOffset: the sample of a part reaches beyond the block that was trained, and
// the repair takes the last example of a shard.
func TestRepairBehindTheOffset(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for i, sizes := range [][]int{{14}, {14, 40}} { // it is the job's last example, or not
		l := newLogs(t, tallyOptimizers[i], false)
		l.addDay(0, sizes...)
		const path = "logs/day-0/part-0"
		whole := readFile(t, filepath.Join(l.dir, path))
		l.write(path, whole+"9999\n")
		small := []string{"--set", "what.program.shuffle_block=2", "--set", "what.examples_per_shard=2"}
		failed := l.wantFailure("(the shard was reading "+filepath.Join(l.dir, path), small...)
		l.write(path, whole)
		_, r := runLocal(t, l.job, append(small, "--resume", failed)...)
		l.wantCounts(r.Checkpoint, l.rows, 1)
	}
}

// TestColumnThatChangesInAFork: a fork with other settings may have other columns, and says so.
func TestColumnThatChangesInAFork(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	l := newLogs(t, tallyOptimizers[0], true)
	l.addDay(0, 4)
	first, _ := runLocal(t, l.job)
	l.addDay(1, 4)
	out, _, err := runProgram(t, "local", l.job, "--dir", filepath.Join(l.dir, "fork"), "--resume", first, "--fork", "--set", "what.program.config.scale=0.5")
	if err != nil || !strings.Contains(out, "the column scaled is float64, and was int64") || strings.Contains(out, "the column id") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestRowsThatAJobCannotTrainOnce: a job says when its parts make batches small, or hide a file.
func TestRowsThatAJobCannotTrainOnce(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	l := newLogs(t, tallyOptimizers[1], false)
	flags := []string{"local", l.job, "--set", "what.program.config.folders=true"}
	l.addDay(0, 9)
	if out := mustRun(t, append(flags, "--dir", l.dir+"/first")...); !strings.Contains(out, "at most 4 examples in place of 12") {
		t.Errorf("one part for three shards:\n%s", out)
	}
	l.write("logs/day-0/late", "0100\n")
	out := mustRun(t, append(flags, "--dir", l.dir+"/second", "--resume", l.dir+"/first", "--fork")...)
	if !strings.Contains(out, "it has 2 files of 50 bytes, and had 1 file of 45 bytes") {
		t.Errorf("a late file in a trained folder:\n%s", out)
	}
}

// wantListedParts checks that a store has a list of parts, and that it would go with its job.
func wantListedParts(t *testing.T, dir string) {
	t.Helper()
	store, err := file.Open(dir)
	noError(t, err)
	defer store.Close()
	lists, err := written.Read(t.Context(), store)
	noError(t, err)
	files, err := store.List(t.Context(), checkpoints.PartsFolder+"/")
	if noError(t, err); len(files) == 0 {
		t.Errorf("%s has no list of parts", dir)
	}
	for _, f := range files {
		if lists.Writers(f.Name, f.Size) == nil {
			t.Errorf("no job has announced %s in %s", f.Name, dir)
		}
	}
}

// TestDailyClicks runs examples/schedulers/clicks.sh on a cluster: with a file that comes while the
// job waits, a day that fails and is repaired, and a day without files.
func TestDailyClicks(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	l := newLogs(t, tallyOptimizers[0], true)
	d := startCoordinator(t, "--stores", filepath.Join(l.dir, "stores"))
	night := func(day string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "../../examples/schedulers/clicks.sh", append([]string{l.job, day}, d.flags...)...)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	wantDay := func(day string, rows int) {
		t.Helper()
		if out, err := night(day); err != nil {
			t.Fatalf("day %s: %v\n%s", day, err, out)
		}
		id, _, _ := strings.Cut(strings.TrimPrefix(mustRun(t, append([]string{"job", "show", "clicks-" + day}, d.flags...)...), "job"), "\n")
		store := filepath.Join(l.dir, "stores", strings.Fields(id)[0])
		wantListedParts(t, store)
		found, _ := filepath.Glob(filepath.Join(store, "step-*"))
		if len(found) == 0 {
			t.Fatalf("job %q has no checkpoint", id)
		}
		l.wantCounts(found[len(found)-1], rows, 1)
	}
	l.addDay(1, 30, 20)
	mustRun(t, append([]string{"job", "submit", l.job, "--key", "clicks-1"}, d.flags...)...)
	l.addDay(0, 11)
	who, err := user.Current()
	noError(t, err)
	willing := *d
	willing.flags = append(slices.Clone(d.flags), "--allow-programs", "--program-user", who.Username, "--sandbox", "off")
	willing.startWorker("a", "cpu")
	wantDay("1", 50)

	l.addDay(2, 60)
	whole := readFile(t, filepath.Join(l.dir, "logs/day-2/part-0"))
	l.write("logs/day-2/part-0", whole[:5*40]+"cut")
	if out, err := night("2"); err == nil || !strings.Contains(out, "day-2/part-0") {
		t.Fatalf("a file that is cut off: %v\n%s", err, out)
	}
	l.write("logs/day-2/part-0", whole)
	wantDay("2", l.rows)
	wantDay("3", l.rows)
}
