package releases

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// tally is a program whose weights count how often each row was trained. A row is its own number.
const tally = `
from pathlib import Path
import numpy as np

def dataset(config):
    return sorted(Path(__file__).parent.glob("*.rows"))

def read(part):
    return map(int, open(part))

def init(config):
    return {"counts": np.zeros(100, np.float32)}

def gradient(params, batch):
    return 0.0, {"counts": -np.bincount(batch, minlength=100).astype(np.float32)}, 0
`

const tallyJob = `what:
  program: {file: tally.py, stream: true, shuffle_block: 8}
  optimizer: {name: sgd, lr: 1, momentum: 0, weight_decay: 0, schedule: constant, warmup: 0, clip: 0}
  shards: 2
  examples_per_shard: 3
  steps: 20
how: {deadlines: {hang: 1m, assemble: 2m}}
`

// TestReleasedStream: a stream of the last release gets a new file while it is stopped. A resume
// ends with the release's digest, and a fork with epochs trains exactly the rows that are left.
func TestReleasedStream(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.writeFile("tally.py", tally)
	old.writeFile("job.yaml", tallyJob)
	writeDay := func(day int) {
		var rows strings.Builder
		for row := range 20 {
			fmt.Fprintln(&rows, 20*day+row)
		}
		old.writeFile(fmt.Sprint(day, ".rows"), rows.String())
	}
	for day := range 4 {
		writeDay(day)
	}
	old.runCommand("local job.yaml --dir whole")
	old.runCommand("local job.yaml --dir half --stop-at 9")
	writeDay(4)

	today.runCommand("local job.yaml --dir rest --resume half")
	today.checkDigest("rest", old.runCommand("checkpoint digest whole"))
	today.runCommand("local job.yaml --dir fork --resume half --fork --set what.epochs=1")
	counts := today.exportWeights("fork")
	if got, want := fmt.Sprint(counts), fmt.Sprint(strings.Fields(strings.Repeat("1 ", 100))); got != want {
		t.Errorf("the rows were trained %s times; want once each", got)
	}
}

// TestReleasedStreamWithALogin: version 0.6 has recorded a field of a secret in the names of
// parts. After the secret is replaced, a fork trains only the rows that are left.
func TestReleasedStreamWithALogin(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.binary = buildRelease(t, version06)
	old.environment = append(old.environment, `LOGIN={"user": "reader", "password": "made-up-first"}`)
	today.environment = append(today.environment, `LOGIN={"user": "reader", "password": "made-up-second"}`)
	old.writeFile("tally.py", tally+`
import json, os

def dataset(config):
    return [(file, json.loads(os.environ["LOGIN"])) for file in sorted(Path(__file__).parent.glob("*.rows"))]

def read(part):
    return map(int, open(part[0]))
`)
	old.writeFile("job.yaml", strings.NewReplacer("steps: 20", "epochs: 1", "how: {", "how: {secrets: [LOGIN], ").Replace(tallyJob))
	for day := range 5 {
		if day == 4 {
			old.runCommand("local job.yaml --dir half --stop-at 9")
		}
		var rows strings.Builder
		for row := range 20 {
			fmt.Fprintln(&rows, 20*day+row)
		}
		old.writeFile(fmt.Sprint(day, ".rows"), rows.String())
	}
	out := today.runCommand("local job.yaml --dir rest --resume half") + today.runCommand("local job.yaml --dir fork --resume rest --fork")
	if got, want := fmt.Sprint(today.exportWeights("fork")), fmt.Sprint(strings.Fields(strings.Repeat("1 ", 100))); got != want {
		t.Errorf("the rows were trained %s times; want once each", got)
	}
	if strings.Contains(out, "made-up") {
		t.Errorf("a password is shown:\n%s", out)
	}
}

// shareFolder returns the last release and today's build, which work in one folder.
func shareFolder(t *testing.T) (old, today *site) {
	release := os.Getenv("RINGLEADER_RELEASED")
	if release == "" {
		t.Skip("RINGLEADER_RELEASED does not name a build of the last release; make test-releases sets it")
	}
	old = newSite(t, release, t.TempDir(), pythontest.NumPy(t))
	return old, newSite(t, buildToday(t), old.dir, pythontest.NumPy(t))
}

const (
	version06 = "ba8c9354c7bde7ae2a21d695b5038c7134f7364c"
	version07 = "cabb23f58aa9162e9313e7245b83dea7841251a9"
	version08 = "393ee1927a255e01955be5b58d2962dd24e694b0"
)

// buildRelease returns a build of an older release, for tests of what only that version does.
func buildRelease(t *testing.T, commit string) string {
	cmd := exec.CommandContext(t.Context(), "../../scripts/released-build.sh", commit)
	cmd.Stderr = t.Output()
	binary, err := cmd.Output()
	noError(t, err)
	return strings.TrimSpace(string(binary))
}
