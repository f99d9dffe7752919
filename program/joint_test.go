package program

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// jointOptions returns the options of testdata/joint.py with further text.
func (s *studio) jointOptions(t *testing.T, more string) Options {
	o := s.recipeOptions(readProgram(t, "base", "joint") + more)
	o.What.Program.Sparse = true
	return o
}

// afterEncode returns an encode that runs lines on the encoded values e, from step 2 on.
func afterEncode(lines string) string {
	return `
first_encode = encode
def encode(model, batch, step):
    e = first_encode(model, batch)
    if step >= 2:
        ` + lines + `
    return e
`
}

// unruly has dropout, batch normalization and a recomputed part in encode, random numbers in its
// backward pass and in joint_loss, and a gradient that outgrows its exponents at step 4.
const unruly = `
from torch.utils.checkpoint import checkpoint

def encode(model, batch):
    user = nn.functional.dropout(model.user(batch[:, :4].repeat(2, 1)), 0.3)
    user = checkpoint(model.norm, user, use_reentrant=False)[: len(batch)] * model.queue[0]
    user.register_hook(lambda gradient: gradient * (1 + torch.rand(())))
    ids = batch[:, 4].long()
    return {"pair": Pair(user, model.item(ids)), "more": [ids]}

first_loss = joint_loss
def joint_loss(model, encoded, step):
    total = first_loss(model, encoded)["loss"] * (1 + torch.rand(()))
    return total + (model.scale - model.scale.detach()) * (1e12 if step == 4 else 0)
`

func TestJointLoss(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	t.Run("as in one process", func(t *testing.T) {
		tr := trainFourWays(t, s, s.jointOptions(t, ""))
		if got := tr.evaluate(t); !(got["distance"] < 1e-4 && got["moved"] > 0.005) {
			t.Errorf("%v; want the result of an ordinary loop", got)
		}
	})
	t.Run("of a stream", func(t *testing.T) {
		o := s.jointOptions(t, "\ndef dataset(config): return range(4)\ndef read(part): return X[: 3 * part + 1]\n")
		o.What.Program.Stream, o.What.Steps = true, 7
		trainFourWays(t, s, o)
	})
	t.Run("unruly", func(t *testing.T) {
		o := s.jointOptions(t, unruly)
		// The second step of each epoch has 2 examples, and so three empty shards.
		o.What.Shards, o.What.UsersPerShard, o.What.Steps, o.What.Program.Sparse = 5, 2, 8, false
		want := trainFourWays(t, s, o).finish(t).Digest()
		o.Recompute = true
		p, err := s.open(t, o)
		noError(t, err)
		tr := newTrainer(t, p, 2)
		if res, err := tr.trainTo(t, 5); err != nil || !res.Widened {
			t.Errorf("step 5: widened %v, error %v; want a second pass", res.Widened, err)
		}
		if got := tr.finish(t).Digest(); got != want {
			t.Errorf("digest %s if encode runs again, and %s with kept graphs", got, want)
		}
	})
	t.Run("a stream", func(t *testing.T) {
		o := s.jointOptions(t, "def dataset(config): return list(range(6))\ndef read(part): yield from X.roll(part, 0)[:7]\n")
		o.What.Program.Stream, o.What.Steps = true, 7
		trainFourWays(t, s, o)
	})
	t.Run("a failure keeps the state on all members", func(t *testing.T) {
		for text, want := range map[string]string{
			afterEncode("assert not (batch == X[5]).all(1).any(), 'example 5'"):   "step 3, shard 1: train.py line",
			afterEncode("e['pair'].item[:, 0] /= (batch != X[5]).any(1).float()"): "step 3, the joint loss: ",
		} {
			p, err := s.open(t, s.jointOptions(t, text))
			noError(t, err)
			g := newGang(t, p, 3)
			noError(t, errors.Join(g.trainTo(t, 2)...))
			before := g[0].FullDigest()
			for r, err := range g.trainTo(t, 4) {
				if err == nil || !strings.HasPrefix(err.Error(), want) {
					t.Errorf("rank %d: %v; want %s", r, err, want)
				}
				if g[r].StateStep() != ringleader.Step(2) || g[r].FullDigest() != before {
					t.Errorf("rank %d has another state than before the step", r)
				}
			}
		}
	})
	t.Run("a member with another joint loss", func(t *testing.T) {
		p, err := s.open(t, s.jointOptions(t, ""))
		noError(t, err)
		g := newGang(t, p, 2)
		noError(t, errors.Join(g.trainTo(t, 1)...))
		// Processes that start from now on compute wrongly.
		_, err = s.open(t, s.jointOptions(t, "first = joint_loss\ndef joint_loss(model, e): return first(model, e)['loss'] * 2\n"))
		noError(t, err)
		g = append(g, g[0].join(t, 1))
		for r, err := range g.trainTo(t, 2) {
			if err == nil || err.Error() != "rank 2: joint losses differ at step 2" {
				t.Errorf("rank %d: %v; want rank 2 as the culprit", r, err)
			}
		}
	})
	t.Run("bad input", func(t *testing.T) {
		for _, c := range []struct{ text, want string }{
			{afterEncode("e['wide'] = batch[:, : 1 + int((batch == X[5]).all(1).any())]"), "encoded['wide'] as torch.float32 [n, 2] in shard 1, and as torch.float32 [n, 1] in shard 0"},
			{afterEncode("e['large'] = torch.zeros(1, 1).expand(4, 1 << 28)"), "most of them in encoded['large']; want at most 357913941"},
			{afterEncode("e['scale'] = model.scale"), "encoded['scale'] as a single number"},
			{afterEncode("e['more'].append('text')"), "encoded['more'][2] as a str"},
			{afterEncode("e['pair'].user[1] /= 0"), "encoded['pair'].user is not finite in row 1 of shard 0"},
			{afterEncode("model.queue = model.queue + 1"), "encode and joint_loss both change queue"},
			{afterEncode("model.seen[99_999] += 1"), "encode changes seen, which has 1048576 bytes or more"},
			{afterEncode("model.queue = torch.ones(3, 3)"), "encode changes queue in a way that the state cannot follow"},
			{afterEncode("e['pair'] = Pair(e['pair'].user.detach(), e['pair'].item.detach())"), "no error"},
			{"import random\nown = random.Random(1).random\n" + afterEncode("e['pair'].user.mul_(own())"), "encode gives another gradient in a new process"},
			{"del encode\n", "joint_loss needs a PyTorch program with the functions model and encode"},
		} {
			o := s.jointOptions(t, c.text)
			o.What.Steps = 4
			if got := s.findError(t, o); !strings.Contains(got, c.want) {
				t.Errorf("%s\nwant %s", got, c.want)
			}
		}
	})
	t.Run("a mean", func(t *testing.T) {
		o := s.jointOptions(t, "def joint_loss(model, e):\n    return (e['pair'].user.square() + 9).mean()\n")
		o.Advise = true
		p, err := s.open(t, o)
		noError(t, err)
		if err := p.CheckObjections(); err == nil || !strings.Contains(err.Error(), "joint_loss returns the mean") {
			t.Errorf("%v with the notes %q; want an objection to the mean", err, p.Notes)
		}
	})
}
