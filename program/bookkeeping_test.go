package program

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
)

// trackerPackage records its process in three places. Its count of calls changes the weights.
const trackerPackage = `
import os, lightning
BY_PROCESS = {}

class Sample:
    def __init__(self):
        self.process = os.getpid()

class Meter:
    def __init__(self):
        self.samples, self.calls = [], 0

class Watch(lightning.Callback):
    def __init__(self):
        self.meter, self.last = Meter(), 0
    def on_train_batch_end(self, trainer, module, *_):
        self.meter.calls += 1
        module.w.data += self.meter.calls
    def on_train_epoch_end(self, *_):
        self.meter.samples.append(Sample())
        self.last = BY_PROCESS[str(os.getpid())] = os.getpid()
`

const trackedTrainer = `
import importlib, sys, lightning, torch
sys.path.append(%q)
import tracker
watch = importlib.reload(tracker).Watch()

class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.w = torch.nn.Parameter(torch.zeros(1))
    def training_step(self, x):
        return (self.w - x).square().mean() + %s
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)

def trainer(config):
    return Module(), torch.utils.data.DataLoader(torch.arange(36.0), 4), dict(max_epochs=2, callbacks=[watch])
`

func TestBookkeepingOfAPackage(t *testing.T) {
	s, packages := newStudio(t, pythontest.Torch(t)), filepath.Join(t.TempDir(), "site-packages")
	noError(t, os.Mkdir(packages, 0o755))
	noError(t, os.WriteFile(filepath.Join(packages, "tracker.py"), []byte(trackerPackage), 0o644))
	var noted sync.Map
	openWith := func(term string) *Program {
		o := s.recipeOptions(fmt.Sprintf(trackedTrainer, packages, term))
		o.What.Steps, o.What.Program.Processes, o.What.Program.Shuffle = 6, 3, job.ShuffleNone
		o.Note = func(text string) { noted.Store(strings.Split(text, ",")[0], true) }
		p, err := s.open(t, o)
		noError(t, err)
		return p
	}

	p := openWith("0")
	g := newGang(t, p, 2)
	noError(t, errors.Join(g.trainTo(t, p.steps)...))
	want := newTrainer(t, p, 1).finish(t).Digest()
	for rank, member := range g {
		if got := member.finish(t).Digest(); got != want {
			t.Errorf("member %d has the digest %s, and a single worker %s", rank, got, want)
		}
	}
	for name, differs := range map[string]bool{
		"Watch.meter.samples": true, "Watch.last": true, "tracker.BY_PROCESS": true, "Watch.meter.calls": false,
	} {
		if _, isNoted := noted.Load("trainer has an installed package that keeps " + name); isNoted != differs {
			t.Errorf("a warning names %s: %v, want %v", name, isNoted, differs)
		}
	}

	p = openWith("watch.last")
	if err := errors.Join(newGang(t, p, 2).trainTo(t, p.steps)...); !strings.Contains(fmt.Sprint(err), "Watch.last, which differs") {
		t.Errorf("a training step that uses such a value ends with %v; want its name", err)
	}
}
