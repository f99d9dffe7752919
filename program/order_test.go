package program

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// disorderly declares its first layer last, and ties it to the output. One shard uses its head, in
// one step. The backward pass of step 3 ends only when a file exists.
const disorderly = `
import os, time, torch
from torch import nn

def dataset(config):
    return torch.arange(8)

def model(config):
    layers = nn.Sequential(*(nn.Linear(768, 768) for _ in range(6)))
    return nn.ModuleDict(dict(layers=layers, head=nn.Linear(768, 768), tokens=nn.Embedding(8, 768)))

def await_sums(_):
    deadline = time.monotonic() + 20
    while not os.path.exists(%q):
        assert time.monotonic() < deadline, "too little has left during the backward pass"
        time.sleep(0.001)

def loss(model, batch, step):
    first = model["tokens"](batch)
    if step == 3:
        first.register_hook(await_sums)
    hidden = model["layers"](first)
    if step == 4 and bool((batch == 5).any()):
        hidden = model["head"](hidden)
    return (hidden @ model["tokens"].weight.T).sin().mean(1).sum()
`

const plainSGD = `
def optimizer(model, config):
    return torch.optim.SGD(model.parameters(), lr=1e-3)
`

// TestBucketsLeaveAsTheyAreFinished: a third of the gradient leaves during the backward pass, and
// the bits are those of a worker that is alone and sums floats.
func TestBucketsLeaveAsTheyAreFinished(t *testing.T) {
	slowtest.Mark(t)
	train := func(t *testing.T, s *studio, builtIn bool, device string) {
		sent := filepath.Join(t.TempDir(), "sent")
		o := s.stepOptions(fmt.Sprintf(disorderly, sent)+plainSGD, builtIn)
		o.What.Optimizer.LR /= 100
		o.Device, o.What.Shards, o.What.UsersPerShard, o.What.Steps = device, 2, 4, 6
		p, err := s.open(t, o)
		noError(t, err)
		g := newGang(t, p, 2)
		missing := 4 * g[0].Size() / 3 // bytes
		g[0].onSend = func(f *allreduce.Frame) {
			if f.Tag.Step == 3 && missing > 0 {
				if missing -= f.Payload.Len(); missing <= 0 {
					_ = os.WriteFile(sent, nil, 0o600) // or the program fails
				}
			}
		}
		noError(t, errors.Join(g.trainTo(t, 6)...))
		if got, want := g[1].finish(t).Digest(), trainOneByOne(t, s, o); got != want {
			t.Errorf("digest %s, want %s", got, want)
		}
	}
	s := newStudio(t, pythontest.Torch(t))
	t.Run("built-in optimizer", func(t *testing.T) { train(t, s, true, "") })
	t.Run("custom optimizer", func(t *testing.T) { train(t, s, false, "") })
	t.Run("strict device", func(t *testing.T) { train(t, newStrictStudio(t, false).studio, true, "cuda") })
}
