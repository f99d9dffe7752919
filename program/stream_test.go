package program

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// streamJob returns the options of testdata/stream.py with more code behind it.
func (s *studio) streamJob(t *testing.T, more string) Options {
	o := s.recipeOptions(readProgram(t, "stream") + more)
	o.What.Program.Stream, o.What.Program.ShuffleBlock = true, 5
	return o
}

// TestStream: joiners, several lanes and the path of a GPU get the examples of an undisturbed run.
func TestStream(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.NumPy(t))
	o := s.streamJob(t, "")
	st := trainThreeWays(t, s, o).finish(t)
	if positions, _ := st.Scalars.Positions.List(); len(positions) != 3 || positions[0].Pass == 0 || st.Scalars.Users != 144 {
		t.Errorf("positions %v after %d examples; want 3 in later passes, after 144", positions, st.Scalars.Users)
	}
	o.What.Program.Shuffle, o.What.Program.ShuffleBlock = job.ShuffleNone, 0
	trainThreeWays(t, s, o)
}

// TestStreamOfJAX: readers pass on arrays of JAX. The last step compares one with a second reading.
func TestStreamOfJAX(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	o := s.recipeOptions(readProgram(t, "flax_like") + `
whole = dataset({})
def dataset(config): return range(4)
def read(part, config): return whole[3 * part : 3 * part + 3]
def collate(examples): return jnp.stack(examples)
`)
	o.What.Program.Stream, o.What.Steps = true, 2
	if got := s.findError(t, o); got != "no error" {
		t.Error(got)
	}
}

// TestReadersKeepTheirParts: lanes that take any shard, and a reader that dies, cost no more than
// the open parts. The last step is checked, so a new process opens one part too.
func TestReadersKeepTheirParts(t *testing.T) {
	slowtest.Mark(t)
	s, log := newStudio(t, pythontest.NumPy(t)), filepath.Join(t.TempDir(), "opened")
	o := s.streamJob(t, fmt.Sprintf(`
def read(part):
    with open(%q, "a") as log: log.write("x")
    while True: yield 0, np.float32(random.random())
`, log))
	o.What.Steps = 7
	p, err := s.open(t, o)
	noError(t, err)
	digests := map[ringleader.Digest]bool{}
	for _, kills := range []bool{false, true} {
		noError(t, os.Remove(log))
		tr := newTrainer(t, p, 2)
		_, err := tr.trainTo(t, 3)
		noError(t, err)
		if r := tr.source.readers; kills {
			r.running.Wait()
			r.pool[0].process.process.Kill(syscall.SIGKILL)
		}
		digests[tr.finish(t).Digest()] = true
		// After a death, a lane opens a part for one step, and a new reader has up to two shards.
		if opened, _ := os.ReadFile(log); !kills && len(opened) != 3+1 || len(opened) > 3+1+3 {
			t.Errorf("with kills %v: %d parts were opened for 3 shards", kills, len(opened))
		}
	}
	if len(digests) != 1 {
		t.Errorf("digests %v; want one", digests)
	}
}

func TestRefusedStreams(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.NumPy(t))
	const late = "def read(part):\n    for i in range(100):\n        if i == 22: %s\n        yield 0, np.float32(%s)\n"
	for more, want := range map[string]string{
		"del read":                                "has no function read; want one, because what.program.stream",
		"def dataset(config): return 'a.csv'":     "line 45: dataset returned a str; want a list of parts",
		"def dataset(config): return []":          "line 45: dataset returned no parts",
		"SIZES = [4, 4]":                          "what.shards is 3, and dataset returned 2 parts",
		"SIZES = [0, 0, 0]":                       "line 14: read yields no examples for any part of a shard",
		"def read(part): pass":                    "line 45: read returned None",
		"def read(part, step): pass":              "line 45: read has the parameters step beside the part",
		"def collate(examples): return lambda: 0": "line 45: collate returns a batch that cannot be passed",
		"def optimizer(config, epoch): pass":      "line 45: optimizer has the parameter epoch, and a stream has no epochs",
		"def read(part): return [(0, np.random.default_rng().random())] * 9": "line 45: read yields other examples when it reads a part again",
		fmt.Sprintf(late, "1 / 0", "1"):                                      "step 6, shard 0: train.py line 47 in read: ZeroDivisionError: division by zero (while reading example 22 of part ",
		fmt.Sprintf(late, "pass", "np.nan if i == 22 else 1"):                "gradient returns NaN for example 22 of part ",
		"def gradient(params, batch, step): return [0, 0][step], params":     "list index out of range (the shard was reading ",
		// Only the check of a later step sees this.
		fmt.Sprintf(late, "pass", "np.random.default_rng().random() if i == 22 else 1"): "line 45: read yields other examples of part ",
	} {
		if got := s.findError(t, s.streamJob(t, more)); !strings.Contains(got, want) {
			t.Errorf("%s\n got  %s\n want %s", more, got, want)
		}
	}
}

// TestPartsThatChange: files change after step 3, and the state before the failed step stays.
func TestPartsThatChange(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.NumPy(t))
	for text, want := range map[string]string{
		strings.Repeat("2", 20): "read yields other examples of part",
		strings.Repeat("1", 11): "read yields other examples of part", // cut off before the offset
		"":                      "in read: FileNotFoundError",
		strings.Repeat("?", 20): "in read: ConnectionError: away (while reading example 0 of part",
	} {
		dir := t.TempDir()
		write := func(text string) {
			for _, name := range []string{"a", "b", "c"} {
				noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
				if text == "" {
					noError(t, os.Remove(filepath.Join(dir, name)))
				}
			}
		}
		write(strings.Repeat("1", 20))
		p, err := s.open(t, s.streamJob(t, fmt.Sprintf(`
def dataset(config): return [%q + "/" + name for name in "abc"]
def read(part):
    for digit in open(part).read():
        if digit == "?": raise ConnectionError("away")
        yield int(digit), np.float32(1)
`, dir)))
		noError(t, err)
		tr := newTrainer(t, p, 1)
		_, err = tr.trainTo(t, 3)
		noError(t, err)
		tr.source.readers.running.Wait()
		write(text)
		joiner := tr.join(t, 1)
		_, err = joiner.trainTo(t, 4)
		waits := errors.As(err, new(*training.MachineError))
		if err == nil || !strings.Contains(err.Error(), want) || waits != strings.Contains(want, "away") || joiner.StateStep() != 3 {
			t.Errorf("state at step %d\n got  %v\n want %s", joiner.StateStep(), err, want)
		}
		write(strings.Repeat("1", 20))
		if a, b := joiner.finish(t).Digest(), tr.finish(t).Digest(); a != b {
			t.Errorf("digest %s after the files came back, %s without a change", a, b)
		}
	}
}

// TestOutageAtTheOpening: the first call of dataset or read fails.
func TestOutageAtTheOpening(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.NumPy(t))
	for _, c := range []struct {
		function, raised string
		impatient, opens bool
	}{
		{"dataset", "ConnectionError", false, true}, {"read", "RuntimeError from TimeoutError", false, true},
		{"read", "ConnectionError", true, false}, {"read", "ValueError", false, false},
	} {
		o := s.streamJob(t, fmt.Sprintf(`
import os
def %s(x, usual=%[1]s):
    if not os.path.exists(%q):
        os.mkdir(%[2]q)
        raise %s
    return usual(x)
`, c.function, filepath.Join(t.TempDir(), "failed"), c.raised))
		o.Impatient = c.impatient
		p, err := Open(t.Context(), o)
		if err == nil {
			p.Close()
		}
		if (err == nil) != c.opens {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// TestForkOfAStream: a worker refuses the positions of another order, however the job was
// submitted.
func TestForkOfAStream(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.NumPy(t))
	first := s.streamJob(t, "")
	p, err := s.open(t, first)
	noError(t, err)
	st := newTrainer(t, p, 1).finish(t)
	for field, change := range map[string]func(w *job.What){
		"":                           func(w *job.What) { w.UsersPerShard = 7 },
		"what.shards":                func(w *job.What) { w.Shards = 2 },
		"what.seed":                  func(w *job.What) { w.Seed++ },
		"what.program.shuffle":       func(w *job.What) { w.Program.Shuffle = job.ShuffleNone },
		"what.program.shuffle_block": func(w *job.What) { w.Program.ShuffleBlock = 6 },
	} {
		o := first
		o.What.Steps = 14
		change(&o.What)
		p, err := s.open(t, o)
		noError(t, err)
		tr := newTrainer(t, p, 1)
		noError(t, tr.LoadState(st))
		_, err = tr.trainTo(t, 14)
		if named := NameStreamChange(&first.What, &o.What); named != field || training.IsJobError(err) != (field != "") {
			t.Errorf("change of %q is named %q, and trains with the error %v", field, named, err)
		}
	}
}
