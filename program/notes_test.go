package program

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// TestNotesOfPyTorch: what a plain loop would learn from, and a job drops, is named. Objections
// are in brackets.
func TestNotesOfPyTorch(t *testing.T) {
	s := newStudio(t, pythontest.Torch(t))
	const withModel = "plain = model\ndef model(config):\n    m = plain(config)\n    %\n    return m\n"
	const withLoss = "inner = loss\ndef loss(model, batch):\n    return %\n"
	const twoOptimizers = "optimizer = lambda model, config: [torch.optim.SGD(model[i].parameters(), 0.01) for i in (0, 2)]\n"
	const turns = "inner = loss\nloss = lambda model, batch, step: inner(model, batch)\n"
	fill := func(pattern, code string) string { return strings.Replace(pattern, "%", code, 1) }
	softmax := "nn.functional.cross_entropy(model[0](batch) @ model[0](batch).T / 9 + 0 * model(batch), torch.arange(len(batch))"
	for _, c := range []struct{ code, want string }{
		{"", ""},
		{fill(withModel, "m.tied = m[0].weight.detach().T") + fill(withLoss, "inner(model, batch + batch @ model.tied @ model.tied.T)"), "[view:model.tied]"},
		{"outside = nn.Linear(1, 1).eval()\n" + fill(withLoss, "outside(inner(model, batch)[None])[0]"), "gives a gradient to outside.bias"},
		{"def update(model, parts, step):\n    if step % 2: parts[0].step()", "update leaves a gradient unused"},
		{"def update(model, parts, step):\n    parts[0].step() if step % 2 else model.zero_grad()", ""},
		{twoOptimizers + "def update(model, parts, step):\n    for o in parts[step % 2:]: o.step()", "update leaves a gradient unused"},
		{twoOptimizers + turns + "def update(model, parts, step): parts[step % 2].step()", ""},
		{twoOptimizers + turns + "def update(model, parts, step): parts[step % 2].step(); parts[step % 2].zero_grad()", "update leaves a gradient unused"},
		{fill(withModel, "m.register_buffer('seen', torch.zeros(4))") + fill(withLoss, "inner(model, batch) + 0 * model.seen.add_(batch[0]).sum()"),
			"gives the buffer seen another value in each shard"},
		{fill(withModel, "m.register_buffer('calls', torch.zeros(1))") + fill(withLoss, "inner(model, batch) + 0 * model.calls.add_(1).sum()"), ""},
		{fill(withModel, "m.rows = [m[0].weight.detach()[2:]]"), "model.rows[0] shares its memory with 0.weight"},
		{fill(withModel, "m.table = m[2].bias.detach().numpy()"), "model.table shares its memory with 2.bias"},
		{fill(withModel, "nn.utils.spectral_norm(m[0])"), ""},
		{fill(withModel, "m.tied = m[0].weight; m.first = m[0].weight.detach().clone()"), ""},
		{"outside = nn.Linear(1, 1)\n" + fill(withLoss, "outside(inner(model, batch)[None])[0]"), "[parameter:outside.bias]"},
		{"outside = nn.Linear(1, 1).requires_grad_(False)\n" + fill(withLoss, "inner(model, batch.requires_grad_()) * outside.weight.sum()"), ""},
		{"late = [nn.Linear(1, 1, bias=False)]\ninner = loss\nloss = lambda m, x, step: (late[0] if step > 5 else abs)(inner(m, x)[None])[0]",
			"[parameter:late[0].weight]"},
		{fill(withLoss, softmax+")"), "[mean-loss]"},
		{fill(withLoss, softmax+", reduction='sum')"), "sees only its shard"},
		{fill(withLoss, softmax+") # large"), "[mean-loss]"},
		{fill(withLoss, softmax+", reduction='sum') # large"), ""},
	} {
		o := s.recipeOptions(readProgram(t, "base") + c.code)
		var notes []string
		o.Advise, o.Note = true, func(text string) { notes = append(notes, text) }
		if strings.Contains(c.code, "# large") {
			o.What.Shards, o.What.UsersPerShard = 1, 12
		}
		p, err := s.open(t, o)
		noError(t, err)
		if strings.Contains(c.code, "def update") {
			_, err = newTrainer(t, p, 1).trainTo(t, 3)
			noError(t, err)
		}
		for _, o := range p.Objections {
			notes = append(notes, "["+o.Name+"]")
		}
		if notes = slices.Compact(append(notes, p.Notes...)); len(notes) != min(len(c.want), 1) || !strings.Contains(strings.Join(notes, ""), c.want) {
			t.Errorf("%s\nnotes %q; want %q", c.code, notes, c.want)
		}
	}
}

// TestArrayWithoutGradient: a parameter of 0 that blocks another's first gradient is no cause.
func TestArrayWithoutGradient(t *testing.T) {
	for gradient, want := range map[string]string{"0 * p['a']": "stats.b gets no gradient", "p['a'] * batch.sum()": ""} {
		o := optionsFor(pythontest.NumPy(t), regression+`
init = lambda config: {"a": np.float32([0]), "stats": {"b": np.float32([1])}}
gradient = lambda p, batch: (batch.sum(), {"a": p["stats"]["b"] * batch.sum(), "stats": {"b": `+gradient+`}})`)
		o.Advise = true
		if notes := open(t, o).Notes; len(notes) != min(len(want), 1) || !strings.Contains(strings.Join(notes, ""), want) {
			t.Errorf("notes %q; want %q", notes, want)
		}
	}
}

func TestArraysInOneMemory(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), regression+`
W = np.ones((2, 3), np.float32)
init = lambda config: {"embed": W, "apart": W.copy(), "unembed": W.T}
gradient = lambda p, batch: (batch.sum(), {n: x * batch.sum() for n, x in p.items()})`)
	o.Advise = true
	if notes := open(t, o).Notes; len(notes) != 1 || !strings.Contains(notes[0], "embed and unembed, which share their memory") {
		t.Errorf("notes %q", notes)
	}
}

// TestExportHasTheKeysOfStateDict: the file and the download have them, and an import takes them.
func TestExportHasTheKeysOfStateDict(t *testing.T) {
	s := newStudio(t, pythontest.Torch(t))
	for name, count := range map[string]float32{job.OfProgram: 2, job.SGD: 0} {
		o := s.recipeOptions(readProgram(t, "base") + `
from torch.distributed.algorithms._checkpoint.checkpoint_wrapper import checkpoint_wrapper
class Counting(nn.Linear):
    count = torch.zeros(1)
    def get_extra_state(self): return self.count
    def set_extra_state(self, state): self.count = state
class Described(nn.Tanh):
    def get_extra_state(self): return {"version": 1}
    def set_extra_state(self, state): pass
def model(config):
    return nn.Sequential(checkpoint_wrapper(nn.Linear(4, 2, bias=False)), Described(), Counting(2, 1, bias=False))
def update(model, parts):
    parts[0].step()
    model[2].count = model[2].count + 1
`)
		o.What.Steps, o.What.Optimizer = 2, job.Optimizer{Name: name, LR: 0.1, Schedule: "constant"}
		p, err := s.open(t, o)
		noError(t, err)
		f, store, dir := storeState(t, newTrainer(t, p, 1).finish(t))
		tensors, err := checkpoints.StateDict(t.Context(), store, dir, f.State)
		noError(t, err)
		lacking, err := checkpoints.ObjectToPartialModel(t.Context(), store, dir, f.State.Own != nil)
		noError(t, err)
		if got := namesOf(tensors); !slices.Equal(got, []string{"2.weight", "0.weight", "2._extra_state"}) ||
			len(lacking) != 1 || !strings.Contains(lacking[0].Reason, `lacks 1 entries of state_dict(), first "1._extra_state"`) ||
			!bytes.Equal(tensors[2].Data, littleendian.Bytes([]float32{count})) {
			t.Fatalf("%s: tensors %v, and %q are lacking", name, tensors, lacking)
		}
		var file, download bytes.Buffer
		manifest, _, err := checkpoints.ReadManifest(t.Context(), store, dir)
		noError(t, err)
		noError(t, checkpoints.WriteModel(&file, manifest.Provenance(), tensors))
		model, err := checkpoints.OpenModelFile(t.Context(), store, dir)
		noError(t, err)
		if noError(t, model.Copy(t.Context(), &download)); !bytes.Equal(file.Bytes(), download.Bytes()) {
			t.Errorf("%s: the download differs from the export", name)
		}
		if got := namesOf(p.DropFrozen(tensors)); !slices.Equal(got, []string{"2.weight", "0._checkpoint_wrapped_module.weight"}) {
			t.Errorf("%s: an import takes %q", name, got)
		}
	}
}

// TestWorkersCompareImports: a package differs on a worker in a way that no first gradient shows.
func TestWorkersCompareImports(t *testing.T) {
	files := map[string]string{
		"team/teamlib/__init__.py": "def late():\n    import helper\n", "team/teamlib/deep/ramp.py": "", "team/helper.py": "",
		"site-packages/wheel_a.py": "import wheel_b\n", "site-packages/wheel_b.py": "", "site-packages/optional.py": "",
		"site-packages/unused.py": "", "configs/base.py": "",
	}
	optionsWith := func(files map[string]string) Options {
		root := t.TempDir()
		for name, text := range files {
			noError(t, os.MkdirAll(filepath.Dir(root+"/"+name), 0o755))
			noError(t, os.WriteFile(root+"/"+name, []byte(text), 0o644))
		}
		o := optionsFor(pythontest.NumPy(t), regression+"import teamlib, wheel_a\ndef export(params, folder):\n    import optional\n"+
			"import importlib.util as u\nspec = u.spec_from_file_location('cfg', '"+root+"/configs/base.py')\nspec.loader.exec_module(u.module_from_spec(spec))\n")
		o.Environment = append(o.Environment, "PYTHONPATH="+root+"/team:"+root+"/site-packages")
		return o
	}
	o := optionsWith(files)
	o.Advise = true
	p := open(t, o)
	for _, c := range []struct{ edited, removed, want string }{
		{edited: "site-packages/unused.py"},
		{edited: "team/teamlib/deep/ramp.py", want: "error: train.py: the package teamlib has other code on this worker"},
		{edited: "configs/base.py", want: "error: train.py: the package cfg (base.py) has other code"},
		{edited: "team/helper.py", want: "error: train.py: the package helper has other code"},
		{edited: "site-packages/wheel_a.py", want: "error: train.py: the package wheel_a has other code"},
		{edited: "site-packages/wheel_b.py", want: "note: train.py: the package wheel_b has other code"},
		{removed: "site-packages/optional.py", want: "note: train.py: a worker lacks the package optional"},
	} {
		here, said := maps.Clone(files), ""
		if delete(here, c.removed); c.edited != "" {
			here[c.edited] += "# another version\n"
		}
		o := optionsWith(here)
		o.What.DataDigest, o.What.Program.Examples, o.What.Program.Numerics = p.Fingerprint, p.Examples, p.Numerics()
		o.What.Program.Files, o.Note = project.WithImports("", p.Imports), func(text string) { said += "note: " + text }
		if source, err := OpenSource(t.Context(), o); err != nil {
			said += "error: " + err.Error()
		} else {
			source.Close()
		}
		if !strings.HasPrefix(said, c.want) || c.want == "" && said != "" {
			t.Errorf("%+v: %q", c, said)
		}
	}
}

// A module that each process writes to a file with a random name is not a missing package.
func TestGeneratedModule(t *testing.T) {
	slowtest.Mark(t)
	for _, c := range []struct{ name, code, want string }{
		{"'layer'", "'SIZE = 1'", ""},
		{"os.path.basename(file.name)[:-3]", "'SIZE = 1'", ""},
		{"'layer'", "repr(file.name)", "has other code on a worker"},
	} {
		o := optionsFor(pythontest.NumPy(t), regression+`
import importlib.util, os, tempfile
with tempfile.NamedTemporaryFile("w", suffix=".py") as file:
    print(`+c.code+`, file=file, flush=True)
    spec = importlib.util.spec_from_file_location(`+c.name+`, file.name)
    spec.loader.exec_module(importlib.util.module_from_spec(spec))
`)
		said := ""
		o.Note = func(text string) { said += text }
		submitted := open(t, o).Imports
		o.What.Program.Files = project.WithImports("", submitted)
		noError(t, open(t, o).compareImports(&o.What))
		if len(submitted) != 1 || !strings.Contains(said, c.want) || c.want == "" && said != "" {
			t.Errorf("%+v: imports %v, warning %q", c, submitted, said)
		}
	}
}
