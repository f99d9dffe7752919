// Package chaos injects faults into runs of package cluster, and checks that the runs end with the
// bits of an undisturbed run. Begin with RunFaults, which injects given faults; Run draws them.
package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/lab/inject"
)

// fault is a fault that is injected when a step is complete.
type fault struct {
	spec     string // as in --fault
	kind     string // kill, pause, join, ...
	target   string // see the constants
	worker   int    // index, if the target is one worker; workers that join continue the count
	step     ringleader.Step
	duration time.Duration // of faults that last
	isSaving bool          // see addSavings
}

// The targets of faults.
const (
	targetWorker       = "worker"
	targetWorkers      = "workers" // all of them
	targetLeader       = "leader"
	targetCoordinators = "coordinators"
	targetStore        = "store"      // as all workers see it
	targetCheckpoint   = "checkpoint" // the newest one
	targetServer       = "s3"         // the S3 server of `ringleader chaos`
	targetGang         = "gang"       // the workers that train the job
)

// The kinds of faults in which a worker lies. Each is also the order to the worker.
const (
	falseStep       = inject.FalseStep
	falseDigest     = inject.FalseDigest
	falseCheckpoint = inject.FalseCheckpoint
	falseGradient   = inject.FalseGradient
)

// killUpdate is a kind of fault, and the order to the worker.
const killUpdate = inject.KillUpdate

// flipCut is the kind of fault in which a verdict on a wrong state may reach only some members.
const flipCut = "flip-cut"

// form is a combination of kind and target that --fault accepts.
type form struct {
	kind, target string
	lasts        bool // the fault has a duration
	effect       string
}

var forms = []form{
	{"kill", targetWorker, false, "SIGKILL"},
	{"kill", targetLeader, false, "SIGKILL"},
	{"restart", targetWorker, false, "SIGKILL, then a new process of the same name"},
	{"restart", targetWorkers, false, "SIGKILL of all, then new processes resume from a checkpoint"},
	{"restart", targetLeader, false, "SIGKILL, then a new process with the same log"},
	{"restart", targetCoordinators, false, "one after the other, while training continues"},
	{"lose", targetLeader, false, "SIGKILL and loss of its disk, then a new member without data"},
	{"skew", targetLeader, true, "its clock is ahead by DURATION from then on"},
	{"pause", targetWorker, true, "SIGSTOP, then SIGCONT"},
	{"pause", targetLeader, true, "SIGSTOP, then SIGCONT"},
	{"join", targetWorker, false, "one more worker starts"},
	{"drain", targetWorker, false, "the worker is told to leave"},
	{"preempt", targetGang, false, "a short job of higher priority takes one of its workers"},
	{"cut", targetWorker, true, "no network"},
	{"cut", targetLeader, true, "no network"},
	{"part", targetLeader, true, "no network to other coordinators, only to workers and clients"},
	{"slow", targetWorker, true, "all messages that it sends arrive later"},
	{"lossy", targetWorker, true, "some packets that it sends are lost and sent again"},
	{"garble", targetWorker, false, "a bit of a message that it sends is flipped"},
	{"flip", targetWorker, false, "a bit of its state in memory is flipped"},
	{"flip-sum", targetWorker, false, "a bit of the summed gradients that it applies is flipped"},
	{falseStep, targetWorker, false, "it reports a step that the gang has not made"},
	{falseDigest, targetWorker, false, "it reports files of another state for its next checkpoint"},
	{falseCheckpoint, targetWorker, false, "its next checkpoint names a file that it has not written"},
	{falseGradient, targetWorker, false, "its next gradient is wrong; the job needs how.verify.every=1"},
	{"fail", targetStore, true, "every operation fails"},
	{"hang", targetStore, true, "no operation ends"},
	{"flip", targetCheckpoint, false, "a bit in a file of the newest checkpoint is flipped"},
	{"tear", targetCheckpoint, false, "a file of the newest checkpoint loses its end"},
	{killUpdate, targetWorker, false, "SIGKILL of the process with its program's own optimizer"},
	{flipCut, targetWorker, false, "flip-sum, and a member's links break during the next steps"},
	{inject.FlipRows, targetWorker, false, "a bit of the sparse rows that it sends is flipped"},
	{inject.FlipEncoded, targetWorker, false, "a bit of the encoded values that it has gathered is flipped"},
	{inject.FlipTable, targetWorker, false, "a bit in the middle of its model, as in a table, is flipped"},
}

// disasterForms damage the coordinators' disks, or turn their state back. Schedule.addDisasters
// draws them.
var disasterForms = []form{
	{kindDamage, targetLeader, false, "SIGKILL and a damaged file; its disk is emptied if it refuses"},
	{kindRestore, targetCoordinators, false, "a backup from halfway to STEP is restored"},
	{kindRewind, targetCoordinators, false, "their disks return to a snapshot from halfway to STEP"},
}

// serverForms need an S3 server that belongs to the run.
var serverForms = []form{
	{"refuse", targetServer, true, "it answers 503 and 500"},
	{"hang", targetServer, true, "it does not answer, and executes the requests later"},
	{"slow", targetServer, true, "it answers later"},
	{"kill", targetServer, true, "SIGKILL; after DURATION a new process with the same data"},
	{"cut-upload", targetServer, false, "the connection ends in the middle of the next upload"},
	{"cut-download", targetServer, false, "the connection ends in the middle of the next download"},
	{"flip-upload", targetServer, false, "a bit of the next upload is flipped on its way"},
	{"flip-download", targetServer, false, "a bit of the next download is flipped on its way"},
	{"lose-answer", targetServer, false, "the next upload is stored, but its answer is lost"},
}

// String returns the syntax of the form in --fault.
func (f form) String() string {
	s := f.kind + ":" + f.target
	if f.hasIndex() {
		s += ":I"
	}
	if s += "@STEP"; f.lasts {
		s += ":DURATION"
	}
	return s
}

// hasIndex tells whether a fault of the form names one of the workers.
func (f form) hasIndex() bool { return f.target == targetWorker && f.kind != "join" }

// listForms returns the syntax of all values of --fault.
func listForms() string {
	var all []string
	for _, f := range slices.Concat(forms, disasterForms) {
		all = append(all, f.String())
	}
	return strings.Join(all, ", ")
}

// Help describes all values of --fault, one on each line.
func Help() string { return describeForms(slices.Concat(forms, disasterForms)) }

// ServerHelp describes the faults of the S3 server of `ringleader chaos`.
func ServerHelp() string { return describeForms(serverForms) }

func describeForms(forms []form) string {
	var b strings.Builder
	for _, f := range forms {
		fmt.Fprintf(&b, "  %-33s %s\n", f, f.effect)
	}
	return b.String()
}

// parseFaults parses values of --fault, and sorts the faults by step.
func parseFaults(specs []string) ([]fault, error) {
	var faults []fault
	for _, s := range specs {
		f, err := parseFault(s)
		if err != nil {
			return nil, fmt.Errorf("--fault %q: %w; allowed: %s", s, err, listForms())
		}
		faults = append(faults, f)
	}
	slices.SortStableFunc(faults, func(a, b fault) int { return cmp.Compare(a.step, b.step) })
	return faults, nil
}

// parseFault parses KIND:TARGET[:I]@STEP[:DURATION].
func parseFault(spec string) (fault, error) {
	f := fault{spec: spec}
	what, when, ok := strings.Cut(spec, "@")
	if !ok {
		return f, fmt.Errorf("no @STEP")
	}
	f.kind, f.target, _ = strings.Cut(what, ":")
	var index string
	var hasIndex bool
	f.target, index, hasIndex = strings.Cut(f.target, ":")
	all := slices.Concat(forms, disasterForms, serverForms)
	i := slices.IndexFunc(all, func(form form) bool {
		return form.kind == f.kind && form.target == f.target && form.hasIndex() == hasIndex
	})
	if i < 0 {
		return f, fmt.Errorf("unknown fault")
	}
	var err error
	if hasIndex {
		if f.worker, err = strconv.Atoi(index); err != nil || f.worker < 0 {
			return f, fmt.Errorf("worker %q: want an index from 0", index)
		}
	}
	step, duration, lasts := strings.Cut(when, ":")
	number, err := strconv.ParseInt(step, 10, 64)
	if err != nil || number < 1 {
		return f, fmt.Errorf("STEP must be a number of at least 1")
	}
	f.step = ringleader.Step(number)
	if lasts != all[i].lasts {
		return f, fmt.Errorf("want %s", all[i])
	}
	if lasts {
		if f.duration, err = time.ParseDuration(duration); err != nil || f.duration <= 0 {
			return f, fmt.Errorf("DURATION must be a time such as 3s")
		}
	}
	return f, nil
}

// CountJoiners is countJoiners for values of --fault. RunFaults reports those that are invalid.
func CountJoiners(specs []string) int {
	faults, _ := parseFaults(specs)
	return countJoiners(faults)
}

// countJoiners returns the number of workers that the faults start.
func countJoiners(faults []fault) (n int) {
	for _, f := range faults {
		if f.kind == "join" {
			n++
		}
	}
	return n
}

// checkFaults refuses faults that cannot have an effect on a run from step first to step last with
// some workers: the target is never started, or the step is never completed. last is 0 if only the
// data tells.
func checkFaults(faults []fault, workers int, first, last ringleader.Step) error {
	for _, f := range faults {
		switch {
		case f.step <= first:
			return fmt.Errorf("--fault %q: the run resumes at step %d", f.spec, first)
		case last > 0 && f.step > last:
			return fmt.Errorf("--fault %q: the run ends at step %d", f.spec, last)
		case f.kind == "join" && f.step == last:
			return fmt.Errorf("--fault %q: the run ends at step %d, and no later step could include the worker",
				f.spec, last)
		case f.kind == "join":
			workers++
		case f.target == targetWorker && f.worker >= workers:
			return fmt.Errorf("--fault %q: workers 0..%d have started by then", f.spec, workers-1)
		}
	}
	return nil
}

// placeSeed returns a number that selects the place of a fault, for instance the bit to flip.
func (f fault) placeSeed() uint64 { return uint64(f.step) * 0x9E3779B97F4A7C15 }
