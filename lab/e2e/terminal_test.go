package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestTextStaysText: names in a program reach no terminal as orders, through output, JSON or
// errors.
func TestTextStaysText(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "odd.py"), []byte(`import numpy as np
NAME = "odd\x1b[2J\x9b\u202e\nforged"
print(NAME.split()[0], "https://ada:" + "hunter2@host/")
def dataset(config): return [np.float32(1)] * 8
def init(config): return {NAME: np.zeros(1, np.float32)}
def gradient(params, batch): return 1.0, {NAME: batch.sum(keepdims=True)}
`), 0o600))
	job, run := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "run")
	noError(t, os.WriteFile(job, []byte("what: {program: {file: odd.py}, steps: 2, shards: 1, examples_per_shard: 2}\n"+
		"how: {python: "+pythontest.NumPy(t)+", deadlines: {hang: 20s}}\n"), 0o600))
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"local", "--job", job, "--dir", run}, "https://****@host/"},
		{[]string{"checkpoint", "show", run}, `odd\x1b[2J\u009b\u202e\nforged`},
		{[]string{"checkpoint", "verify", dir + "/\x1b[2J"}, `\x1b[2J`},
		{[]string{"data", "describe", dir + "/\u009b"}, `\u009b`},
	} {
		stdout, stderr, _ := runProgram(t, c.args...)
		all := stdout + stderr
		if !strings.Contains(all, c.want) || strings.ContainsFunc(all, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
			t.Errorf("%q prints %q; want only text, with %q", c.args, all, c.want)
		}
	}
	odd := run + "\u009b\x7f"
	noError(t, os.Rename(run, odd))
	var list any
	text := mustRun(t, "checkpoint", "list", odd, "--json")
	if err := json.Unmarshal([]byte(text), &list); err != nil || strings.ContainsAny(text, "\u009b\x7f") {
		t.Errorf("%q: %v", text, err)
	}
}
