package runmodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The rules, numbered as in the manual.
const (
	ResultStays = iota + 1
	NameMeansOneRun
	RepeatContinues
	SuccessIsCurrent
	DigestIsUndisturbed
)

// Violation is a broken rule.
type Violation struct {
	Rule int
	Text string // the kind of fault, a colon, and the details
}

func (v *Violation) String() string { return fmt.Sprintf("rule %d is broken: %s", v.Rule, v.Text) }

func violate(rule int, format string, args ...any) *Violation {
	return &Violation{rule, fmt.Sprintf(format, args...)}
}

// Check carries out a sequence in a new world. It returns the first violation, or nil.
func Check(w World, s Sequence) *Violation {
	m := &model{world: w, kind: s.Kind, names: map[string]*name{}, outputs: map[string]*run{}, sources: map[string]int{"a": 1, "b": 3}}
	m.nights.local = map[string]Result{}
	for _, a := range s.Actions {
		if v := m.apply(a); v != nil {
			return v
		}
	}
	if s.Finale == "" { // it has ended with nights
		return nil
	}
	if v := m.checkNames(m.listNames()...); v != nil {
		return v
	}
	return m.checkFinale(s.Finale)
}

func (m *model) apply(a Action) *Violation {
	if slices.Contains(nightVerbs, a.Verb) {
		return m.applyNight(a)
	}
	switch a.Verb {
	case ChangeExamples:
		m.inputs.Examples = 1 - m.inputs.Examples
	case ChangeLabels:
		m.inputs.Labels = 1 - m.inputs.Labels
	case ReplaceSource: // by the other one of the versions 1 and 2
		m.sources[a.Source] = 3 - max(m.sources[a.Source], -m.sources[a.Source])
	case DeleteSource:
		m.sources[a.Source] = min(m.sources[a.Source], -m.sources[a.Source])
	case LoseCluster:
		m.loseCluster()
	case KeepOneRun:
		return m.prune(1)
	case KeepTwoRuns:
		return m.prune(2)
	case Remove:
		if m.names[a.Name] != nil {
			m.world.Remove(a.Name)
			delete(m.names, a.Name)
			return m.checkDeletions(nil)
		}
	default:
		return m.train(a)
	}
	return nil
}

func (m *model) loseCluster() {
	m.world.LoseCluster()
	maps.DeleteFunc(m.names, func(name string, _ *name) bool { return IsKey(name) })
}

// completeCommand returns the command of an action as it is carried out, and its inputs.
func (m *model) completeCommand(c Command) (Command, Inputs) {
	if n := m.names[c.Name]; n != nil && IsKey(c.Name) {
		c = n.command
	} else if n != nil {
		c.Start = n.command.Start
		c.Source = n.command.Source
		c.Longer = n.command.Longer
	}
	if c.Start != Fork && c.Start != StartFrom {
		c.Source = ""
	}
	c.FromScratch = c.FromScratch && c.Start != OwnStore
	now := m.inputs
	if m.kind == BuiltIn { // other data would make it another job
		now = Inputs{}
	}
	now.Source = max(0, m.sources[c.Source])
	return c, now
}

// chooseDenial returns what the store denies for a verb, and whether the command must then wait.
func (m *model) chooseDenial(verb Verb, c Command) (_ Denial, mustWait bool) {
	if len(m.stored) == 0 || !m.world.CanDeny(c) {
		return Denial{}, false
	}
	oldest := m.stored[0]
	newest := m.stored[len(m.stored)-1]
	isNeeded := m.findRun(func(r *run) bool { return r.highest() == stepOf(oldest) }) != nil
	if n := m.names[c.Name]; n != nil && len(n.runs[len(n.runs)-1].checkpoints) == 0 {
		isNeeded = true // it could be all that the directory's run has
	}
	switch {
	case verb == DenyOnce:
		return Denial{Once: newest}, false
	case verb == ArchiveNewest && !c.FromScratch:
		return Denial{Archived: newest}, true
	case verb == ArchiveOld && !isNeeded:
		return Denial{Archived: oldest}, false
	}
	return Denial{}, false
}

func (m *model) train(a Action) *Violation {
	c, now := m.completeCommand(a.Command)
	if n := m.names[c.Name]; n != nil && IsKey(c.Name) {
		return m.repeatKey(n, now)
	}
	startsFromOther := func(r *run) bool { return r.first.Start == StartFrom && r.first.Source != c.Source }
	if c.Start == StartFrom && now.Source == 0 && m.findRun(startsFromOther) != nil {
		return nil // no one can tell whether the two names stood for one source
	}
	e := m.expect(c, now)
	denial, mustWait := m.chooseDenial(a.Verb, c)
	e.isRefused = e.isRefused || mustWait
	got := m.world.Train(c, now, denial)
	if c.Release != "" { // it follows the rules of its time
		e = expectation{isRefused: got.Refusal != ""}
		if got.FirstStep > c.originStep() {
			e.run = m.findHighest()
		}
	}
	if v := checkStart(c, now, e, got); v != nil || e.isRefused {
		return cmp.Or(v, m.checkDeletions(nil))
	}
	isNewName := !e.isExplicit && (e.run == nil || !e.run.isOfKey(c.Name))
	r := m.remember(c, now, e, got)
	if denial.Archived != "" {
		r.mayLackBest = true
		m.hasArchived = true
		if !slices.Contains(m.world.ListStored(), denial.Archived) {
			return violate(ResultStays, "an archived checkpoint is deleted: %s", denial.Archived)
		}
		if slices.Contains(got.Written, denial.Archived) {
			m.rewriteArchived(denial.Archived, r)
		}
	}
	if v := m.checkDeletions(r); v != nil {
		return v
	}
	if c.Ending == Kill && IsKey(c.Name) && got.Final == "" {
		m.loseCluster()
	}
	if got.Final == "" {
		return nil
	}
	if isNewName && c.canComplete(now) && c.Release == "" {
		if v := m.checkStoreMeans(got.Final); v != nil {
			return v
		}
	}
	return m.checkSuccess(c, r, got.Final)
}

// rewriteArchived notes that a command has replaced a checkpoint which it could not read, and with
// it the record of the earlier writers.
func (m *model) rewriteArchived(checkpoint string, writer *run) {
	m.stored = append(m.stored[1:], checkpoint)
	for _, r := range m.runs {
		r.mayLackBest = r.mayLackBest || slices.Contains(r.checkpoints, checkpoint)
		if r != writer && slices.Contains(r.checkpoints, checkpoint) {
			r.disowned = append(r.disowned, checkpoint)
		}
	}
}

// repeatKey submits a job again. If it has succeeded, and its examples are the same, the key must
// return its result whatever has become of its source and its store.
func (m *model) repeatKey(n *name, now Inputs) *Violation {
	c := n.command
	if n.final == "" || n.runs[0].inputs.Examples != now.Examples || c.Start == OwnStore || c.FromScratch || c.StopAt > 0 {
		return nil
	}
	if n.runs[len(n.runs)-1].isOutdated(now) {
		return nil // the submitter refuses it, and not every world has one
	}
	if got := m.world.Train(c, now, Denial{}); got.Final != n.final {
		return violate(SuccessIsCurrent, "a repeated key has lost its result: it returns %q in place of %s. %s", got.Final, n.final, got.Refusal)
	}
	return m.checkDeletions(nil)
}

func (c Command) originStep() int {
	if c.Start == Fork {
		return SourceSteps
	}
	return 0
}

func checkStart(c Command, now Inputs, e expectation, got Outcome) *Violation {
	continues := e.run != nil && !e.fromOrigin
	switch {
	case e.isRefused && got.Refusal == "":
		return violate(RepeatContinues, "the command is not refused: it starts at step %d. %s", got.FirstStep, got.Notes)
	case e.isRefused:
	case got.Refusal != "":
		return violate(RepeatContinues, "the command is refused: %s", got.Refusal)
	case continues && got.FirstStep != e.run.highest():
		return violate(RepeatContinues, "the command does not continue its run: that is at step %d, and it starts at %d. %s", e.run.highest(), got.FirstStep, got.Notes)
	case !continues && got.FirstStep != c.originStep():
		return violate(SuccessIsCurrent, "the command takes an earlier run: it starts at step %d. %s", got.FirstStep, got.Notes)
	case continues && c.Source != "" && now.Source != e.run.inputs.Source && !strings.Contains(got.Notes, "began with"):
		return violate(SuccessIsCurrent, "the source has changed, and no warning says so: %s", got.Notes)
	}
	return nil
}

// remember records what a command has done, and returns its run.
func (m *model) remember(c Command, now Inputs, e expectation, got Outcome) *run {
	r := e.run
	if r == nil {
		r = m.beginRun(c, now)
	}
	if e.isExplicit {
		m.promises = slices.DeleteFunc(m.promises, func(p promise) bool { return p.run == r })
	}
	if c.Release == "" && got.Final != "" && got.Output != "" {
		m.outputs[got.Output] = r
	}
	m.hasStopped = m.hasStopped || got.Final == ""
	m.trained = append(m.trained, r)
	r.written = append(r.written, got.Written...)
	for _, checkpoint := range got.Written {
		if stepOf(checkpoint) > r.highest() {
			r.lastWriter = c.Name
		}
		if stepOf(checkpoint) > got.FirstStep {
			r.isMixed = r.isMixed || now.Labels != r.inputs.Labels
		}
		if !slices.Contains(r.checkpoints, checkpoint) {
			r.checkpoints = append(r.checkpoints, checkpoint)
		}
		r.isResumed = r.isResumed || c.Start == OwnStore
		r.isAnonymous = r.isAnonymous && (c.Release == Release08 || r.isResumed)
	}
	r.mayLackBest = r.mayLackBest || c.KeepBest == 0 && m.kind != Stopping || c.Release != ""
	n := cmp.Or(m.names[c.Name], &name{})
	m.names[c.Name] = &name{command: c, runs: append(n.runs, r), final: got.Final}
	return r
}

// checkDeletions looks at what has left the store. Only a run that has just trained may have
// deleted anything; trained is that run, or nil.
func (m *model) checkDeletions(trained *run) *Violation {
	present := m.world.ListStored()
	isGone := func(checkpoint string) bool { return !slices.Contains(present, checkpoint) }
	for _, p := range m.promises {
		if isGone(p.checkpoint) {
			return violate(ResultStays, "a result is deleted: %s of %s", p.checkpoint, p.name)
		}
	}
	for _, r := range m.runs {
		if i := slices.IndexFunc(r.checkpoints, isGone); i >= 0 && r != trained {
			return violate(ResultStays, "another run's checkpoint is deleted: %s of %s", r.checkpoints[i], r.first.Name)
		}
		r.checkpoints = slices.DeleteFunc(r.checkpoints, isGone)
	}
	m.stored = slices.DeleteFunc(m.stored, isGone)
	for _, checkpoint := range slices.Sorted(slices.Values(present)) {
		if !slices.Contains(m.stored, checkpoint) {
			m.stored = append(m.stored, checkpoint)
		}
	}
	return nil
}

// checkSuccess compares the result of a command with an undisturbed run, and records it.
func (m *model) checkSuccess(c Command, r *run, final string) *Violation {
	step := stepOf(final)
	if !slices.Contains(r.ends, step) && step == r.highest() {
		r.lastWriter = c.Name
	}
	r.ends = append(r.ends, step)
	if step != c.StopAt && c.Release != Release08 {
		if r.completion == "" {
			r.completedBy = len(m.trained)
			r.lastWriter = c.Name
		}
		r.completion = final
	}
	want := m.trainUndisturbed(r, c.StopAt)
	if final != want.Final && !r.isMixed {
		return violate(DigestIsUndisturbed, "the result differs: it is %s, and an undisturbed run has %s", final, want.Final)
	}
	m.promises = append(m.promises, promise{final, r, c.Name})
	if !r.isMixed && !r.mayLackBest && step == r.highest() {
		m.promises = append(m.promises, promise{want.Best, r, c.Name})
	}
	return m.checkNames(c.Name)
}

func (m *model) trainUndisturbed(r *run, stopAt int) Result {
	c := Command{Name: "undisturbed", Start: r.first.Start, Source: r.first.Source, Longer: r.first.Longer, StopAt: stopAt, KeepBest: 1}
	return m.world.TrainUndisturbed(c, r.inputs)
}
