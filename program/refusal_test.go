package program

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
)

// refusal is Python that follows testdata/base.py, and the beginning of the error for its line that
// ends with "# here".
type refusal struct{ code, want string }

func checkRefusals(t *testing.T, s *studio, cases map[string]refusal, change func(*Options)) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			source := readProgram(t, "base") + strings.TrimSpace(c.code) + "\n"
			want := c.want
			if before, _, marked := strings.Cut(source, "# here"); marked {
				want = fmt.Sprintf("train.py line %d%s", strings.Count(before, "\n")+1, want)
			}
			o := s.recipeOptions(source)
			change(&o)
			if got := s.findError(t, o); !strings.Contains(got, want) {
				t.Errorf("\n got  %s\n want %s", got, want)
			}
		})
	}
}

// TestRefusedRecipes: hidden state and updates that fail are named with line and cause.
func TestRefusedRecipes(t *testing.T) {
	slowtest.Mark(t)
	const update = "def update(model, optimizer, step):  # here\n    optimizer[0].step()\n    "
	const failing = "def update(model, optimizer, step):\n    optimizer[0].step()\n    if step == 5:\n        "
	const custom = `
def optimizer(model, config):  # here
    return Custom(model.parameters(), lr=0.1)
class Custom(torch.optim.SGD):
    calls = 0
    def step(self):
        super().step()
        `
	checkRefusals(t, newStudio(t, pythontest.Torch(t)), map[string]refusal{
		"global":             {"seen = []\n" + update + "if step == 6: seen.append(1)", ": update changes len(the global variable seen)"},
		"attribute":          {update + "if step == 6: model[1].gain = 2", ": update changes model.1.gain, which the state does not have"},
		"own generator":      {"own = torch.Generator()\n" + update + "torch.rand(1, generator=own)", ": update changes the global variable own"},
		"fresh generator":    {"import numpy\n" + update + "model[0].bias.data += numpy.random.default_rng().random()", ": update gives another result in a new process with the same state and gradient, first in 0.bias"},
		"seeded generator":   {strings.Replace(update, "# here", "", 1) + "model[0].bias.data += torch.rand(1) / 100", "no error"},
		"new tensor":         {update + "model.register_buffer('late', torch.ones(1))", ": update adds, removes, ties or reshapes late"},
		"NaN":                {update + "if step == 5: model[2].bias.data /= 0", ": update writes NaN or infinity to 2.bias"},
		"NaN in a large one": {"def model(config): return nn.Sequential(nn.Linear(4, 3000), nn.Linear(3000, 3000), nn.Linear(3000, 1))\n" + update + "if step == 5: model[1].weight.data[7] /= 0", ": update writes NaN or infinity to 1.weight"},
		"raises":             {failing + "raise ValueError('half-way')  # here", " in update: ValueError: half-way"},
		"dies":               {"import ctypes\n" + failing + "ctypes.string_at(0)  # here", " in update: signal 11"},
		"hidden counter":     {custom + "self.calls += 1", ": optimizer keeps Custom.calls outside of state_dict()"},
		"function":           {custom + "self.param_groups[0]['shape'] = print", ": optimizer has a builtin_function_or_method in its state, at optimizer/0/param_groups/0/shape"},
		"no state_dict":      {"def optimizer(model, config):  # here\n    return 0.1", ": optimizer returned a float"},
		"needs a metric":     {"def optimizer(model, config):  # here\n    o = torch.optim.SGD(model.parameters())\n    return o, torch.optim.lr_scheduler.ReduceLROnPlateau(o)", ": optimizer returned a ReduceLROnPlateau whose step() raises TypeError"},
		"leaves one out":     {"def optimizer(model, config):  # here\n    return torch.optim.SGD([*model.parameters()][1:])", ": optimizer leaves out 0.weight, which has a gradient"},
		"no optimizer":       {"del optimizer", "train.py has no function optimizer"},
		"loss writes":        {"def loss(model, batch, step):\n    if step == 5:\n        model[2].bias.data += 1  # here\n    return model(batch).sum()", ": loss changes parameters, first 2.bias; only update may do so"},
		"loss freezes":       {"def loss(model, batch, step):\n    model[0].bias.requires_grad_(step < 5)  # here\n    return model(batch).sum()", ": loss changes requires_grad of 0.bias"},
	}, func(*Options) {})
}

func TestHangingUpdate(t *testing.T) {
	s := newStudio(t, pythontest.NumPy(t))
	o := s.recipeOptions(strings.Replace(numpyRecipe, "state = state / 2", "__import__('time').sleep(1000); state = state / 2", 1))
	p, err := s.open(t, o)
	noError(t, err)
	p.options.Hang = 300 * time.Millisecond
	if _, err = newTrainer(t, p, 1).trainTo(t, 1); err == nil || !strings.Contains(err.Error(), "train.py line 8 in update: the program has not computed") {
		t.Errorf("%v; want the line that waits", err)
	}
}

// TestLateWrites: with an optimizer of the worker, a loss that changes the model is refused in that
// step, also where memory is protected, and on the path of a GPU.
func TestLateWrites(t *testing.T) {
	slowtest.Mark(t)
	const late = `
def model(config):
    net = nn.Linear(4, 1)
    net.frozen, net.table = nn.Parameter(torch.ones(1), False), nn.Parameter(torch.ones(1 << 20), False)
    net.register_buffer("cache", torch.ones(1), persistent=False)
    return net
def loss(model, batch, step):
    if step == 5:
        %s
    return (model(batch) * model.frozen).sum()`
	s := newStudio(t, pythontest.Torch(t))
	for _, device := range []string{"cpu", standIn} {
		checkRefusals(t, s, map[string]refusal{
			device + " parameter":   {fmt.Sprintf(late, "model.bias.data.clamp_(max=-9)  # here"), ": loss changes parameters, first bias"},
			device + " small":       {fmt.Sprintf(late, "model.frozen.data *= 2  # here"), ": loss changes frozen"},
			device + " large":       {fmt.Sprintf(late, "model.table.data[500_000] += 1  # here"), ": loss changes table"},
			device + " replaced":    {fmt.Sprintf(late, "model.table.data = model.table.data + 1  # here"), ": loss changes table"},
			device + " thawed":      {fmt.Sprintf(late, "model.frozen.requires_grad_(True)  # here"), ": loss computes a gradient for frozen"},
			device + " same values": {fmt.Sprintf(late, "model.table.data.fill_(1); model.bias.data.clamp_(max=9)"), "no error"},
			device + " cache grows": {fmt.Sprintf(late, "model.cache = torch.ones(9)"), "no error"},
		}, func(o *Options) {
			o.Device, o.What.Steps = device, 7
			o.What.Optimizer = job.Optimizer{Name: job.SGD, LR: 0.01, Schedule: "constant"}
		})
	}
}
