package releases

import (
	"encoding/json"
	"fmt"
	"strings"
)

// nightlyJob has the same digests in every numerics class, and may continue in any.
const nightlyJob = `what: {program: {file: ` + here + `/nightly.py, config: {points: 35}}, shards: 2, examples_per_shard: 3, steps: 16, mixed: allow}
how:
  store: ` + here + `/nights
  evaluate: {every: 4}
  checkpoint: {every: 4, keep: 1, keep_best: 1, best: {min: miss}}
  deadlines: {hang: 1m, assemble: 2m}
`

// shiftedTargets follows validated.py. The job's digest does not cover the file that it reads, so
// runs of one job can have different weights.
const shiftedTargets = `
import pathlib
SHIFT = np.float32(pathlib.Path("shift.txt").read_text())
unshifted = gradient

def gradient(params, batch):
    return unshifted(params, batch - SHIFT)
`

const (
	trainNight = "local nightly.yaml --lanes 1 --dir "
	// lastShift is that of the runs that the release leaves unfinished.
	lastShift = "2"
)

// nights are the directories of the runs in the store "nights", in the order of their numbers.
var nights = []string{"night1", "night2", "night3"}

// recordMarkedRuns leaves a store with three runs of one job, whose checkpoints, curves and logs
// are marked with their runs. The third is halfway. night-whole has its undisturbed end.
func (s *site) recordMarkedRuns(r *record) {
	s.writeFile("nightly.py", s.readFile("validated.py")+shiftedTargets)
	s.writeFile("nightly.yaml", nightlyJob)
	for i, dir := range nights[:2] {
		s.writeFile("shift.txt", fmt.Sprint(i))
		s.runCommand(trainNight + here + "/" + dir)
	}
	s.writeFile("shift.txt", lastShift)
	s.runCommand(trainNight+here+"/night3 --stop-at", fmt.Sprint(halfway))
	s.runCommand(trainNight + here + "/night-whole --set how.store=" + here + "/night-whole/store")
	r.Marked = map[string]markedRun{}
	for _, dir := range append(nights, "night-whole") {
		r.Marked[dir] = s.describeMarkedRun(dir)
	}
	if r.Marked["night1"].Best == r.Marked["night2"].Best {
		s.Fatal("two runs have the same weights, so a mix-up would go unnoticed")
	}
}

// markedRun is what the name of a directory or a job stands for in a store with several runs.
type markedRun struct {
	Last, Best string // state digests
	Logged     string // the run, the time and the message of each line of the log
}

func (s *site) describeMarkedRun(name string) markedRun {
	s.Helper()
	run := markedRun{
		Last: s.runCommand("checkpoint digest", name),
		Best: s.runCommand("checkpoint digest", name+"/step-best"),
	}
	for text := range strings.Lines(s.runCommand("job logs --json", name)) {
		var line struct {
			Run           int
			Time, Message string
		}
		noError(s.T, json.Unmarshal([]byte(text), &line))
		run.Logged += fmt.Sprintln(line)
	}
	return run
}

// checkMarkedRuns checks that names stand for the same runs as in the release.
func (s *site) checkMarkedRuns(r *record, names ...string) {
	s.Helper()
	for _, name := range names {
		if got := s.describeMarkedRun(name); got != r.Marked[name] {
			s.Errorf("%s stands for\n%+v\nand stood for\n%+v", name, got, r.Marked[name])
		}
	}
}

// continueMarkedRuns finishes the third run from a new directory. The other runs must not change.
func (s *site) continueMarkedRuns(r *record) {
	s.runCommand("checkpoint verify --all nights")
	s.checkMarkedRuns(r, nights...)
	rest := s.continueRun("nightly", "")
	for _, name := range []string{rest, "nights"} {
		s.checkDigest(name, r.Marked["night-whole"].Last)
		s.checkDigest(name+"/step-best", r.Marked["night-whole"].Best)
	}
	s.checkMarkedRuns(r, nights[:2]...)
}

// recordMarkedJobs leaves three jobs with one store. "monday" has finished run 1. "tuesday" has
// stopped in run 2, after its best step, and the paused "tuesday-rest" will continue that run.
func (s *site) recordMarkedJobs(r *record) {
	const submit = "job submit nightly.yaml --set how.store=" + here + "/jobs/week --key "
	s.writeFile("shift.txt", "0")
	s.runCommand(submit + "monday --wait")
	s.writeFile("shift.txt", lastShift)
	s.runCommand(fmt.Sprintf("%stuesday --set how.stop_at=%d --wait", submit, halfway))
	s.runCommand(submit + "tuesday-rest --set how.where.rack=new")
	s.runCommand("job pause tuesday-rest")
	r.Marked["monday"] = s.describeMarkedRun("monday")
}

// finishMarkedJobs trains the paused job of recordMarkedJobs, which inherits the best checkpoint.
func (s *site) finishMarkedJobs(r *record) {
	s.runCommand("job resume tuesday-rest")
	s.awaitEnd("tuesday-rest", "succeeded")
	if shown := s.runCommand("job show tuesday-rest"); !strings.Contains(shown, fmt.Sprint("started at step ", halfway)) {
		s.Errorf("expected a job that continues at step %d:\n%s", halfway, shown)
	}
	s.checkDigest("tuesday-rest", r.Marked["night-whole"].Last)
	s.checkDigest("tuesday-rest/step-best", r.Marked["night-whole"].Best)
	s.checkDigest("tuesday", r.Marked["night3"].Last)
	s.checkMarkedRuns(r, "monday")
}
