package e2e

import (
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// TestEvaluationWhileTraining checks that a member of a gang, which has opened only its own shards,
// can evaluate the model on all held-out users, and that the score of the last step is never
// missing, though evaluations take longer than steps.
func TestEvaluationWhileTraining(t *testing.T) {
	t.Parallel()
	out, stderr, err := runProgram(t, "local", "--job", writeJob(t, 60), "--dir", filepath.Join(t.TempDir(), "run"), "--workers", "2", "--set", "how.evaluate.every=1")
	if err != nil || !strings.Contains(stderr, "evaluation at step 60: Recall@10 ") || !strings.Contains(out, "\nevaluation    Recall@10 ") {
		t.Errorf("%v\n%s%s\nwant the last evaluation, also in the summary", err, stderr, out)
	}
}

// killingEvaluation kills its worker in its first call. The worker is the parent of the
// supervisor of the process that forks the lanes.
const killingEvaluation = `
import os, pathlib, signal
worker = int(pathlib.Path(f"/proc/{os.getppid()}/stat").read_text().rpartition(")")[2].split()[1])

def evaluate(params, config):
    mark = pathlib.Path(__file__).with_name("killed")
    if not mark.exists():
        mark.touch()
        os.kill(worker, signal.SIGKILL)
    return {"answer": 42}
`

// TestLastEvaluationSurvivesKill: the last step is no multiple of how.evaluate.every, and the
// worker that evaluates it dies.
func TestLastEvaluationSurvivesKill(t *testing.T) {
	t.Parallel()
	python, dir := pythontest.NumPy(t), t.TempDir()
	file := filepath.Join(dir, "killing.py")
	noError(t, os.WriteFile(file, []byte(readFile(t, "../../examples/programs/regression.py")+killingEvaluation), 0o600))
	who, err := user.Current()
	noError(t, err)
	d := startCoordinator(t)
	willing := *d
	// The sandbox would keep the program from killing its worker.
	willing.flags = append(slices.Clone(d.flags), "--allow-programs", "--program-user", who.Username, "--sandbox", "off")
	willing.startWorker("w0", "cpu")
	willing.startWorker("w1", "cpu")
	_, shown := d.trainJob("../../examples/programs/regression.yaml", "what.program.file="+file,
		"how.python="+python, "what.epochs=1", "how.evaluate.every=100", "how.workers.max=2")
	if !strings.Contains(shown, "generation 2") || !strings.Contains(shown, "step 32: answer 42") {
		t.Errorf("%s\nwant the evaluation of step 32 in a second generation", shown)
	}
}
