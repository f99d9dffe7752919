package runmodel

import (
	"cmp"
	"slices"
)

// run is what a user knows about one training in the store.
type run struct {
	first  Command // that began it
	inputs Inputs  // at that time
	after  int     // how many runs had stored a checkpoint by then

	written     []string // all checkpoints that it has ever written
	checkpoints []string // the written ones that it has not deleted
	disowned    []string // those whose origin no longer lists it
	completion  string   // the checkpoint of its very last step, once a command has reported it
	completedBy int      // the number of commands that had trained by then
	lastWriter  string   // the name of the command that wrote its highest step
	ends        []int    // the steps at which its commands have succeeded

	isPruned    bool // pruning has deleted some of its checkpoints
	isResumed   bool // a command has named it by its store
	isAnonymous bool // only 0.8 has trained it, which does not record where a run began
	isMixed     bool // its labels have changed on the way, so no undisturbed run compares with it
	mayLackBest bool // a part of it did not keep the best checkpoint, or could not read it
}

// highest returns the highest step of a run, or 0 if the run is nil or has no checkpoint.
func (r *run) highest() (step int) {
	if r == nil {
		return 0
	}
	for _, c := range r.checkpoints {
		step = max(step, stepOf(c))
	}
	return step
}

func (r *run) isComplete() bool { return slices.Contains(r.checkpoints, r.completion) }

// mayHaveOtherSource reports whether the run began with another state than its source has now.
// Version 0.8 did not record the source of a fork.
func (r *run) mayHaveOtherSource(now Inputs) bool {
	return now.Source != r.inputs.Source || r.first.Release == Release08 && r.first.Start == Fork
}

// isOutdated reports whether the run is complete, and its recorded source has another state now.
func (r *run) isOutdated(now Inputs) bool {
	isRecorded := r.first.Release != Release08 || r.first.Start != Fork
	return r.isComplete() && isRecorded && now.Source != 0 && now.Source != r.inputs.Source
}

// startVersion returns the version of the source that is part of the run's job, or 0.
func (r *run) startVersion() int {
	if r.first.Start != StartFrom {
		return 0
	}
	return r.inputs.Source
}

// name is a directory, or a key that the cluster knows.
type name struct {
	command Command // the last one
	runs    []*run  // that it has trained, the latest last
	final   string  // that its last command has reported
}

// promise is a checkpoint that must stay.
type promise struct {
	checkpoint string
	run        *run
	name       string
}

type model struct {
	world    World
	kind     Kind
	inputs   Inputs         // without the source
	sources  map[string]int // their versions; negative: deleted
	names    map[string]*name
	runs     []*run // in the order in which they began
	promises []promise
	outputs  map[string]*run // by Outcome.Output, of the commands of the code under test
	trained  []*run          // the run of each command
	stored   []string        // the checkpoints in the store, in the order in which they appeared
	// A command has been stopped, perhaps while it was about to replace the output.
	hasStopped bool
	// A command has trained while it could not read a checkpoint.
	hasArchived bool
	nights      nights
}

// listRuns returns the runs that have a checkpoint, the latest first.
func (m *model) listRuns() (runs []*run) {
	for _, r := range slices.Backward(m.runs) {
		if len(r.checkpoints) > 0 {
			runs = append(runs, r)
		}
	}
	return runs
}

// findRun returns the latest run that has a checkpoint and matches, or nil.
func (m *model) findRun(matches func(*run) bool) *run {
	for _, r := range m.listRuns() {
		if matches(r) {
			return r
		}
	}
	return nil
}

// findHighest returns the latest of the runs with the highest step, or nil.
func (m *model) findHighest() (highest *run) {
	for _, r := range m.listRuns() {
		if r.highest() > highest.highest() {
			highest = r
		}
	}
	return highest
}

// expectation says where a command must start.
type expectation struct {
	run        *run // nil: a new one
	fromOrigin bool // it trains the first steps of run again
	isExplicit bool // the user has named the run, whose earlier results may then go
	isRefused  bool
}

// expect applies the manual's table to a command.
func (m *model) expect(c Command, now Inputs) expectation {
	if m.findRun(func(r *run) bool { return r.first.Longer != c.Longer }) != nil {
		return expectation{isRefused: true}
	}
	e := m.expectRun(c, now)
	if now.Source == 0 && c.Source != "" && (e.run == nil || e.fromOrigin) {
		e.isRefused = true
	}
	// --start-from is part of the job, and a directory has one job.
	if n := m.names[c.Name]; n != nil {
		next := cmp.Or(e.run, &run{first: c, inputs: now})
		e.isRefused = e.isRefused || next.startVersion() != n.runs[len(n.runs)-1].startVersion()
	}
	return e
}

func (m *model) expectRun(c Command, now Inputs) expectation {
	if c.FromScratch {
		return expectation{}
	}
	resume := func(r *run) expectation {
		return expectation{run: r, isExplicit: true, isRefused: r.isPast(c) || r.inputs.Examples != now.Examples}
	}
	givenUp := 0 // the directory has given up the runs that it found in the store
	if n := m.names[c.Name]; n != nil {
		own := n.runs[len(n.runs)-1]
		if len(own.checkpoints) > 0 {
			e := resume(own)
			e.isRefused = e.isRefused || own.isOutdated(now)
			return e
		}
		givenUp = own.after
	}
	if c.Start == OwnStore {
		highest := m.findHighest()
		if highest == nil {
			return expectation{}
		}
		return resume(m.findRun(func(r *run) bool { return r == highest || r.isComplete() }))
	}

	hasOrigin := func(r *run) bool {
		return r.after >= givenUp && r.first.Start == c.Start && r.first.Source == c.Source && (!r.isAnonymous || c.Start == StartFrom)
	}
	// A job with --start-from first tries the source with which its run began.
	ofKey := m.findRun(func(r *run) bool { return hasOrigin(r) && r.isOfKey(c.Name) })
	if r := cmp.Or(ofKey, m.findRun(hasOrigin)); r != nil {
		if e := m.expectAmong(hasOrigin, c, now, r.inputs.Source); e.run != nil && !e.fromOrigin {
			return e
		}
	}
	return m.expectAmong(hasOrigin, c, now, now.Source)
}

func (r *run) isOfKey(name string) bool { return IsKey(name) && r.lastWriter == name }

// isPast reports whether a run has gone beyond the step at which a command stops.
func (r *run) isPast(c Command) bool { return c.StopAt > 0 && r.highest() > c.StopAt }

// expectAmong chooses among the runs from a command's origin. start is the version of the source
// that --start-from puts into its job.
func (m *model) expectAmong(hasOrigin func(*run) bool, c Command, now Inputs, start int) expectation {
	isSameJob := func(r *run) bool {
		return hasOrigin(r) && r.inputs.Examples == now.Examples && (c.Start != StartFrom || r.inputs.Source == start)
	}
	hasEnded := func(r *run) bool { return r.isComplete() || m.hasEndedAt(r, c.lastStep()) }
	isStale := func(r *run) bool {
		if r.isOfKey(c.Name) {
			return hasOrigin(r) && r.isOutdated(now)
		}
		return hasOrigin(r) && hasEnded(r) && now.Source != 0 && r.mayHaveOtherSource(now)
	}
	ofKey := m.findRun(func(r *run) bool { return isSameJob(r) && r.isOfKey(c.Name) })
	r := cmp.Or(ofKey, m.findRun(func(r *run) bool { return isSameJob(r) || isStale(r) }))
	switch {
	case r == nil, isStale(r):
		return expectation{}
	case m.kind != BuiltIn && hasEnded(r) && (r != ofKey || r.isPast(c)):
		return expectation{}
	case r.isPast(c) && r.mayHaveOtherSource(now):
		return expectation{}
	case r != ofKey && m.isSuperseded(r) && c.canComplete(now):
		return expectation{}
	}
	return expectation{run: r, fromOrigin: r.isPast(c)}
}

// isSuperseded reports whether a run that began after r has completed.
func (m *model) isSuperseded(r *run) bool {
	return slices.ContainsFunc(m.runs[slices.Index(m.runs, r)+1:], (*run).isComplete)
}

// canComplete reports whether a command could train a new run from its origin to its end.
func (c Command) canComplete(now Inputs) bool {
	return c.StopAt == 0 && (c.Source == "" || now.Source != 0)
}

func (c Command) lastStep() int {
	if c.Longer {
		return cmp.Or(c.StopAt, MoreSteps)
	}
	return cmp.Or(c.StopAt, Steps)
}

// hasEndedAt reports whether a command has succeeded at a step, which is the run's highest.
func (m *model) hasEndedAt(r *run, step int) bool {
	return r.highest() == step && slices.Contains(r.ends, step)
}

// beginRun returns the run that a command begins.
func (m *model) beginRun(c Command, now Inputs) *run {
	if c.Start == OwnStore {
		c.Start = Plain
	}
	r := &run{first: c, inputs: now, isAnonymous: c.Release == Release08}
	for _, earlier := range m.runs {
		if len(earlier.written) > 0 {
			r.after++
		}
	}
	m.runs = append(m.runs, r)
	return r
}
