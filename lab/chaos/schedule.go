package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/lab/inject"
)

// The job of a round is short, with small steps. Its checkpoints are frequent, so that faults
// damage some and workers need others.
const (
	jobSteps        = 60
	checkpointEvery = 6

	FaultsPerRound = 5
	Coordinators   = 3
	mostWorkers    = 4 // at the same time
)

// Schedule is a cluster and the faults that are injected into it.
type Schedule struct {
	Workers int      `json:"workers"`
	S3      bool     `json:"s3"`    // the checkpoints are in S3, and not in a directory
	Clear   bool     `json:"clear"` // gradients between workers are not encrypted
	Faults  []string `json:"faults"`
	// VerifyEvery is how.verify.every of the job: 1 if a worker computes a false gradient, else 0.
	VerifyEvery int64 `json:"verify_every,omitempty"`
	Program     bool  `json:"program,omitempty"` // the job is a program with its own optimizer
	Towers      bool  `json:"towers,omitempty"`  // that program has a table and a joint loss
	// MachineSize is the number of workers that are said to share a machine; 0: each has its own.
	MachineSize int `json:"machine_size,omitempty"`
	// OnePass says that the workers of a machine sum in one pass.
	OnePass bool `json:"one_pass,omitempty"`
	// Exact24 says that the recommender sums with this reduction.
	Exact24 bool `json:"exact24,omitempty"`
	// RingTransport is that flag of the coordinators; empty: auto.
	RingTransport string `json:"ring_transport,omitempty"`
}

// addDisasters turns every third fault into one of disasterForms, among the faults that leave the
// number of workers and the later faults as they are.
func (s *Schedule) addDisasters(seed uint64, round int) {
	random := rand.New(rand.NewPCG(^seed, uint64(round)))
	for i, spec := range s.Faults {
		f, err := parseFault(spec)
		if f.kind == "flip-sum" {
			return // going back to a checkpoint would erase a flip that the workers have missed
		}
		isPassing := f.duration > 0 || f.target == targetLeader || f.target == targetCoordinators
		if err == nil && isPassing && random.IntN(3) == 0 {
			disaster := disasterForms[random.IntN(len(disasterForms))]
			s.Faults[i] = fmt.Sprintf("%s:%s@%d", disaster.kind, disaster.target, f.step)
		}
	}
}

// trainProgram makes a program the job of the schedule. Faults of the recommender's loss and of a
// slow network become kills of the process that updates.
func (s *Schedule) trainProgram() {
	s.Program, s.VerifyEvery = true, 0
	for i, spec := range s.Faults {
		if f, err := parseFault(spec); err == nil && f.target == targetWorker && slices.Contains([]string{falseGradient, "slow", "lossy"}, f.kind) {
			s.Faults[i] = fmt.Sprintf("%s:%s:%d@%d", killUpdate, f.target, f.worker, f.step)
		}
	}
}

// towerFlips are the faults that only the job with a table and a joint loss has.
var towerFlips = []string{inject.FlipRows, inject.FlipEncoded, inject.FlipTable}

// towerSteps is how many more steps that job has. They have towerFlips, each a checkpoint before
// the next fault: if the other members were lost earlier, nothing could show a flip in a table.
const towerSteps = 3*checkpointEvery + 2

// trainTowers makes the program with a table and a joint loss the job of the schedule.
func (s *Schedule) trainTowers(round int) {
	s.trainProgram()
	var specs []string
	for i, kind := range towerFlips {
		specs = append(specs, fmt.Sprintf("%s:%s:%d@%d", kind, targetWorker, (round+i)%s.Workers, 2+i*checkpointEvery))
	}
	for _, spec := range s.Faults {
		if f, err := parseFault(spec); err == nil {
			specs = append(specs, strings.Replace(spec, fmt.Sprintf("@%d", f.step), fmt.Sprintf("@%d", f.step+towerSteps), 1))
		}
	}
	s.Towers, s.Faults = true, specs
}

// Flags returns the schedule as flags of `ringleader local`.
func (s Schedule) Flags() string {
	var b strings.Builder
	fmt.Fprintf(&b, "--coordinators %d --workers %d", Coordinators, s.Workers)
	for _, f := range s.Faults {
		b.WriteString(" --fault " + f)
	}
	if s.RingTransport != "" {
		b.WriteString(" --ring-transport " + s.RingTransport)
	}
	if s.Exact24 {
		b.WriteString(" --set " + withExact24)
	}
	if s.VerifyEvery > 0 {
		fmt.Fprintf(&b, " --set how.verify.every=%d", s.VerifyEvery)
	}
	return b.String()
}

// drawSchedule draws the schedule of a round. The result is a function of the arguments.
func drawSchedule(seed uint64, round, faults int, s3 bool) Schedule {
	d := drawer{Rand: rand.New(rand.NewPCG(seed, uint64(round)))}
	d.schedule.S3, d.schedule.Clear = s3, round%4 >= 2 // both with each store
	d.schedule.Workers = 2 + d.IntN(2)
	if round%4 == 0 { // two levels
		d.schedule.Workers, d.schedule.MachineSize = mostWorkers, mostWorkers/2
		d.schedule.OnePass = round%8 == 0
	} else if round%5 == 3 { // in turn with each store and each kind of job
		d.schedule.MachineSize, d.schedule.OnePass = mostWorkers, true
	}
	for i := range d.schedule.Workers {
		d.alive = append(d.alive, i)
	}
	d.started = d.schedule.Workers
	steps := d.drawSteps(faults)
	for i, step := range steps {
		// It is the first fault, and the next one waits for the comparison. If the other members
		// were lost before that, nothing could show the flip.
		if d.last = i == faults-1; i == 0 && round%2 == 0 && (d.last || steps[1] > step+2) {
			d.schedule.Faults = []string{fmt.Sprintf("%s:%s:%d@%d", flipCut, targetWorker, d.IntN(d.started), step)}
			continue
		}
		d.schedule.Faults = append(d.schedule.Faults, d.drawFault(step))
	}
	return d.schedule
}

// drawer draws faults, and keeps account of the cluster that they leave.
type drawer struct {
	*rand.Rand
	schedule Schedule
	alive    []int // indices of the workers
	started  int
	damaged  bool            // the newest checkpoint
	download bool            // the fault before this one fails the next download
	last     bool            // no fault follows
	flipped  ringleader.Step // of the last fault "flip-sum" or "false-gradient"; 0: none
	digests  int             // number of faults "false-digest"
}

// drawSteps draws n different steps in ascending order. The first two steps and the last ones have
// no faults: a cluster needs a state to lose, and time to recover.
func (d *drawer) drawSteps(n int) []ringleader.Step {
	var steps []ringleader.Step
	for _, s := range d.Perm(jobSteps - 8)[:n] {
		steps = append(steps, ringleader.Step(s+3))
	}
	slices.Sort(steps)
	return steps
}

// drawFault returns a random fault for a step, such as kill:worker:1@20. Its target exists at that
// step.
func (d *drawer) drawFault(step ringleader.Step) string {
	if d.download || d.damaged && d.IntN(2) == 0 { // now the workers load a checkpoint
		d.damaged, d.download = false, false
		return fmt.Sprintf("restart:workers@%d", step)
	}
	if d.schedule.S3 && d.IntN(2) == 0 {
		return d.drawServerFault(step)
	}
	for {
		f := forms[d.IntN(len(forms)-2-len(towerFlips))] // the last ones have rounds of their own
		if d.excludesForm(f, step) {
			continue
		}
		d.damaged = d.damaged || f.target == targetCheckpoint
		switch f.kind {
		case "flip-sum":
			d.flipped = step
		case falseGradient:
			d.flipped, d.schedule.VerifyEvery = step, 1
		case falseDigest:
			d.digests++
		}
		s := f.kind + ":" + f.target
		switch {
		case f.kind == "join":
			d.alive, d.started = append(d.alive, d.started), d.started+1
		case f.target == targetWorker:
			i := d.IntN(len(d.alive))
			s += fmt.Sprintf(":%d", d.alive[i])
			if f.kind == "kill" || f.kind == "drain" {
				d.alive = slices.Delete(d.alive, i, i+1)
			}
		}
		s += fmt.Sprintf("@%d", step)
		switch {
		case f.kind == "skew":
			s += fmt.Sprintf(":%dm", 1+d.IntN(300))
		case f.lasts:
			s += fmt.Sprintf(":%dms", 100*(2+d.IntN(19))) // below and above the deadline for hangs
		}
		return s
	}
}

// excludesForm tells whether a fault could make the job fail or wait for ever.
func (d *drawer) excludesForm(f form, step ringleader.Step) bool {
	switch {
	case f.kind == "kill" && f.target == targetLeader:
		return true // a second one would leave no majority; "restart" replaces this fault
	case (f.hasIndex() || f.target == targetGang) && d.flipped > 0 && step == d.flipped+1:
		return true // the worker with the wrong state could remain as the only one
	case f.kind == falseDigest && d.digests == 2:
		return true // the job fails at the third false digest
	case f.kind == "kill" || f.kind == "drain":
		return len(d.alive) < 2
	case f.kind == "join":
		return len(d.alive) >= mostWorkers
	}
	return false
}

// drawServerFault draws a fault of the S3 server.
func (d *drawer) drawServerFault(step ringleader.Step) string {
	for {
		f := serverForms[d.IntN(len(serverForms))]
		if d.download = f.kind == "cut-download" || f.kind == "flip-download"; d.download && d.last {
			continue // no worker would load a checkpoint any more
		}
		s := fmt.Sprintf("%s:%s@%d", f.kind, f.target, step)
		if f.lasts {
			s += fmt.Sprintf(":%dms", 100*(2+d.IntN(29))) // below and above the deadline for stores
		}
		return s
	}
}
