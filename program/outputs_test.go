package program

import (
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// writingProgram is a source whose evaluate writes files.
type writingProgram struct {
	t *testing.T
	*Source
	store checkpoints.Store
	notes []string
}

func openWriting(t *testing.T, o Options) *writingProgram {
	t.Helper()
	w := &writingProgram{t: t, store: mem.New()}
	o.Note = func(text string) { w.notes = append(w.notes, text) }
	o.UseStore = w.useStore
	var err error
	if w.Source, err = newSource(open(t, o)); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *writingProgram) useStore(ctx context.Context, do func(context.Context, checkpoints.Store) error) error {
	return do(ctx, w.store)
}

// evaluateAt returns the text of an evaluation, or of its error, and its notes.
func (w *writingProgram) evaluateAt(step int) string {
	w.notes = nil
	params := []checkpoints.Tensor{{Name: "line.weight", Shape: []int{1}, Data: []float32{1}}}
	e, err := w.Evaluate(training.WithStep(w.t.Context(), ringleader.Step(step)), params)
	if err != nil {
		e.Text = err.Error()
	}
	return strings.Join(append([]string{e.Text}, w.notes...), "\n")
}

func (w *writingProgram) wantKept(want map[string]string) {
	w.t.Helper()
	files, err := outputs.List(w.t.Context(), w.store)
	if err != nil {
		w.t.Fatal(err)
	}
	got := map[string]string{}
	for _, f := range files {
		body, err := outputs.Open(w.t.Context(), w.store, f.Name)
		if err != nil {
			w.t.Fatal(err)
		}
		text, _ := io.ReadAll(body)
		body.Close()
		got[f.Name] = string(text)
	}
	if !maps.Equal(got, want) {
		w.t.Errorf("outputs %q, want %q", got, want)
	}
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	if slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
		t.Errorf("%s\nwant %q", text, parts)
	}
}

// TestOutputsOfEvaluations: both folders are kept, a new version replaces the old one unless
// evaluate fails, and other files are named once.
func TestOutputsOfEvaluations(t *testing.T) {
	o := writeProgram(t, `
import os
open("cache.bin", "w").close()
def evaluate(params, config, outputs, step):
    assert not os.listdir(outputs)
    os.makedirs("outputs/samples", exist_ok=True)
    with open(f"outputs/samples/{step}", "w") as f: f.write("sample")
    (outputs / "latest").write_text(str(step))
    (outputs / ".." / "beside").write_text("")
    open(f"outputs/../stray-{step}", "w").close()
    return {"score": 1 / (3 - step)}
`, map[string]string{"outputs/sent": "came with the project"})
	o.What.Program.Include = "outputs"
	w := openWriting(t, sendProject(t, o))
	wantParts(t, w.evaluateAt(1), "score 0.5; kept 2 outputs (7 bytes)", `written "cache.bin", "stray-1", "outputs/../beside", which the job drops`)
	if text := w.evaluateAt(2); text != "score 1; kept 2 outputs (7 bytes)" {
		t.Errorf("second evaluation: %s; want no note", text)
	}
	wantParts(t, w.evaluateAt(3), "ZeroDivisionError", `not kept: "latest", "samples/3": evaluate has failed`)
	w.wantKept(map[string]string{"latest": "2", "samples/1": "sample", "samples/2": "sample"})
	w.notes = nil
	w.Model().Finish()
	w.Model().Finish()
	if len(w.notes) != 1 || !strings.Contains(w.notes[0], `written "stray-2", "stray-3", which`) {
		t.Errorf("notes at the end: %q; want one, with the files that were not named", w.notes)
	}
}

func TestOutputsThatAreNotKept(t *testing.T) {
	w := openWriting(t, optionsForOutputs(t, `
import os
def evaluate(params, config, outputs, step):
    os.chdir(outputs)
    if step == 1:
        with open("huge", "w") as f: f.truncate(50 << 30)
        os.symlink(__file__, "link"); os.symlink("..", "up"); os.mkfifo("pipe")
        for name in b"a\nb", b"\xff", b"a\\b", "small", "claim.json", "50% <é>": open(name, "w").close()
    elif step == 2:
        os.mkdir("a")
        for name in "top", *(f"a/{i:04}" for i in range(1100)): open(name, "w").close()
    else:
        os.rmdir(outputs); os.symlink(os.path.dirname(__file__), outputs)
`))
	wantParts(t, w.evaluateAt(1), "kept 3 of 10 outputs", `"huge": a job keeps at most 1000 files and 1.0 GiB`,
		`"link", "pipe", "up": want regular files`, `"a\nb", "a\\b", "\xff": want a relative path`)
	w.wantKept(map[string]string{"small": "", "claim.json": "", "50% <é>": ""})
	wantParts(t, w.evaluateAt(2), "kept 1000 of 1101 outputs", `"a/0999", `, `"a/1073" and 26 more`, "the oldest outputs are removed")
	if files, _ := outputs.List(t.Context(), w.store); len(files) != outputs.MaxFiles || files[len(files)-1].Name != "top" {
		t.Errorf("%d outputs; want %d, with top and without the old ones", len(files), outputs.MaxFiles)
	}
	wantParts(t, w.evaluateAt(3), "the folder of outputs is not kept: it is a link")
}

func optionsForOutputs(t *testing.T, more string) Options {
	t.Helper()
	return writeProgram(t, more, map[string]string{})
}

// TestRelativeOutputsInPlace: a project that runs in place keeps what evaluate has changed, and no
// file of an earlier run. Without a project the folder may be that of other jobs too.
func TestRelativeOutputsInPlace(t *testing.T) {
	o := writeProgram(t, `
def evaluate(params, config):
    with open("outputs/new", "w") as f: f.write("new")
    open("other", "w").close()
`, map[string]string{"outputs/old": "old"})
	dir := filepath.Dir(o.What.Program.File)
	t.Chdir(dir)
	w := openWriting(t, o)
	wantParts(t, w.evaluateAt(1), "outputs/ in the worker's working directory is not kept")
	w.wantKept(map[string]string{})

	o.What.Program.Project = dir
	w = openWriting(t, o)
	if text := w.evaluateAt(1); text != "evaluate has returned no number; kept 1 output (3 bytes)" {
		t.Errorf("evaluation: %s", text)
	}
	w.wantKept(map[string]string{"new": "new"})
}

// TestOutputsOfTheKeeper: on a GPU the process with the state evaluates, and its files are stored
// while the training goes on.
func TestOutputsOfTheKeeper(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	o := s.recipeOptions(`
import torch
def dataset(config): return torch.ones(12, 1)
def model(config): return torch.nn.Linear(1, 1)
def loss(model, batch): return model(batch).sum()
def optimizer(model, config): return torch.optim.SGD(model.parameters(), lr=0.1)
def evaluate(model, config, outputs, step): (outputs / "step").write_text(str(step))
`)
	w := &writingProgram{t: t, store: mem.New()}
	o.Device, o.UseStore = standIn, w.useStore
	p, err := s.open(t, o)
	noError(t, err)
	tr := newTrainer(t, p, 1)
	_, err = tr.trainTo(t, 2)
	noError(t, err)
	tr.evaluate(t)
	w.wantKept(map[string]string{"step": "2"})
}

func TestChangingOutputIsNotStored(t *testing.T) {
	dir := t.TempDir()
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	_ = root.WriteFile("a", []byte("one"), 0o666)
	files, _ := scanFolder(root, ".", skipNothing)
	body, err := openWritten(root, "a", files["a"])
	if err != nil {
		t.Fatal(err)
	}
	defer body.file.Close()
	_ = root.WriteFile("a", []byte("other"), 0o666)
	if _, err := body.Read(make([]byte, 3)); err != errChanging {
		t.Errorf("read: %v; want %v", err, errChanging)
	}
	if reason, err := (outputFile{root, "a", files["a"]}).putFile(t.Context(), mem.New(), "a"); reason != errChanging || err != nil {
		t.Errorf("put: %v, %v; want the reason %v", reason, err, errChanging)
	}
}

// TestLostOutputsFailTheLastEvaluation: unless they are waived, or an earlier version has begun the
// run.
func TestLostOutputsFailTheLastEvaluation(t *testing.T) {
	for _, c := range []struct {
		waive          job.Patterns
		objects, fails bool
	}{{"", true, true}, {"lost-outputs", true, false}, {"", false, false}} {
		o := optionsForOutputs(t, "def evaluate(params, config, outputs):\n    (outputs / 'a\\tb').write_text('x')\n    return {}")
		o.What.Program.Waive, o.Objects = c.waive, func() bool { return c.objects }
		w := openWriting(t, o)
		last := int(w.program.steps)
		for step, fails := range map[int]bool{last - 1: false, last: c.fails} {
			if text := w.evaluateAt(step); strings.Contains(text, "objection lost-outputs") != fails || !strings.Contains(text, "not kept") {
				t.Errorf("%+v, step %d: %s", c, step, text)
			}
		}
	}
}

// TestRemovedOutputsDoNotFailTheLastEvaluation: a long job may write samples at each evaluation.
func TestRemovedOutputsDoNotFailTheLastEvaluation(t *testing.T) {
	for _, lastRun := range []int{1, 2} {
		o := optionsForOutputs(t, "def evaluate(params, config, outputs, step):\n    for i in range(600): (outputs / f'{step}-{i}').touch()\n    return {}")
		run := 1
		o.Objects, o.RunNumber = func() bool { return true }, func() int { return run }
		w := openWriting(t, o)
		last := int(w.program.steps)
		w.evaluateAt(last - 1)
		run = lastRun
		if text := w.evaluateAt(last); strings.Contains(text, "objection lost-outputs") || !strings.Contains(text, "the oldest outputs are removed") {
			t.Errorf("run %d: %s", lastRun, text)
		}
	}
}
