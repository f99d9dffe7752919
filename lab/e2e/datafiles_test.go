package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// readsLabels is Python that reads a file on which no example depends, and rewrites a lock.
const readsLabels = `
import os
open(%q).close()
open(os.path.join(%q, "labels.lock"), "w+").close()
`

// labelledProgram is a program that begins with readsLabels.
type labelledProgram struct {
	*testing.T
	file, labels string
}

func writeLabelledProgram(t *testing.T, example string) labelledProgram {
	source, err := os.ReadFile(example)
	noError(t, err)
	data := t.TempDir()
	p := labelledProgram{t, filepath.Join(t.TempDir(), "train.py"), filepath.Join(data, "labels.txt")}
	noError(t, os.WriteFile(p.labels, makeLabels("cat"), 0o644))
	noError(t, os.WriteFile(p.file, append(fmt.Appendf(nil, readsLabels, p.labels, data), source...), 0o644))
	return p
}

// makeLabels returns a file with a label that lies between the blocks which a sample covers.
func makeLabels(label string) []byte {
	labels := make([]byte, 1<<20)
	copy(labels[5000:], label)
	return labels
}

// correctLabels changes the file, but neither its size nor its time.
func (p labelledProgram) correctLabels() {
	info, err := os.Stat(p.labels)
	noError(p.T, err)
	noError(p.T, os.WriteFile(p.labels, makeLabels("dog"), 0o644))
	noError(p.T, os.Chtimes(p.labels, time.Time{}, info.ModTime()))
}

// downloadAgain changes only the time of the file.
func (p labelledProgram) downloadAgain() {
	noError(p.T, os.Chtimes(p.labels, time.Time{}, time.Unix(1e9, 0)))
}

// checkObjection runs a command, which must object to the labels alone, and returns the flag that
// waives that.
func (p labelledProgram) checkObjection(command []string, flags ...string) (waiver string) {
	p.Helper()
	_, stderr, err := runProgram(p.T, append(command, flags...)...)
	line := regexp.MustCompile(`what\.program\.waive=(\[file:\S*labels\.txt\])`).FindStringSubmatch(stderr)
	if err == nil || line == nil {
		p.Fatalf("%s %v: %v; want an objection to the labels alone\n%s", command[0], flags, err, stderr)
	}
	return "--set=what.program.waive=" + line[1]
}

// checkWarning runs a command, which must succeed.
func (p labelledProgram) checkWarning(want bool, command []string, flags ...string) {
	p.Helper()
	stdout, stderr, err := runProgram(p.T, append(command, flags...)...)
	shown := stdout + stderr
	if err != nil || strings.Contains(shown, "run began: "+p.labels) != want || strings.Contains(shown, "labels.lock") {
		p.Fatalf("%s %v: %v; want a warning about the labels alone: %t\n%s", command[0], flags, err, want, shown)
	}
}

func (p labelledProgram) describeJob() []string {
	return append(flagsOfExample(pythontest.NumPy(p.T), "what.program.file="+p.file, "what.epochs=1"), "../../examples/programs/regression.yaml")
}

func TestChangedDataFileInLocalRun(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	p := writeLabelledProgram(t, "../../examples/programs/regression.py")
	local := append([]string{"local", "--lanes=1"}, p.describeJob()...)
	dir := t.TempDir()
	p.checkWarning(false, local, "--dir", dir, "--stop-at=2")
	p.downloadAgain()
	p.checkWarning(false, local, "--dir", dir, "--stop-at=4")
	p.correctLabels()
	moved := t.TempDir()
	for range 2 { // the run continues, and then returns its recorded result
		p.checkWarning(true, local, "--dir", moved, "--resume", dir, p.checkObjection(local, "--dir", moved, "--resume", dir))
		p.checkWarning(true, local, "--dir", dir, p.checkObjection(local, "--dir", dir))
	}
	p.checkWarning(false, local, "--dir", dir, "--from-scratch")
	p.checkWarning(false, local, "--dir", dir)
}

func TestChangedDataFileOfScript(t *testing.T) {
	slowtest.Mark(t)
	t.Setenv("PATH", filepath.Dir(pythontest.Torch(t))+":"+os.Getenv("PATH"))
	p := writeLabelledProgram(t, "releases/testdata/lightning_script.py")
	t.Chdir(t.TempDir())
	run := []string{"run", "--lanes=1", "--set=how.deadlines.hang=1m", "--set=how.deadlines.assemble=5m"}
	p.checkWarning(false, run, "--dir=run", p.file)
	p.correctLabels()
	p.checkWarning(true, run, "--resume=run", p.file)
}

// TestTwoKeysInOneStore: each job has its own data files, curves and log lines.
func TestTwoKeysInOneStore(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	p := writeLabelledProgram(t, "../../examples/programs/regression.py")
	me, err := user.Current()
	noError(t, err)
	d := startCoordinator(t)
	worker := []string{"worker", "--lanes=1", "--dir", t.TempDir(), "--allow-programs", "--program-user", me.Username}
	d.awaitAttachment(d.startDaemon(nil, append(worker, d.flags...)...))
	submit := slices.Concat([]string{"job", "submit", "--wait", "--set=how.store=" + t.TempDir()}, d.flags, p.describeJob())
	second := []string{"--key=second", "--from-scratch", "--set=how.stop_at=3"}
	p.checkWarning(false, submit, "--key=first")
	p.downloadAgain()
	p.checkWarning(false, submit, "--key=first")
	p.correctLabels()
	p.checkWarning(false, submit, second...)
	p.checkWarning(false, submit, second...)
	p.checkWarning(true, submit, "--key=first", p.checkObjection(submit, "--key=first"))
	p.checkObjection(submit, "--key=first", "--open-on-worker")

	ask := func(args ...string) string { return mustRun(t, append(args, d.flags...)...) }
	noError(t, local.Poll(t.Context(), time.Minute, "the second job has stored its log", func(context.Context) (bool, error) {
		return strings.Contains(ask("job", "logs", "second", "--json"), `"run":2`), nil
	}))
	if log := ask("job", "logs", "first", "--json"); strings.Count(log, `"run":1`) != strings.Count(log, "\n") || log == "" {
		t.Errorf("want only lines of run 1:\n%s", log)
	}
	var compared struct{ Runs []runs.Summary }
	noError(t, json.Unmarshal([]byte(ask("runs", "compare", "first", "second", "--json=-")), &compared))
	for i := range 2 {
		run := compared.Runs[i]
		if last, _, _ := curves.FindUnevaluated(run.Curves); last != run.Steps {
			t.Errorf("job %s has %d steps, and a loss up to step %d", run.Run, run.Steps, last)
		}
	}
}
