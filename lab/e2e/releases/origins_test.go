package releases

import (
	"fmt"
	"path/filepath"
	"strings"
)

const (
	// earlyStop is the step at which the first job in the store narrow-half has ended.
	earlyStop = 6

	inNarrowStore = " --set how.store=" + here + "/narrow-half"
	inForkStore   = " --set how.store=" + here + "/fork-half"
	asFork        = " --fork --resume " + here + "/source"
)

// recordOrigins leaves two stores whose runs are halfway, without the directories of their
// commands. In narrow-half, two jobs with exact24 have ended. fork-half has a fork.
func (s *site) recordOrigins(r *record) {
	train := func(flags string, stopAt int) {
		s.runCommand(fmt.Sprintf("local --lanes 1 --stop-at %d %s --dir", stopAt, flags), s.TempDir())
	}
	narrow := strings.NewReplacer("steps: 20", "steps: 20\n  reduction: exact24", "every: 0", "every: 4").Replace(shopJob)
	s.writeFile("narrow.yaml", narrow)
	s.runCommand("local narrow.yaml --lanes 1 --dir " + here + "/narrow")
	train("narrow.yaml"+inNarrowStore, earlyStop)
	train("narrow.yaml"+inNarrowStore, halfway)

	s.writeFile("fork.yaml", strings.Replace(narrow, "steps: 20", "steps: 24\n  optimizer: {lr: 0.0005}", 1))
	train("narrow.yaml --set how.store="+here+"/source", earlyStop)
	s.runCommand("local fork.yaml --lanes 1 --dir " + here + "/fork" + asFork)
	train("fork.yaml"+asFork+inForkStore, halfway)
	for _, dir := range []string{"narrow", "narrow-half", "fork", "fork-half"} {
		r.Digests[dir] = s.runCommand("checkpoint digest", dir)
	}
}

// continueOrigins repeats the commands of recordOrigins in new directories. Each must find its run
// in the store, and keep the results of the jobs that have ended there.
func (s *site) continueOrigins(r *record, sameBits bool) {
	for name, flags := range map[string]string{"narrow": inNarrowStore, "fork": asFork + inForkStore} {
		store := name + "-half"
		s.continueRun(name, flags)
		half := s.findCheckpoint(store, halfway)
		s.checkDigest(half, r.Digests[store])
		s.checkEndFrom(r, name, half, store, sameBits)
	}
	s.runCommand("checkpoint verify", s.findCheckpoint("narrow-half", earlyStop))
}

// findCheckpoint returns the path of the one checkpoint that a store has of a step.
func (s *site) findCheckpoint(store string, step int) string {
	s.Helper()
	found, err := filepath.Glob(filepath.Join(s.dir, store, fmt.Sprintf("step-%08d-*", step)))
	noError(s.T, err)
	if len(found) != 1 {
		s.Fatalf("%s has the checkpoints %v of step %d, want one", store, found, step)
	}
	return filepath.Join(store, filepath.Base(found[0]))
}

// recordContinuedJob leaves a job that has stopped after its best checkpoint, and a paused job with
// the same store that has not begun.
func (s *site) recordContinuedJob(r *record) {
	const submit = "job submit pending.yaml --set how.store=" + here + "/jobs/shared"
	s.runCommand(fmt.Sprintf("%s --key stopped --set how.stop_at=%d --wait", submit, halfway))
	r.BestDigest = s.runCommand("checkpoint digest stopped/step-best")
	s.runCommand(submit + " --key continued --set how.where.rack=new")
	s.runCommand("job pause continued")
}

// finishContinuedJob trains the paused job of recordContinuedJob, which continues the stopped one.
func (s *site) finishContinuedJob(r *record, sameBits bool) {
	if sameBits { // the job was opened with the release's NumPy
		s.runCommand("job resume continued")
		s.checkDigest(s.awaitEnd("continued", "succeeded"), r.Digests["pending"])
		if shown := s.runCommand("job show continued"); !strings.Contains(shown, fmt.Sprint("at step ", halfway)) {
			s.Errorf("want a job that continues at step %d:\n%s", halfway, shown)
		}
		s.checkDigest("continued/step-best", r.BestDigest)
	}
	s.checkDigest("stopped/step-best", r.BestDigest)
	s.runCommand("checkpoint verify stopped")
}
