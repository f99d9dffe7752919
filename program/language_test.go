package program

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
)

// TestAnnotationsMayNameWhatIsMissing: since Python 3.14, such a file loads as it is.
func TestAnnotationsMayNameWhatIsMissing(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), regression+`
def gradient(params: Tree, batch: np.Missing, step: Step) -> Tree:
    return float(step), {"line": {"weight": np.float32([0])}}
`)
	o.What.Program.Corrections = job.EvaluatedAnnotations
	l, _, _ := openLane(t, open(t, o))
	got, err := l.Gradient(t.Context(), 7, 0, []int{4}, nil)
	if loss := math.Float64frombits(got.Loss); err != nil || loss != 7 {
		t.Errorf("loss %g, %v; want the step 7", loss, err)
	}
}

// TestLazyImportsEndWithTheLoading: a lane's first shard draws the same numbers as a later one, and
// the names that it resolves are no hidden state. Imports that need their laziness keep working.
func TestLazyImportsEndWithTheLoading(t *testing.T) {
	folder := t.TempDir()
	const draws = "import random\nrandom.random()\n"
	noError(t, os.Mkdir(filepath.Join(folder, "package"), 0o755))
	for name, text := range map[string]string{
		"first.py":            draws + "lazy from second import DOUBLE\nSCALE = 2\n",
		"second.py":           draws + "from first import SCALE\nDOUBLE = 2 * SCALE\n",
		"package/__init__.py": "",
		"package/inner.py":    draws + "SHIFT = 8\n",
	} {
		noError(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644))
	}
	o := optionsFor(pythontest.NumPy(t), regression+`
import random
lazy import first, not_installed, package.inner
lazy from first import SCALE
def gradient(params, batch):
    whole = SCALE + first.DOUBLE + package.inner.SHIFT
    return whole + random.random(), {"line": {"weight": np.float32([0])}}
`)
	o.What.Program.File = filepath.Join(folder, "train.py")
	l, _, _ := openLane(t, open(t, o))
	var losses [2]float64
	for i := range losses {
		got, err := l.Gradient(t.Context(), 1, 0, []int{4}, nil)
		noError(t, err)
		losses[i] = math.Float64frombits(got.Loss)
	}
	if losses[0] != losses[1] || math.Floor(losses[0]) != 14 {
		t.Errorf("losses %v; want the same one twice, between 14 and 15", losses)
	}
}

// TestPoolsOfProcesses: multiprocessing's default, a fork server, serves only the process that has
// started it. If that is the loading, the error names a remedy that works.
func TestPoolsOfProcesses(t *testing.T) {
	for loading, want := range map[string]string{
		"multiprocessing":                      "want multiprocessing.get_context('fork')",
		"multiprocessing.get_context('fork')":  "",
		"multiprocessing.get_context('spawn')": "",
	} {
		t.Run(loading, func(t *testing.T) {
			p := open(t, optionsFor(pythontest.NumPy(t), regression+`
import multiprocessing
def double(x): return np.float32(2 * x)
def dataset(config):
    with `+loading+`.Pool(1) as pool:
        return pool.map(double, range(10))
def evaluate(params, config):
    with multiprocessing.Pool(1) as pool:
        return {"six": float(pool.apply(double, [3]))}
`))
			got, err := p.Evaluate(t.Context(), []checkpoints.Tensor{{Name: "line.weight", Shape: []int{1}, Data: []float32{0}}})
			if want == "" && (err != nil || got[0].Value != 6) {
				t.Errorf("evaluate returned %v, %v; want 6", got, err)
			}
			if want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
				t.Errorf("%v; want %q", err, want)
			}
		})
	}
}
