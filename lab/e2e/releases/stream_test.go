package releases

import (
	"fmt"
	"os"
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

// TestStreamWithARecordedLogin: version 0.6 has recorded a field of a secret in the names of parts.
// Its archive has a run of tally that has stopped at step 9, and a file that came later. After the
// secret is replaced, a fork trains only the rows that are left.
func TestStreamWithARecordedLogin(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newSite(t, buildToday(t), unpack(t, "ba8c9354-login"), pythontest.NumPy(t))
	s.environment = append(s.environment, `LOGIN={"user": "reader", "password": "made-up-second"}`)
	out := s.runCommand("local job.yaml --dir rest --resume half") + s.runCommand("local job.yaml --dir fork --resume rest --fork")
	if got, want := fmt.Sprint(s.exportWeights("fork")), fmt.Sprint(strings.Fields(strings.Repeat("1 ", 100))); got != want {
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
