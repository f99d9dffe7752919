package runmodel

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// The verbs of a store that a nightly job reuses. They follow all other actions of a sequence. The
// model no longer predicts where a command starts, and checks only what must stay.
const (
	GoodNight     Verb = "train a new run"
	FailedNight   Verb = "train a new run, whose required evaluation fails"
	ResumeNight   Verb = "resume the store"
	KeepJob       Verb = "keep the last job"
	KeepRun       Verb = "keep the last run in its store"
	UndoKeeping   Verb = "stop keeping the run that was kept first"
	DamageNight   Verb = "damage the last model"
	DamageMarks   Verb = "damage the marks"
	BackUp        Verb = "back the cluster up"
	RestoreBackup Verb = "restore the backup"
	PruneNights   Verb = "prune the nights, and keep one run"
	LinkNight     Verb = "make a link to the last model"
	CopyStore     Verb = "move the store to a copy that has new times and no links"
	DeleteJobs    Verb = "delete all jobs"
)

var nightVerbs = []Verb{
	GoodNight, GoodNight, GoodNight, FailedNight, FailedNight, ResumeNight, KeepJob, KeepRun, UndoKeeping,
	DamageNight, DamageMarks, BackUp, RestoreBackup, PruneNights, PruneNights, PruneNights,
	GoodNight, ResumeNight, ResumeNight, LinkNight, CopyStore, CopyStore, DeleteJobs, DeleteJobs,
}

// NightWorld is a World that also carries out the verbs of nights.
type NightWorld interface {
	World
	// Keep keeps the job with a key, or else the run of a checkpoint. undo ends that.
	Keep(name string) (undo func())
	BackUp()
	// Restore takes the cluster back to the last backup, or to a time before its first job.
	Restore()
	// Link adds a symbolic link to a checkpoint.
	Link(checkpoint string)
	// Copy moves the store to a copy whose files have other times, and which has no links.
	Copy()
	// DeleteJobs deletes all jobs of the cluster with their files, and returns their keys.
	DeleteJobs() []string
}

// DrawNights returns the sequence of a seed for a NightWorld.
func DrawNights(seed uint64) Sequence {
	r := rand.New(rand.NewPCG(seed, 2))
	s := Draw(seed)
	s.Actions = s.Actions[:r.IntN(3)]
	for i := range 6 + r.IntN(12) {
		c := Command{Name: fmt.Sprint(choose(r, "key", "key", "dir"), "-night-", i), KeepBest: r.IntN(2), StopAt: choose(r, 0, 0, 0, 0, Steps-Period)}
		s.Actions = append(s.Actions, Action{choose(r, nightVerbs...), c})
	}
	s.Finale = ""
	return s
}

// nights is what a user knows about them.
type nights struct {
	count     int
	lastJob   string   // its key, while the cluster knows it
	last      Result   // of the last job that has trained
	succeeded []string // the final checkpoints of completed runs whose jobs have succeeded
	latest    string   // the one of them that is known to be the latest intact one, or empty
	damaged   []string
	kept      []keeping
	linked    []string
	local     map[string]Result // by directory: what it stood for when its command ended
}

type keeping struct {
	name   string
	result Result
	undo   func()
}

func (m *model) applyNight(a Action) *Violation {
	w, n := m.world.(NightWorld), &m.nights
	intact := n.listIntact(w)
	var v *Violation
	switch a.Verb {
	case GoodNight, FailedNight, ResumeNight:
		v = n.train(w, a)
	case KeepJob:
		n.keep(w, n.lastJob)
	case KeepRun:
		n.keep(w, n.last.Final)
	case UndoKeeping:
		if len(n.kept) > 0 {
			n.kept[0].undo()
			if !IsKey(n.kept[0].name) {
				n.linked = nil // the run's mark may have stood for a link too
			}
			n.kept = n.kept[1:]
		}
	case DamageNight:
		if n.last.Final != "" {
			w.Damage(n.last.Final, weightsFile)
			n.damaged = append(n.damaged, n.last.Final)
		}
		return nil
	case DamageMarks:
		w.Damage("marks", "")
	case BackUp:
		w.BackUp()
	case RestoreBackup:
		w.Restore()
		n.lastJob = ""
	case PruneNights:
		v = n.prune(w)
	case LinkNight:
		n.linkLast(w)
	case CopyStore:
		v = n.copyStore(w)
	case DeleteJobs:
		v, intact = n.deleteJobs(w), nil // the jobs' own models may go
	}
	if v != nil {
		return v
	}
	return n.checkSurvivors(w, intact)
}

func (n *nights) train(w NightWorld, a Action) *Violation {
	c := a.Command
	c.FromScratch = true
	c.FailsEvaluation = a.Verb == FailedNight
	if a.Verb == ResumeNight {
		c = Command{Name: c.Name, KeepBest: c.KeepBest, Start: OwnStore}
	}
	n.count++
	hasSucceeded := len(n.listIntact(w)) > 0 && len(n.damaged) == 0
	before := w.Resolve(StoreName).Final
	got := w.Train(c, Inputs{Labels: 1 + n.count}, Denial{})
	if len(got.Written) == 0 {
		return nil // the store may be another job's
	}
	n.lastJob = ""
	n.last = w.Resolve(c.Name)
	if IsKey(c.Name) {
		n.lastJob = c.Name
	} else {
		n.local[c.Name] = n.last
	}
	if got.Final != "" && stepOf(got.Final) != c.StopAt {
		n.succeeded = append(n.succeeded, got.Final)
		n.latest = got.Final
	}
	if a.Verb == ResumeNight {
		n.latest = "" // its run may be an earlier one
	}
	if after := w.Resolve(StoreName).Final; c.FailsEvaluation && hasSucceeded && after != before {
		return violate(NameMeansOneRun, "a failed job displaces one that has succeeded: the store stands for %s instead of %s", after, before)
	}
	return nil
}

func (n *nights) keep(w NightWorld, name string) {
	isKept := slices.ContainsFunc(n.kept, func(k keeping) bool { return !IsKey(name) && !IsKey(k.name) || k.name == name })
	if name == "" || isKept || !slices.Contains(w.ListStored(), n.last.Final) {
		return
	}
	result := n.last
	if !slices.Contains(w.ListStored(), result.Best) {
		result.Best = ""
	}
	n.kept = append(n.kept, keeping{name, result, w.Keep(name)})
}

// listIntact returns the stored models that have succeeded, and are not damaged.
func (n *nights) listIntact(w World) []string {
	return slices.DeleteFunc(w.ListStored(), func(c string) bool {
		return !slices.Contains(n.succeeded, c) || slices.Contains(n.damaged, c)
	})
}

// checkSurvivors expects that an action has deleted neither a kept model, nor the last intact one
// that has succeeded. before are the intact ones before the action.
func (n *nights) checkSurvivors(w World, before []string) *Violation {
	stored := w.ListStored()
	for _, k := range n.kept {
		for _, c := range []string{k.result.Final, k.result.Best} {
			if c != "" && !slices.Contains(stored, c) {
				return violate(ResultStays, "a kept model is deleted: %s of %s", c, k.name)
			}
		}
	}
	lacksLatest := slices.Contains(before, n.latest) && !slices.Contains(stored, n.latest)
	if lacksLatest || len(before) > 0 && len(n.listIntact(w)) == 0 {
		return violate(ResultStays, "the last intact model that has succeeded is deleted: the store had %v", before)
	}
	return nil
}
