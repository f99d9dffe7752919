package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// flagsOfExample returns the flags that run an example with some settings. The deadlines allow for
// a machine on which other tests import PyTorch.
func flagsOfExample(python string, set ...string) (args []string) {
	for _, s := range append([]string{"how.python=" + python, "how.deadlines.hang=20s", "how.deadlines.assemble=2m"}, set...) {
		args = append(args, "--set", s)
	}
	return args
}

// trainTwice trains an example on two workers, one of which is killed, and on one worker. Both must
// end with the same bits. It returns the directory of the second run.
func trainTwice(t *testing.T, file, python string, set ...string) string {
	t.Helper()
	job, args := "../../examples/programs/"+file, flagsOfExample(python, set...)
	faulted, r := runLocal(t, job, append(args, "--workers", "2", "--fault", "kill:worker:1@5")...)
	alone, _ := runLocal(t, job, args...)
	if len(r.Generations) != 2 {
		t.Errorf("%s: generations %+v; want a second one after the kill", file, r.Generations)
	}
	if a, b := digestOf(t, faulted), digestOf(t, alone); a != b {
		t.Errorf("%s: state digest %s on 2 workers with a kill, %s on 1 worker", file, a, b)
	}
	mustRun(t, "data", "audit", faulted)
	return alone
}

func digestOf(t *testing.T, dir string) string {
	t.Helper()
	return strings.TrimSpace(mustRun(t, "checkpoint", "digest", dir))
}

func TestNumPyProgram(t *testing.T) {
	python := pythontest.NumPy(t)
	dir := trainTwice(t, "regression.yaml", python, "what.epochs=1")

	// NumPy needs no GPU, so a worker for programs on GPUs can train the job here.
	t.Setenv("CUDA_VISIBLE_DEVICES", "0")
	onGPU, r := runLocal(t, "../../examples/programs/regression.yaml", "--set", "how.python="+python, "--set", "what.epochs=1", "--set", "how.device=cuda")
	if a, b := digestOf(t, onGPU), digestOf(t, dir); a != b {
		t.Errorf("state digest %s with how.device cuda, %s with cpu; %+v", a, b, r.Generations)
	}
}

// TestProgramIsEvaluatedLast: a function evaluate needs no setting. What it prints is in the job's
// log.
func TestProgramIsEvaluatedLast(t *testing.T) {
	slowtest.Mark(t)
	source, err := os.ReadFile("../../examples/programs/regression.py")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "scored.py")
	source = append(source, "\ndef evaluate(params, config): print('asked'); return {'answer': 42}\n"...)
	if err := os.WriteFile(file, source, 0o644); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	summary := mustRun(t, "local", "--job=../../examples/programs/regression.yaml", "--dir", dir,
		"--set=how.python="+pythontest.NumPy(t), "--set=what.program.file="+file,
		"--set=what.epochs=1", "--set=how.evaluate.every=0")
	if !strings.Contains(summary, "evaluation    answer 42\n") {
		t.Errorf("local printed\n%s", summary)
	}
	if log := mustRun(t, "job", "logs", dir); !strings.Contains(log, "asked from=program") {
		t.Errorf("job logs printed\n%s", log)
	}
}

// TestProgramOnData trains SASRec on a data set of Ringleader, and computes with its checkpoint.
func TestProgramOnData(t *testing.T) {
	t.Parallel()
	python := pythontest.Torch(t)
	data := t.TempDir()
	if _, err := synth.Write(data, synth.Options{}); err != nil {
		t.Fatal(err)
	}
	dir := trainTwice(t, "sasrec.yaml", python, "what.data="+data, "what.epochs=2", "how.evaluate.every=5")
	_, stderr, err := runProgram(t, "evaluate", "--checkpoint", dir, "--data", data)
	if err == nil || !strings.Contains(stderr, "run it with --allow-programs") {
		t.Errorf("without --allow-programs: %v\n%s", err, stderr)
	}
	if report := mustRun(t, "evaluate", "--checkpoint", dir, "--data", data, "--allow-programs"); !strings.Contains(report, "Recall@10") {
		t.Errorf("evaluate printed\n%s", report)
	}
	out := t.TempDir()
	mustRun(t, "embed", "--checkpoint", dir, "--data", data, "--allow-programs", "--out", out)
	if text, err := os.ReadFile(filepath.Join(out, "embeddings.json")); err != nil || !strings.Contains(string(text), `"dim": 64`) {
		t.Errorf("embeddings.json: %v\n%s", err, text)
	}
}

// TestProgramErrors: a job whose program cannot be opened is refused, with what to do.
func TestProgramErrors(t *testing.T) {
	_, stderr, err := runProgram(t, "local", "--job", "../../examples/programs/regression.yaml", "--dir", t.TempDir(), "--set", "how.python=/no/python")
	if err == nil || !strings.Contains(stderr, "how.python: fork/exec /no/python: no such file or directory; install Python there") {
		t.Errorf("without Python: %v\n%s", err, stderr)
	}
}
