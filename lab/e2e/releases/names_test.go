package releases

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// newLabelledSite returns a site with job.yaml, whose labels follow the file inputs.
func newLabelledSite(t *testing.T) *site {
	slowtest.Mark(t)
	t.Parallel()
	s := newSite(t, buildToday(t), t.TempDir(), pythontest.NumPy(t))
	source, err := os.ReadFile("testdata/relabelled.py")
	noError(t, err)
	s.writeFile("train.py", string(source))
	s.writeFile(".inputs", "0 0 0")
	s.writeFile("job.yaml", "what: {program: {file: train.py, env: {INPUTS: "+s.dir+"/.inputs}}, examples_per_shard: 128, shards: 1, steps: 8}\n"+
		"how: {evaluate: {every: 2}, checkpoint: {every: 2, keep_best: 1, best: {max: score}}}")
	return s
}

// checkOutput looks for a pattern in all that a command prints.
func (s *site) checkOutput(line, pattern string) {
	s.Helper()
	out, err := s.newCommand(s.Context(), line).CombinedOutput()
	if !regexp.MustCompile(pattern).Match(out) {
		s.Errorf("ringleader %s: %v; want %q in:\n%s", line, err, pattern, out)
	}
}

// TestRunMovesIntoAUsedStore: both runs were the first in their stores, and stay apart.
func TestRunMovesIntoAUsedStore(t *testing.T) {
	s := newLabelledSite(t)
	s.runCommand("local job.yaml --dir calm")
	s.runCommand("local job.yaml --dir moved --stop-at 4")
	s.writeFile(".inputs", "0 1 0")
	s.runCommand("local job.yaml --dir other --set how.store=shared")
	other := s.runCommand("checkpoint digest other")
	s.writeFile(".inputs", "0 0 0")
	s.checkOutput("local job.yaml --dir moved --set how.store=shared", "started at step 4")
	s.checkDigest("moved", s.runCommand("checkpoint digest calm"))
	s.checkDigest("moved/step-best", s.runCommand("checkpoint digest calm/step-best"))
	s.checkDigest("other/step-00000008", other)
	s.checkOutput("checkpoint list moved", ` 2 +score \S+ \(best\) (?s:.*) 1 +- +step-00000008`)
}

// TestSourcesOfKeys: a submission says what its source stands for, and never takes another job's.
func TestSourcesOfKeys(t *testing.T) {
	s := newLabelledSite(t)
	s.writeFile("token", s.runCommand("token new"))
	s.startCoordinator()
	stopWorker := s.startWorker("")
	const base = "job submit job.yaml --set how.store=base --key "
	const tune = "job submit job.yaml --wait --open-on-worker --key tuned --start-from ./base"
	s.runCommand(base + "half --wait --set how.stop_at=4")
	s.checkOutput(tune, "has not succeeded: how.stop_at has ended it at step 4")
	s.checkOutput(tune+"/step-last --key early", "has not finished training: the job starts from its step 4")
	s.runCommand(base + "whole --wait")
	s.runCommand(tune)
	s.writeFile(".inputs", "0 1 0")
	s.runCommand(base + "relabelled --wait")
	s.checkOutput(tune, "--key tuned: .*now stands for step-00000008.* began with .*step-00000008.* The earlier result is")
	s.runCommand("job submit job.yaml --key busy --set what.steps=1000000")
	noError(t, local.Poll(t.Context(), limit, "a checkpoint", func(context.Context) (bool, error) {
		_, err := s.tryCommand("checkpoint list busy/step-best")
		return err == nil, nil
	}))
	s.checkOutput("job submit job.yaml --open-on-worker --start-from busy", "has not succeeded: .* is running; .*/step-last")
	s.checkOutput("job submit job.yaml --open-on-worker --fork --resume busy", `is running, and the job starts from its step \d`)
	s.runCommand("job submit job.yaml --open-on-worker --start-from busy/step-last")
	stopWorker()
	s.runCommand(base + "empty --from-scratch")
	s.checkOutput("job submit job.yaml --start-from empty", "has no checkpoint on record")
}

// TestOwnSourceInAnotherSpelling repeats a fine-tuning whose source has become its own result.
func TestOwnSourceInAnotherSpelling(t *testing.T) {
	s := newLabelledSite(t)
	const local = "local job.yaml --set what.optimizer.lr=0.01 --set how.store=shared"
	s.runCommand(local + " --dir base")
	s.runCommand(local + " --dir tuned --start-from ./shared")
	tuned := s.runCommand("checkpoint digest tuned")
	noError(t, os.Symlink("shared", filepath.Join(s.dir, "link")))
	for _, source := range []string{"./shared/", "file://" + s.dir + "/shared", "./link"} {
		s.runCommand(local + " --dir tuned --start-from " + source)
		s.checkDigest("tuned", tuned)
		s.checkDigest("shared", tuned)
	}
}
