package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// TestFirstOutputsAreShort follows a newcomer from a log to an evaluation.
func TestFirstOutputsAreShort(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rows := []byte("user,time,item\n")
	for user := range 100 {
		for day := range 70 {
			rows = fmt.Appendf(rows, "u%d,%d,i%d\n", user, 1_700_000_000+day*86400, (user+day)%30)
		}
	}
	log := filepath.Join(dir, "log.csv")
	noError(t, os.WriteFile(log, rows, 0o644))
	data := filepath.Join(dir, "shop #1")
	mustRun(t, "data", "import", log, "--out", data)

	var short string
	for _, device := range []string{"cuda", "cpu"} {
		short = mustRun(t, "job", "init", "--data", data, "--device", device)
		full := mustRun(t, "job", "init", "--data", data, "--device", device, "--full")
		got, err := job.Parse([]byte(short), dir)
		noError(t, err)
		want, err := job.Parse([]byte(full), dir)
		noError(t, err)
		if strings.Count(short, "\n") > 30 || len(full) <= len(short) || !reflect.DeepEqual(got, want) {
			t.Errorf("want the job of --full in at most 30 lines:\n%s", short)
		}
	}

	file := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(file, []byte(short), 0o644))
	run, _ := runLocal(t, file, "--set", "what.steps=2", "--set", "what.model.preset=tiny", "--set", "how.deadlines.hang=1m")
	shown, err := typeInTerminal(t, nil, "evaluate", run, "--data", data)
	noError(t, err)
	summary := regexp.MustCompile(`Summary: .*\n  the model .*\n(  the .*\n){3}$`)
	if !summary.MatchString(shown) {
		t.Errorf("a terminal does not end with the summary:\n%s", shown)
	}
	if piped := mustRun(t, "evaluate", run, "--data", data); !summary.MatchString(piped) {
		t.Errorf("a pipe does not end with the summary:\n%s", piped)
	}
}

func TestPythonFileAsJobGetsAdvice(t *testing.T) {
	t.Parallel()
	const file = "../../examples/programs/regression.py"
	_, said, err := runProgram(t, "local", file, "--dir", t.TempDir())
	if err == nil || !strings.Contains(said, "ringleader job init "+file) || !strings.Contains(said, "ringleader run "+file) {
		t.Errorf("%v, %s; want an error that names both commands", err, said)
	}
}
