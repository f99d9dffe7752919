package runmodel

import (
	"slices"
	"strings"
)

// Finale is what happens to the store after the actions of a sequence. The model does not predict
// further commands on such a store.
type Finale string

// The finales.
const (
	DamageResult Finale = "damage the weights that the store stands for"
	DamageRun    Finale = "damage all weights of the run that the store stands for"
	DamageOrigin Finale = "damage the origin of the checkpoint that the store stands for"
	TuneTwice    Finale = "start from the job's own store in two new directories"
	SubmitTwice  Finale = "start from the job's own store under two new keys"
)

// The files of a checkpoint that World.Damage takes, by the beginning of their names.
const (
	weightsFile = "model-"
	originFile  = "origin.json"
)

func (m *model) checkFinale(finale Finale) *Violation {
	r := m.findNamed(StoreName)
	if r == nil {
		return nil
	}
	switch finale {
	case DamageResult:
		return m.checkDamagedWeights(slices.Max(r.checkpoints))
	case DamageRun:
		return m.checkDamagedWeights(r.checkpoints...)
	case DamageOrigin:
		return m.checkDamagedOrigin(r)
	case TuneTwice:
		return m.checkOwnSource("dir", r)
	case SubmitTwice:
		return m.checkOwnSource("key", r)
	}
	return nil
}

// checkDamagedWeights expects each name to stand for the newest intact checkpoint of its own run,
// and to fail if that run has no intact checkpoint.
func (m *model) checkDamagedWeights(damaged ...string) *Violation {
	for _, checkpoint := range damaged {
		m.world.Damage(checkpoint, weightsFile)
	}
	for _, name := range m.listNames() {
		r := m.findNamed(name)
		if r == nil || IsKey(name) {
			continue // a job's record names its checkpoint without looking at the store
		}
		intact := run{checkpoints: slices.Clone(r.checkpoints)}
		intact.checkpoints = slices.DeleteFunc(intact.checkpoints, func(c string) bool { return slices.Contains(damaged, c) })
		got := m.world.Resolve(name).Final
		if got != "" && !slices.Contains(intact.checkpoints, got) {
			return violate(NameMeansOneRun, "damaged weights lead to a different run: %s exports %s, and its run has %v", name, got, r.checkpoints)
		}
		// A command that could not read a shared checkpoint has erased the list of its writers.
		if stepOf(got) != intact.highest() && !r.mayLackBest {
			return violate(NameMeansOneRun, "an intact checkpoint is passed over: %s exports %q of %v", name, got, intact.checkpoints)
		}
	}
	return nil
}

// checkDamagedOrigin expects the store to export its result or to fail, if nothing but the damaged
// file says that r has completed.
func (m *model) checkDamagedOrigin(r *run) *Violation {
	isShared := m.findRun(func(other *run) bool { return other != r && slices.Contains(other.checkpoints, r.completion) }) != nil
	isEarlier := func(other *run) bool { return slices.Index(m.runs, other) < slices.Index(m.runs, r) }
	sinceCompletion := m.trained[r.completedBy:]
	if isShared || slices.ContainsFunc(sinceCompletion, isEarlier) || m.stored[len(m.stored)-1] != r.completion {
		return nil // the times of the files do not show that it is the newest
	}
	if m.findRun(func(other *run) bool { return other.after > r.after && other.highest() >= r.highest() }) != nil {
		return nil // nor do the steps, if r has stopped early
	}
	m.world.Damage(r.completion, originFile)
	if got := m.world.Resolve(StoreName).Final; got != "" && got != r.completion {
		return violate(NameMeansOneRun, "a damaged origin leads to a different model: the store exports %s instead of %s", got, r.completion)
	}
	return nil
}

// checkOwnSource fine-tunes the store's model into the same store, and repeats that command under a
// new name, as a scheduler does. r is the run that the store stands for.
func (m *model) checkOwnSource(prefix string, r *run) *Violation {
	c, now := m.completeCommand(Command{Name: prefix + "-tuned", Start: OwnSource, Longer: r.first.Longer})
	first := m.world.Train(c, now, Denial{})
	if !r.isComplete() && strings.Contains(first.Refusal, "has not succeeded") {
		return nil
	}
	c.Name = prefix + "-repeated"
	second := m.world.Train(c, now, Denial{})
	switch {
	case first.Final == "" || second.Final == "":
		return violate(RepeatContinues, "a start from the own store fails: %s %s", first.Refusal, second.Refusal)
	case m.kind == BuiltIn && second.Final != first.Final:
		return violate(RepeatContinues, "a repeat trains on top of its own result: it gives %s, and then %s", first.Final, second.Final)
	case !strings.Contains(second.Notes, "own result"):
		return violate(SuccessIsCurrent, "nothing says that the source is the job's own result: %s", second.Notes)
	}
	return m.checkStoreMeans(second.Final)
}
