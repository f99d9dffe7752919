package releases

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"github.com/ringleader-dev/ringleader/cluster/local"
)

const pendingJob = `what: {program: {file: ` + here + `/pending.py, config: {points: 35}}, shards: 2, examples_per_shard: 3, steps: 16}
how:
  evaluate: {every: 4}
  checkpoint: {every: 4, keep: 1, keep_best: 1, best: {min: miss}}
  deadlines: {hang: 1m, assemble: 2m}
`

// endlessEvaluation follows validated.py.
const endlessEvaluation = `
import os, signal
quick = evaluate

def evaluate(params, config, step):
    if step == 4 and "HOLD" in os.environ:
        signal.pause()
    return quick(params, config, step)
`

const trainPending = "local pending.yaml --lanes 1 --dir " + here + "/pending"

// recordPendingEvaluations leaves a run that has stored all its steps and evaluated none.
func (s *site) recordPendingEvaluations(r *record) {
	s.writeFile("pending.py", s.readFile("validated.py")+endlessEvaluation)
	s.writeFile("pending.yaml", pendingJob)
	cmd := s.newCommand(s.Context(), trainPending)
	cmd.Env = append(cmd.Environ(), "HOLD=1")
	noError(s.T, cmd.Start())
	noError(s.T, local.Poll(s.Context(), limit, "the last step is stored", func(context.Context) (bool, error) {
		shown, _ := s.tryCommand("checkpoint show pending")
		return strings.Contains(shown, "step-00000016"), nil
	}))
	noError(s.T, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait() // it reports the interruption
	if best, err := s.tryCommand("checkpoint digest pending/step-best"); err == nil {
		s.Fatalf("the run has a best checkpoint already: %s", best)
	}
	r.Digests["pending"] = s.runCommand("checkpoint digest pending")
}

// finishEvaluations repeats the command of recordPendingEvaluations, which finds the best step.
func (s *site) finishEvaluations(r *record) {
	s.runCommand(trainPending)
	s.checkDigest("pending", r.Digests["pending"])
	if shown := s.runCommand("checkpoint show pending/step-best"); !strings.Contains(shown, fmt.Sprintf("step-%08d", validatedBest)) {
		s.Errorf("want step %d as the best one:\n%s", validatedBest, shown)
	}
}
