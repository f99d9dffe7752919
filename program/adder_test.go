package program

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// rareRows has a small tensor, and a large one whose gradient grows whenever a rare example comes.
const rareRows = `
import os, time, numpy as np

def dataset(config):
    return np.arange(config["examples"])

def init(config):
    return {"bias": np.zeros(3, "f4"), "table": np.linspace(-1, 1, 20001, dtype="f4")}

def gradient(params, batch, step):
    table = 1e-4 * params["table"]
    table[batch * 997 % 20001] += 1 + params["bias"].sum()
    # EXTRA
    return 1.0, {"bias": params["bias"] + len(batch), "table": table}

class Descent:
    def init(self, params): return ()
    def update(self, mean, state, params): return {n: -0.1 * g for n, g in mean.items()}, state

def optimizer(config):
    return Descent()
`

// stepOptions returns the options of a job with 4 shards, whose steps 1 to 6 are not checked.
func (s *studio) stepOptions(source string, builtIn bool) Options {
	o := s.recipeOptions(source)
	o.What.Shards, o.What.UsersPerShard, o.What.Steps = 4, 3, 8
	if builtIn {
		o.What.Optimizer = job.Optimizer{Name: job.SGD, LR: 0.1, Schedule: "constant"}
	}
	return o
}

// trainOneByOne returns the digest of a job whose trainer converts each gradient itself.
func trainOneByOne(t *testing.T, s *studio, o Options) ringleader.Digest {
	t.Helper()
	p, err := s.open(t, o)
	noError(t, err)
	tr := newTrainer(t, p, 1)
	tr.source.needsFloats.Store(true)
	return tr.finish(t).Digest()
}

func TestWordsAreThoseOfTheTrainer(t *testing.T) {
	s := newStudio(t, pythontest.NumPy(t))
	for _, reduction := range []string{"exact32", "exact24", "exact16", "exact64"} {
		for _, c := range []struct {
			builtIn       bool
			device        string
			shards, lanes int
		}{{true, "", 4, 3}, {false, "", 4, 1}, {false, standIn, 4, 1}, {true, "", maxShardsInRequest + 9, 1}} {
			o := s.stepOptions(rareRows, c.builtIn)
			o.What.Reduction, o.What.Shards, o.Device = reduction, c.shards, c.device
			if c.shards > 4 {
				o.What.Steps, o.What.Program.Config = 3, `{"examples":1000}`
			}
			p, err := s.open(t, o)
			noError(t, err)
			tr := newTrainer(t, p, c.lanes)
			got := tr.finish(t).Digest()
			if want := trainOneByOne(t, s, o); got != want || tr.source.needsFloats.Load() {
				t.Errorf("%s, %+v: digest %s, and %s from floats; without the library: %v", reduction, c, got, want, tr.source.needsFloats.Load())
			}
		}
	}
}

// logRequests makes all processes of a program write the names of their requests to a file.
const logRequests = `
from ringleader_lane.core.channel import Channel
Channel.plain = getattr(Channel, "plain", Channel.receive)

def receive(channel):
    request, files = channel.plain()
    with open(%q, "a") as log:
        print(request and request["op"], file=log)
    return request, files

Channel.receive = receive
`

func TestRequestsOfAStep(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	for _, c := range []struct {
		name, source    string
		builtIn, sparse bool
		want            map[string]int
	}{
		{"built-in optimizer", readProgram(t, "base"), true, false, map[string]int{"add_shards": 1}},
		{"own optimizer", readProgram(t, "base"), false, false, map[string]int{"add_shards": 1, "hash": 1, "update": 1}},
		{"tables", readProgram(t, "base", "tables"), false, true, map[string]int{"add_shards": 1, "hash": 1, "rows": 1, "update": 1}},
		{
			"joint loss", readProgram(t, "base", "joint"), false, false,
			map[string]int{"encode": 4, "gradient": 1, "add_shards": 1, "hash": 1, "update": 1},
		},
	} {
		log := filepath.Join(t.TempDir(), "requests")
		o := s.stepOptions(c.source+fmt.Sprintf(logRequests, log), c.builtIn)
		o.What.Program.Sparse = c.sparse
		p, err := s.open(t, o)
		noError(t, err)
		tr := newTrainer(t, p, 1)
		_, err = tr.trainTo(t, 6)
		noError(t, errors.Join(err, os.Truncate(log, 0)))
		_, err = tr.trainTo(t, 7)
		noError(t, err)
		text, err := os.ReadFile(log)
		noError(t, err)
		got := map[string]int{}
		for op := range strings.FieldsSeq(string(text)) {
			got[op]++
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: requests %v, want %v", c.name, got, c.want)
		}
	}
}

// TestJoinerCopiesNoState: neither its rehearsal nor its first comparison dumps the state.
func TestJoinerCopiesNoState(t *testing.T) {
	s, log := newStudio(t, pythontest.NumPy(t)), filepath.Join(t.TempDir(), "requests")
	p, err := s.open(t, s.stepOptions(rareRows+fmt.Sprintf(logRequests, log), false))
	noError(t, err)
	tr := newTrainer(t, p, 1)
	for _, isRehearsal := range []bool{true, false} {
		noError(t, errors.Join(tr.InitialiseState(), os.Truncate(log, 0)))
		ctx := t.Context()
		if isRehearsal {
			ctx = training.WithRehearsal(ctx)
		}
		_, err = tr.Step(ctx, tr.group, engine.Work{Shards: []ringleader.Shard{0}})
		tr.FullDigestInPlace()
		noError(t, errors.Join(err, tr.CheckMemory()))
		text, err := os.ReadFile(log)
		noError(t, err)
		if requests := strings.Fields(string(text)); slices.Contains(requests, "dump") == isRehearsal {
			t.Errorf("rehearsal: %v: requests %v; want a dump only for the replay of a real step", isRehearsal, requests)
		}
	}
}

// dieOnce is a statement that kills its process the nth time that any process reaches it.
func dieOnce(t *testing.T, n int) (statement string, hasDied func() bool) {
	file := filepath.Join(t.TempDir(), "calls")
	statement = fmt.Sprintf("open(%[1]q, 'ab', 0).write(b'.'); os.path.getsize(%[1]q) == %d and os.kill(os.getpid(), 9)", file, n)
	return statement, func() bool {
		info, err := os.Stat(file)
		return err == nil && info.Size() > int64(n)
	}
}

func TestLaneDiesInItsThirdShard(t *testing.T) {
	s := newStudio(t, pythontest.NumPy(t))
	for _, builtIn := range []bool{true, false} {
		// The source is part of the digest, and the second training does not reach the count.
		die, hasDied := dieOnce(t, 3)
		o := s.stepOptions(strings.Replace(rareRows, "# EXTRA", "if step == 3: "+die, 1), builtIn)
		p, err := s.open(t, o)
		noError(t, err)
		got, died := newTrainer(t, p, 1).finish(t).Digest(), hasDied()
		if want := trainOneByOne(t, s, o); got != want || !died {
			t.Errorf("built-in optimizer: %v: digest %s, and %s without a death; a lane has died: %v", builtIn, got, want, died)
		}
	}
}

// twoSpans has two layers that each make a span, and runs a statement between their gradients.
const twoSpans = `
import os, torch

def dataset(config):
    return torch.linspace(-1, 1, 12 * 1100).reshape(12, 1100)

def model(config):
    return torch.nn.Sequential(torch.nn.Linear(1100, 1100), torch.nn.Linear(1100, 1100))

def loss(model, batch, step):
    def between(_):
        if step == 3: STATEMENT
    hidden = model[0](batch)
    hidden.register_hook(between)
    return model[1](hidden).square().mean(1).sum()
`

// TestGangRepeatsAStepWhoseSpanHasLeft: nothing of the attempt stays in the sum.
func TestGangRepeatsAStepWhoseSpanHasLeft(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	die, _ := dieOnce(t, 2)
	for statement, want := range map[string]string{
		die:                               "signal 9",
		"model[1].weight.grad.data.sum()": "a part of its gradient has been sent",
	} {
		// Each member has one shard. A read before the span is told would be found in time.
		o := s.stepOptions(strings.Replace(twoSpans, "STATEMENT", statement, 1), true)
		o.What.Shards, o.What.Steps = 2, 5
		p, err := s.open(t, o)
		noError(t, err)
		g := newGang(t, p, 2)
		if err := errors.Join(g.trainTo(t, 5)...); err == nil || training.IsJobError(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v; want one with %q that does not end the job", statement, err, want)
		}
		noError(t, errors.Join(g.trainTo(t, 5)...))
		if got, want := g[1].finish(t).Digest(), trainOneByOne(t, s, o); got != want {
			t.Errorf("%s: digest %s, want %s", statement, got, want)
		}
	}
}

func TestErrorsNameTheirShard(t *testing.T) {
	s := newStudio(t, pythontest.NumPy(t))
	for statement, want := range map[string]string{
		"table[9] = np.nan": "step 4: NaN in the gradient of shard 2, first in tensor table",
		"table[9] = np.inf": "in the gradient of shard 2, first in tensor table",
		"1 / 0":             "shard 2: train.py line 13 in gradient: ZeroDivisionError",
	} {
		for _, builtIn := range []bool{true, false} {
			o := s.stepOptions(strings.Replace(rareRows, "# EXTRA", "if step == 3 and 6 in batch: "+statement, 1), builtIn)
			o.What.Program.Shuffle = job.ShuffleNone
			if got := s.findError(t, o); !strings.Contains(got, want) {
				t.Errorf("%s, built-in optimizer: %v\n got %s\nwant %s", statement, builtIn, got, want)
			}
		}
	}
}

// TestDeadlineCountsFromTheEndOfAShard: the shards of a request wait for longer than the deadline.
func TestDeadlineCountsFromTheEndOfAShard(t *testing.T) {
	slowtest.Mark(t)
	s, calls := newStudio(t, pythontest.NumPy(t)), filepath.Join(t.TempDir(), "calls")
	wait := fmt.Sprintf("if step == 3: open(%q, 'ab', 0).write(b'.'); time.sleep(0.4)", calls)
	o := s.stepOptions(strings.Replace(rareRows, "# EXTRA", wait, 1), true)
	o.Hang, o.What.Shards, o.What.UsersPerShard = 2*time.Second, 12, 1
	p, err := s.open(t, o)
	noError(t, err)
	newTrainer(t, p, 1).finish(t)
	if text, err := os.ReadFile(calls); err != nil || len(text) != 12 {
		t.Errorf("12 shards were begun %d times: %v", len(text), err)
	}
}
