package program

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// withRows returns the regression with a data set of 300 examples. setUp runs in its constructor,
// and item is the body of data[i].
func withRows(setUp, item string) string {
	return regression + fmt.Sprintf(`
import os, time
class Rows:
    def __init__(self): %s
    def __len__(self): return 300
    def __getitem__(self, i): %s
def dataset(config): return Rows()
`, setUp, item)
}

// TestLanesInheritWhatWorks: each lane has its own position in a file, and its own threads.
func TestLanesInheritWhatWorks(t *testing.T) {
	file := t.TempDir() + "/rows"
	noError(t, os.WriteFile(file, []byte(strings.Repeat("\x01\x02\x03", 100)), 0o644))
	for name, source := range map[string]string{
		// The seek is relative, so a shared position would give other bytes.
		"file": withRows(fmt.Sprintf("self.file, self.at = open(%q, 'rb', 0), 0", file),
			"self.file.seek(i - self.at, 1); self.at = i + 1; return np.float32(self.file.read(1)[0])"),
		"threads": withRows("import concurrent.futures as f; self.pool = f.ThreadPoolExecutor(1); self.pool.submit(int).result()",
			"return self.pool.submit(np.float32, i % 3 + 1).result()"),
		"spawn": withRows("import multiprocessing as m; self.rows = m.get_context('spawn').Pool(1).map(row, range(300))",
			"return self.rows[i]") + "def row(i): return np.float32(i % 3 + 1)\n",
	} {
		t.Run(name, func(t *testing.T) {
			p := open(t, optionsFor(pythontest.NumPy(t), source))
			for range 2 {
				l, _, grad := openLane(t, p)
				if _, err := l.Gradient(t.Context(), 1, 0, []int{4}, nil); err != nil || grad[0] != -1.5*2*2 {
					t.Errorf("gradient %v, %v; want that of the example 2", grad, err)
				}
			}
		})
	}
}

// TestReadingExamples: examples that arrive are progress, an example that fails is named, and data
// that is away is a fault of the machine.
func TestReadingExamples(t *testing.T) {
	for item, c := range map[string]struct {
		want   string
		isAway bool
	}{
		"time.sleep(0.1 * (i > 296))":                {},
		"1 / (i - 299)":                              {want: "ZeroDivisionError: division by zero (while reading example 299)"},
		"i == 299 and os.write(os.pipe()[0], b'')":   {want: "(while reading example 299)"},
		"i == 299 and exec('raise TimeoutError(7)')": {"TimeoutError: 7", true},
		"time.sleep(1000 * (i == 299))":              {"the program has not computed", true},
	} {
		t.Run(item, func(t *testing.T) {
			t.Parallel()
			o := optionsFor(pythontest.NumPy(t), withRows("pass", item+"; return np.float32(1)"))
			o.Hang, o.What.Seed = 500*time.Millisecond, 2
			p := open(t, o)
			l, _, _ := openLane(t, p)
			_, err := l.Gradient(t.Context(), 1, 0, slices.Repeat([]int{297, 298, 299}, 4), nil)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Fatalf("%v; want %q", err, c.want)
			}
			if err = (&Source{}).explainFailure(err, 1, 0); errors.As(err, new(*training.MachineError)) != c.isAway {
				t.Errorf("%T; want a fault of the machine: %v", err, c.isAway)
			}
		})
	}
}

// TestDataSample: one example that differs outside of the fingerprint is found.
func TestDataSample(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), withRows("pass", "return np.float32(i + (i == 299) * len(os.environ.get('OLD', '')))"))
	o.Advise = true
	p := open(t, o)
	o.Advise, o.What.DataDigest = false, p.Fingerprint
	w := &o.What.Program
	w.Examples, w.Numerics, w.DataSample = p.Examples, p.Numerics(), p.DataSample
	if inputs.CountSampled(p.DataSample) != 300 {
		t.Fatalf("sample %q; want all examples", p.DataSample)
	}
	noError(t, open(t, o).compare(t.Context(), &o.What))
	o.Environment = append(o.Environment, "OLD=1")
	if err := open(t, o).compare(t.Context(), &o.What); err == nil || !strings.Contains(err.Error(), "examples differ on this worker") {
		t.Errorf("%v; want a refusal", err)
	}
}

func TestNotes(t *testing.T) {
	for want, source := range map[string]string{
		"":                                      regression,
		"gradient seems to return the mean":     replaced(t, "(error**2).sum() / 2", "(batch * 0 + 1).mean()"),
		"gradient returns the count 0":          replaced(t, "sum()])}}", "sum()])}}, 0"),
		"line 13: the job does not call update": regression + "def update(): pass",
		"the environment variable HF_TOKEN":     regression + "import os; os.getenv('HF_TOKEN'); os.environ['MAX_TOKENS']",
		"keeps a socket open":                   regression + "import socket; kept = socket.socketpair()",
	} {
		o := optionsFor(pythontest.NumPy(t), source)
		o.Advise, o.Environment = true, append(o.Environment, "HF_TOKEN=secret", "MAX_TOKENS=7")
		if notes := open(t, o).Notes; len(notes) != min(len(want), 1) || !strings.Contains(strings.Join(notes, ""), want) {
			t.Errorf("notes %q; want %q", notes, want)
		}
	}
}

func TestBestNumber(t *testing.T) {
	for _, c := range []struct {
		best    job.Best
		numbers []Number
		want    float64
	}{
		{job.Best{}, []Number{{"accuracy", 2}, {"loss", 3}}, 2},
		{job.Best{}, []Number{{"val_loss", 2}}, -2},
		{job.Best{}, []Number{{"val_loss", -2}}, -2},
		{job.Best{}, []Number{{"neg_loss", 2}}, 2},
		{job.Best{}, []Number{{"answers", 2}}, 2},
		{job.Best{Max: "loss"}, []Number{{"accuracy", 2}, {"loss", 3}}, 3},
		{job.Best{Min: "cost"}, []Number{{"accuracy", math.NaN()}, {"cost", -3}}, 3},
		{job.Best{Min: "cost"}, []Number{{"accuracy", 2}}, math.NaN()},
	} {
		for keep := range 2 {
			s := &Source{program: &Program{options: Options{Checkpoint: job.Checkpoint{KeepBest: keep, Best: c.best}}}}
			got, m, _ := s.chooseScore(c.numbers)
			if math.IsNaN(got) && math.IsNaN(c.want) {
				continue
			}
			named := Number{m.Name, got}
			if m.Lowest {
				named.Value = -got
			}
			if got != c.want || !slices.Contains(c.numbers, named) {
				t.Errorf("%+v of %v, keep_best %d: score %g of %+v, want %g", c.best, c.numbers, keep, got, m, c.want)
			}
		}
	}
}

// TestDropLast: all batches are full, and an epoch has no example twice.
func TestDropLast(t *testing.T) {
	for _, shuffle := range []string{"", job.ShuffleAll} {
		s := NewSampler(job.What{Shards: 3, UsersPerShard: 4, Epochs: 1, Program: job.Program{Shuffle: shuffle, DropLast: true}}, 47)
		seen := map[int]bool{}
		for step := range s.Steps() {
			for shard := range ringleader.Shard(3) {
				indices, err := s.drawIndices(t.Context(), step, shard)
				if noError(t, err); len(indices) != 4 {
					t.Errorf("shuffle %q, step %d, shard %d: %v; want 4 examples", shuffle, step, shard, indices)
				}
				for _, i := range indices {
					seen[i] = true
				}
			}
		}
		if len(seen) != 36 {
			t.Errorf("shuffle %q: %d examples, want 36", shuffle, len(seen))
		}
	}
}
