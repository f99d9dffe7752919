package program

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// classifier has an input that tells the class.
const classifier = `
import torch
from torch import nn
from torch.utils.data import TensorDataset

def dataset(config):
    x = torch.randn(config["examples"], 4, generator=torch.Generator().manual_seed(0))
    return TensorDataset(x, (x[:, 0] > 0).long())

def model(config):
    return nn.Sequential(nn.Linear(4, 8), nn.Dropout(0.5), nn.Linear(8, 2))

def loss(model, batch):
    x, y = batch
    return nn.functional.cross_entropy(model(x), y, reduction="sum")
`

func TestTorchPrograms(t *testing.T) {
	openError := openErrors(t, pythontest.Torch(t))
	for name, c := range map[string]struct{ line, by, want string }{
		"unchanged":        {"", "", "no error"},
		"counts":           {`reduction="sum")`, `reduction="sum"), 7`, "no error"},
		"counts weights":   {`reduction="sum")`, `reduction="sum"), torch.tensor(0.45)`, "loss returned the count 0.45; want a whole number"},
		"counts below 0":   {`reduction="sum")`, `reduction="sum"), -1`, "loss returned the count -1; want a whole number"},
		"takes the step":   {"batch):", "batch, *, step):\n    assert step == 0", "no error"},
		"batch norm":       {"nn.Dropout(0.5)", "nn.BatchNorm1d(8)", "no error"},
		"changes a buffer": {"nn.Dropout(0.5)", "nn.utils.spectral_norm(nn.Linear(8, 8))", "train.py line 15: loss changes 1.weight_u, which the state of this job does not have"},
		"frozen norm":      {"nn.Dropout(0.5)", "nn.BatchNorm1d(8, track_running_stats=False)", "no error"},
		"float64":          {"nn.Linear(8, 2))", "nn.Linear(8, 2)).double()", "train.py line 10: model has 0.weight as torch.float64 on cpu; want torch.float32 on the CPU"},
		"changes weights":  {"    x, y = batch", "    x, y = batch\n    model[0].weight.data.clamp_(-0.01, 0.01)", "train.py line 15: loss changes parameters, first 0.weight; only the optimizer may do so"},
		"own generator":    {"    x, y = batch", "    x, y = batch\n    x = x + torch.randn(4, generator=noise)\nnoise = torch.Generator()\ndef loss2(model, batch):", "train.py line 13: loss returned a NoneType"},
		"zeroes gradients": {"    x, y = batch", "    x, y = batch\n    model.zero_grad()", "train.py line 13: loss replaced the gradient of 0.weight; want no zero_grad()"},
		"without gradient": {"    x, y = batch", "    x, y = batch\n    torch.set_grad_enabled(False)", "train.py line 13: loss returned a number that depends on no parameter"},
		"no sum":           {`reduction="sum"`, `reduction="none"`, "train.py line 13: loss returned a tensor of shape [3]; want one number"},
		"named sums":       {`reduction="sum")`, `reduction="sum"), {"right": y.sum()}`, "no error"},
		"named tensor":     {`reduction="sum")`, `reduction="sum"), {"y": y}`, "line 13: loss returned y as a Tensor of shape [3]; want one number"},
		"lazy":             {"nn.Linear(8, 2)", "nn.LazyLinear(2)", "train.py line 10: model has 2.weight without a shape"},
		"no module":        {"return nn.Sequential(", "return (", "train.py line 10: model returned a tuple; want a torch.nn.Module"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.line != "" && !strings.Contains(classifier, c.line) {
				t.Fatalf("no %q", c.line)
			}
			if got := openError(strings.Replace(classifier, c.line, c.by, 1)); !strings.Contains(got, c.want) {
				t.Errorf("\n got  %s\n want %s", got, c.want)
			}
		})
	}
}

// TestDataSetIsSeeded: a data set with random numbers is the same in each process, although the
// program imports the libraries after it has got its seed. evaluate draws the same numbers.
func TestDataSetIsSeeded(t *testing.T) {
	source := strings.Replace(classifier, ", generator=torch.Generator().manual_seed(0))", ") + shift; drawn.append(x)", 1) + `
import numpy
drawn, shift = [], numpy.random.rand() + torch.rand(1)

def evaluate(model, config):
    return torch.equal(dataset(config).tensors[0], drawn[0])
`
	o := optionsFor(pythontest.Torch(t), source)
	a, b := open(t, o), open(t, o)
	if a.Fingerprint != b.Fingerprint {
		t.Errorf("two processes have the fingerprints %s and %s", a.Fingerprint, b.Fingerprint)
	}
	var zeros []checkpoints.Tensor
	for _, p := range a.ModelTensors() {
		zeros = append(zeros, checkpoints.Tensor{Name: p.Name, Shape: p.Shape, Data: make([]float32, p.Len())})
	}
	if same, err := a.Evaluate(t.Context(), zeros); err != nil || same[0].Value != 1 {
		t.Errorf("evaluate gets other examples than dataset: %v, %v", same, err)
	}
}

// normalized has running statistics of its input, which is the number of the example.
const normalized = `
import torch
from torch import nn

def dataset(config):
    return torch.arange(10.0).view(10, 1)

def model(config):
    return nn.BatchNorm1d(1, momentum=0.5)

def loss(model, batch):
    return model(batch).square().sum()
`

// TestRunningStatistics: each shard begins with the statistics of the state, and writes the new
// ones to the gradient. Frozen statistics are no part of the state.
func TestRunningStatistics(t *testing.T) {
	o := optionsFor(pythontest.Torch(t), normalized)
	o.Device = "cpu:0" // with copies, as on a GPU
	l, params, grad := openLane(t, open(t, o))
	copy(params, []float32{10, 20, 7}) // mean, variance, batches
	for range 2 {
		if _, err := l.Gradient(t.Context(), 0, 0, []int{2, 4, 6}, nil); err != nil {
			t.Fatal(err)
		}
		if want := []float32{(10 + 4) / 2, (20 + 4) / 2, 8}; !slices.Equal(grad[:3], want) {
			t.Errorf("statistics %v, want %v", grad[:3], want)
		}
	}
	o.What.Program.Source = strings.Replace(normalized, "model(batch)", "model.eval()(batch)", 1)
	if got := open(t, o).Tensors; len(got) != 2 {
		t.Errorf("a frozen layer has the tensors %v, want weight and bias", got)
	}
}

const jaxRegression = `
import jax, numpy as np
from jax import numpy as jnp

def dataset(config):
    return [np.float32(x) for x in range(config["examples"])]

def init(config):
    return {"line": {"weight": jax.random.normal(jax.random.key(0), (3,))}}

@jax.jit
@jax.value_and_grad
def gradient(params, batch, step):
    return (step + (jnp.tanh(params["line"]["weight"]) * batch[:, None] - batch[:, None]) ** 2).sum()
`

func TestJAXProgram(t *testing.T) {
	if got := openErrors(t, pythontest.Torch(t))(jaxRegression); got != "no error" {
		t.Error(got)
	}
}
