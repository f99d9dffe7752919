package program

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
)

// TestLayouts: buffers and batches of any layout train with both kinds of optimizers, also on the
// path of a GPU, and a write to such a buffer is found.
func TestLayouts(t *testing.T) {
	slowtest.Mark(t)
	const layouts = `
EYE = torch.eye(4)
ROWS = [torch.ones(1), torch.ones(3)]
def model(config):
    net = nn.Sequential(nn.Linear(4, 4), nn.Linear(4, 1))
    net.register_buffer("coo", EYE.to_sparse())
    net.register_buffer("csr", EYE.to_sparse_csr(), persistent=False)
    net.register_buffer("jagged", torch.nested.nested_tensor(ROWS, layout=torch.jagged))
    net.register_buffer("empty", torch.empty(0))
    net.register_buffer("no_rows", torch.empty(0, 3), persistent=False)
    mask = torch.ones(4)
    for layer in net: layer.register_buffer("mask", mask)
    return net
def collate(rows):
    x = torch.stack(rows)
    return x.to_sparse(), torch.nested.nested_tensor(rows, layout=torch.jagged), x[:0]
def loss(model, batch, step):
    assert model[0].mask is model[1].mask
    x = model.csr @ (model.coo @ batch[0].to_dense().T) + batch[1].values().sum() + model.jagged.values().sum()
    if step == 3: %s
    return model(x.T).square().sum()`
	s := newStudio(t, pythontest.Torch(t))
	for _, c := range []struct{ device, optimizer string }{{"cpu", job.OfProgram}, {standIn, job.OfProgram}, {"cpu", job.SGD}, {standIn, job.SGD}} {
		checkRefusals(t, s, map[string]refusal{
			c.device + c.optimizer:              {fmt.Sprintf(layouts, "pass"), "no error"},
			c.device + c.optimizer + " written": {fmt.Sprintf(layouts, "model.coo.mul_(2)  # here"), ": loss changes coo"},
		}, func(o *Options) {
			o.Device, o.What.Steps, o.Advise = c.device, 4, true
			if c.optimizer == job.SGD {
				o.What.Optimizer = job.Optimizer{Name: job.SGD, LR: 0.001, Schedule: "constant"}
			}
		})
	}
}

// TestErrorsOfTorchPrograms: an error names the thing of the user that causes it.
func TestErrorsOfTorchPrograms(t *testing.T) {
	slowtest.Mark(t)
	const optimizer = "def optimizer(model, config):  # here\n    o = torch.optim.SGD(model.parameters())\n    return "
	checkRefusals(t, newStudio(t, pythontest.Torch(t)), map[string]refusal{
		"iterable": {"class Rows(torch.utils.data.IterableDataset):\n    def __len__(self): return 9\n    def __iter__(self): return iter(X)\ndef dataset(config): return Rows()  # here",
			": dataset returned a Rows without __getitem__, such as an IterableDataset; want an object with len(data) and data[i], or, for data without an index, what.program.stream"},
		"max_norm of a layer": {"def model(config): return nn.EmbeddingBag(9, 4, max_norm=0.1)\ndef loss(model, batch):\n    return model(batch.abs().long()).sum()  # here",
			": loss changes weight, because max_norm"},
		"max_norm of a function": {"def loss(model, batch):\n    return nn.functional.embedding(batch.abs().long(), model[0].weight, max_norm=0.1).sum()  # here",
			": loss changes 0.weight, because max_norm"},
		"scaler":          {"scaler = torch.amp.GradScaler('cpu')\ndef loss(model, batch):  # here\n    return scaler.scale(model(batch).sum())", ": loss uses a GradScaler"},
		"disabled scaler": {"scaler = torch.amp.GradScaler('cpu', enabled=False)\ndef loss(model, batch): return scaler.scale(model(batch).sum())", "no error"},
		"unknown entry":   {optimizer + "{'optimizer': o, 'clip': 1.0}", ": optimizer returned a float as clip"},
		"interval":        {optimizer + "o, {'scheduler': torch.optim.lr_scheduler.StepLR(o, 1), 'interval': 'batch'}", ": optimizer returned the interval 'batch'"},
		"update writes a sparse buffer": {"def model(config):\n    net = nn.Linear(4, 1)\n    net.register_buffer('graph', torch.eye(2).to_sparse())\n    return net\n" +
			"def update(model, optimizer):  # here\n    optimizer[0].step(); model.graph.mul_(2)", ": update changes model.graph"},
		"flag of an optimizer": {`
class Lazy(torch.optim.SGD):
    has_begun = False
    def step(self):
        if not self.has_begun: self.state.clear()
        self.has_begun = True
        super().step()
def optimizer(model, config):  # here
    return Lazy(model.parameters(), lr=0.01, momentum=0.9)`, ": optimizer keeps Lazy.has_begun outside of state_dict()"},
	}, func(*Options) {})
}

// TestIntervals: an epoch has 3 steps, and the scheduler halves the rate when it steps.
func TestIntervals(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	for settings, halvings := range map[string]float64{
		"": 7, "'interval': 'step', 'name': 'rate'": 7, "'interval': 'epoch'": 2, "'frequency': 2": 1, "'interval': 'step', 'frequency': 2": 2,
	} {
		o := s.recipeOptions(readProgram(t, "base") + `
def optimizer(model, config, steps_per_epoch):
    assert steps_per_epoch == 3
    o = torch.optim.SGD(model.parameters(), lr=1 / 64)
    return {"optimizer": o, "lr_scheduler": {"scheduler": torch.optim.lr_scheduler.StepLR(o, 1, 0.5), ` + settings + "}}")
		o.What.Shards, o.What.UsersPerShard, o.Advise = 2, 2, true
		p, err := s.open(t, o)
		noError(t, err)
		tr := newTrainer(t, p, 1)
		_, err = tr.trainTo(t, 8)
		noError(t, err)
		isNoted := strings.Contains(strings.Join(p.Notes, "\n"), "StepLR without an interval")
		if rate, _ := tr.LearningRate(); rate != math.Exp2(-6-halvings) || isNoted != (settings == "") || !p.UsesEpochs {
			t.Errorf("{%s}: rate %g in step 8, want %g; notes %q", settings, rate, math.Exp2(-6-halvings), p.Notes)
		}
	}
}

// TestDataOfPrograms: caches and imported names do no harm, and errors name the data.
func TestDataOfPrograms(t *testing.T) {
	slowtest.Mark(t)
	const rows = `
class Rows:
    def __init__(self): self.draw = np.random.default_rng(1)
    def __len__(self): return 6400
    def __getitem__(self, i):
        global number, loaded
        %s
def dataset(config): return Rows()
import collections
cache, number, loaded = collections.OrderedDict(), -1, None
`
	s := newStudio(t, pythontest.NumPy(t))
	for more, want := range map[string]string{
		fmt.Sprintf(rows, "return cache.setdefault(i // 10, np.float32(i // 10 / 640))"):                                                                                                 "no error",
		fmt.Sprintf(rows, "cache[i] = cache.pop(i, np.float32(i / 6400))\n        if len(cache) > 2: cache.popitem(False)\n        return cache[i]"):                                     "no error",
		fmt.Sprintf(rows, "if number != i // 10: number, loaded = i // 10, np.float32([i // 10 / 640])\n        return loaded[0]"):                                                       "no error",
		fmt.Sprintf(rows, "number, loaded = number + 1, [i]\n        return np.float32(1)"):                                                                                              "changes the global variable number",
		fmt.Sprintf(rows, "cache['calls'] = cache.get('calls', 0) + 1\n        return np.float32(1)"):                                                                                    "changes the global variable cache",
		fmt.Sprintf(rows, "return np.float32(cache.setdefault(i, len(cache)))"):                                                                                                          "changes the global variable cache",
		fmt.Sprintf(rows, "return np.float32(self.draw.random())"):                                                                                                                       "data[i] of the data set gives another example the second time, and changes data.draw",
		"def collate(rows): return np.float32(rows) + np.float32(np.random.default_rng().random())":                                                                                      "collate gives another batch for the same examples",
		"def dataset(config): return [np.float32(np.inf if i == 7 else 1) for i in range(12)]":                                                                                           "gradient returns NaN for example 7, and a finite number for other examples",
		"plain = gradient\ndef gradient(params, batch): return 0.0, plain(params, batch)[1]\ndef dataset(config): return [np.float32(np.nan if i == 0 else 1) for i in range(3)]":        "NaN in the gradient of shard 0, first in tensor line.weight; shard 0 has the examples 0",
		"import glob\ndef dataset(config): return glob.glob('absent/*.npy')":                                                                                                             "no examples; it looks at 'absent/*.npy', and a relative path begins at /",
		"import statistics as evaluate, json as users, json as items, os as export, re as collate":                                                                                       "no error",
		"def collate(rows, step, epoch, steps_per_epoch=0):\n    assert (epoch, steps_per_epoch) == (step // 3, 0)\n    return np.float32(rows)\ndef dataset(config): return [0.5] * 30": "no error",
	} {
		o := s.recipeOptions(regression + more)
		o.What.Optimizer = job.Optimizer{Name: job.SGD, LR: 0.001, Schedule: "constant"}
		if got := s.findError(t, o); !strings.Contains(got, want) {
			t.Errorf("%s\n got  %s\n want %s", more, got, want)
		}
	}
	p, err := s.open(t, s.recipeOptions(numpyRecipe+"import statistics as evaluate, json as users, json as items"))
	if err != nil || p.Evaluates || p.Embeds || p.UsesEpochs {
		t.Errorf("modules count as functions, or %v", err)
	}
}

// TestErrorsNameFiles: a hidden neighbour, and a file whose content differs on a worker.
func TestErrorsNameFiles(t *testing.T) {
	slowtest.Mark(t)
	dir, python := t.TempDir(), pythontest.NumPy(t)
	options := func(more string) Options {
		o := optionsFor(python, replaced(t, "- 2 * batch", "- FACTOR * batch")+more)
		o.What.Program.File = filepath.Join(dir, "train.py")
		return o
	}
	noError(t, os.WriteFile(filepath.Join(dir, "statistics.py"), []byte("FACTOR = 2"), 0o644))
	for _, line := range []string{"from statistics import FACTOR", "import statistics; statistics.FACTOR", "import statistics.inner"} {
		if _, err := Open(t.Context(), options(line)); err == nil || !strings.Contains(err.Error(), "and not statistics.py beside the program") {
			t.Errorf("%s: %v; want the hidden neighbour", line, err)
		}
	}
	table := filepath.Join(dir, "factor.txt")
	noError(t, os.WriteFile(table, []byte("2"), 0o644))
	o := options(fmt.Sprintf("FACTOR = int(open(%q).read())", table))
	p := open(t, o)
	o.What.DataDigest, o.What.Program.Examples, o.What.Program.Numerics = p.Fingerprint, p.Examples, p.Numerics()
	noError(t, os.WriteFile(table, []byte("3"), 0o644))
	if _, err := OpenSource(t.Context(), o); err == nil || !strings.HasSuffix(err.Error(), "here it has read "+table) || !slices.Equal(p.Files, []string{table}) {
		t.Errorf("%v; want only %s of the files %q", err, table, p.Files)
	}
}
