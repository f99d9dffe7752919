package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestOutputsOfARun: the files of the last evaluation are in the store when the run ends, and the
// command downloads them. The log has the last line, although that has no end.
func TestOutputsOfARun(t *testing.T) {
	slowtest.Mark(t)
	file := filepath.Join(t.TempDir(), "writing.py")
	noError(t, os.WriteFile(file, []byte(readFile(t, "../../examples/programs/regression.py")+`
def evaluate(params, config, outputs, step):
    (outputs / "plots").mkdir()
    (outputs / "plots" / "50% é").write_text(str(step))
    (outputs / "plots.csv").write_text("other")
    print("id:", __import__("os").environ["RINGLEADER_JOB_ID"])
    print(f"unfinished line of step {step}", end="")
`), 0o666))
	check := func(t *testing.T, args ...string) {
		trained, _ := runLocal(t, "../../examples/programs/regression.yaml", append(args, "--workers", "2", "--set", "how.python="+pythontest.NumPy(t),
			"--set", "what.program.file="+file, "--set", "how.evaluate.every=2", "--set", "how.deadlines.hang=20s", "--stop-at", "5")...)
		dir := filepath.Join(t.TempDir(), "results")
		if out := mustRun(t, "job", "outputs", trained, "--only", "plots", "--dir", dir); strings.Contains(out, "plots.csv") {
			t.Errorf("--only plots has chosen\n%s", out)
		}
		if got := readFile(t, filepath.Join(dir, "plots", "50% é")); got != "5" {
			t.Errorf("the output is of step %s; want 5", got)
		}
		if log := mustRun(t, "job", "logs", trained); !strings.Contains(log, "unfinished line of step 5") {
			t.Errorf("the log lacks the program's last line:\n%s", log)
		} else if !strings.Contains(log, "id: job-") {
			t.Errorf("the program has not got the job's id:\n%s", log)
		}
		for _, refused := range [][]string{{"--dir", dir}, {"--only", "../logs"}} {
			if _, stderr, err := runProgram(t, append([]string{"job", "outputs", trained}, refused...)...); err == nil || !strings.Contains(stderr, refused[0]) {
				t.Errorf("%q: %v, %s", refused, err, stderr)
			}
		}
	}
	t.Run("folder", func(t *testing.T) { check(t) })
	t.Run("s3", func(t *testing.T) {
		startBucket(t)
		check(t, "--set", "how.store=s3://bucket/run")
	})
}
