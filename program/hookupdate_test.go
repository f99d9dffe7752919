package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// gatedTrainer validates after each third step. It waits there while its gate, a named pipe, is
// open. Its hooks log the id of their process.
const gatedTrainer = `
import os, lightning, torch
GATE = %q

class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.w = torch.nn.Parameter(torch.zeros(1))
    def training_step(self, x):
        return (self.w - x).square().mean()
    def on_train_batch_end(self, *_):
        self.log("process", float(os.getpid()), on_epoch=True, batch_size=1)
    def validation_step(self, x):
        if os.path.exists(GATE):
            open(GATE).read()
        self.log_dict({"w": self.w.sum(), "validator": float(os.getpid())})
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1, momentum=0.5)

def trainer(config):
    loader = torch.utils.data.DataLoader(torch.arange(36.0), 4)
    return Module(), loader, loader, dict(max_epochs=2, log_every_n_steps=1)
`

func TestUpdateOfATrainer(t *testing.T) {
	s, gate := newStudio(t, pythontest.Torch(t)), filepath.Join(t.TempDir(), "gate")
	o := s.recipeOptions(fmt.Sprintf(gatedTrainer, gate))
	o.What.Steps, o.What.Program.Processes, o.What.Program.Shuffle = 6, 3, job.ShuffleNone
	var noted sync.Map
	o.Note = func(text string) { noted.Store(strings.Split(text, ",")[0], true) }
	p, err := s.open(t, o)
	noError(t, err)
	g := newGang(t, p, 2)
	noError(t, errors.Join(g.trainTo(t, p.steps)...))
	want := g[0].finish(t).Digest()
	for name, differs := range map[string]bool{"process": true, "validator": true, "w": false} {
		if _, isNoted := noted.Load("trainer logs " + name); isNoted != differs {
			t.Errorf("the logged value %s has a note: %v", name, isNoted)
		}
	}

	tr, stop := newTrainer(t, p, 1), errors.New("stopped")
	_, err = tr.trainTo(t, 2)
	noError(t, err)
	expectUndone := func(text string, await func(do func(context.Context)) error) {
		t.Helper()
		_, err := tr.Step(t.Context(), tr.group, engine.Work{Shards: []ringleader.Shard{0, 1, 2}, Await: await})
		if err == nil || !strings.Contains(err.Error(), text) || tr.StateStep() != 2 {
			t.Fatalf("error %v at step %d; want %q at step 2", err, tr.StateStep(), text)
		}
	}
	// Only another member still validates.
	expectUndone("stopped", func(do func(context.Context)) error { do(t.Context()); return stop })
	noError(t, syscall.Mkfifo(gate, 0o666))
	expectUndone("stopped", func(do func(context.Context)) error {
		ctx, cancel := context.WithCancel(t.Context())
		var update sync.WaitGroup
		update.Go(func() { do(ctx) })
		held, err := os.OpenFile(gate, os.O_WRONLY, 0) // waits for the validation
		cancel()
		update.Wait()
		return errors.Join(stop, err, held.Close())
	})
	p.options.Evaluate = time.Millisecond
	expectUndone("how.deadlines.evaluate", func(do func(context.Context)) error { do(t.Context()); return nil })
	p.options.Evaluate = 0
	noError(t, os.Remove(gate))
	if got := tr.finish(t).Digest(); got != want {
		t.Errorf("digest %s after undone updates, and %s in an undisturbed gang", got, want)
	}
}
