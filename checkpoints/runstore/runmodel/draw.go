package runmodel

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
)

// Verb says what an Action does.
type Verb string

// The verbs. The first four carry out the action's command.
const (
	Train          Verb = "train"
	DenyOnce       Verb = "train, with one denied read"
	ArchiveOld     Verb = "train, with an old checkpoint archived"
	ArchiveNewest  Verb = "train, with the newest checkpoint archived"
	ChangeExamples Verb = "change the examples"
	ChangeLabels   Verb = "change a few labels"
	ReplaceSource  Verb = "replace the source"
	DeleteSource   Verb = "delete the source"
	Remove         Verb = "lose the directory, or delete the job"
	LoseCluster    Verb = "lose the cluster"
	KeepOneRun     Verb = "prune, and keep one run"
	KeepTwoRuns    Verb = "prune, and keep two runs"
)

// Action is one thing that a user does, or that happens to them. A command whose name is in use
// repeats the job and the sources of that name, so any part of a sequence is a valid sequence.
type Action struct {
	Verb Verb
	Command
}

// Sequence is a test case.
type Sequence struct {
	Kind    Kind
	Actions []Action
	Finale  Finale
}

func (s Sequence) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "with a job of the kind %q:", s.Kind)
	for _, a := range s.Actions {
		fmt.Fprintf(&b, "\n  %s: %v", a.Verb, a.Command)
	}
	fmt.Fprintf(&b, "\n  %s", s.Finale)
	return b.String()
}

// String lists the fields that are set.
func (c Command) String() string {
	var words []string
	for field, value := range reflect.ValueOf(c).Fields() {
		if !value.IsZero() {
			words = append(words, fmt.Sprintf("%s=%v", field.Name, value))
		}
	}
	return strings.Join(words, " ")
}

func choose[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// Draw returns the sequence of a seed. Some sequences begin with commands of earlier releases,
// which are listed from the oldest.
func Draw(seed uint64, releases ...string) Sequence {
	r := rand.New(rand.NewPCG(seed, 0))
	s := Sequence{Kind: choose(r, BuiltIn, Program, Stopping)}
	// Faults need commands that are nearly the same, so each sequence has a usual one.
	usual := Command{Start: choose(r, Plain, Plain, Fork, Fork, StartFrom), KeepBest: choose(r, 0, 1, 1, 2)}
	for i, release := range releases {
		if r.IntN(4) > 0 {
			continue
		}
		c := usual
		c.Name = fmt.Sprint("dir", i+1)
		c.Source = "a"
		c.StopAt = choose(r, 0, Steps-Period)
		c.Release = release
		s.Actions = append(s.Actions, Action{Train, c})
	}
	names := choose(r, []string{"dir1", "dir2", "dir3"}, []string{"key1", "key2", "key3"}, []string{"dir1", "dir2", "key1", "key2"})
	for range 3 + r.IntN(3) {
		verb := Train
		if r.IntN(5) == 0 {
			verb = choose(r, DenyOnce, ArchiveOld, ArchiveNewest)
		}
		s.Actions = append(s.Actions, Action{verb, drawCommand(r, usual, names)})
		if r.IntN(3) > 0 {
			verb = choose(r, ChangeExamples, ChangeLabels, ChangeLabels, ReplaceSource, ReplaceSource, DeleteSource, Remove, LoseCluster)
			s.Actions = append(s.Actions, Action{verb, Command{Name: choose(r, names...), Source: "a"}})
		}
	}
	if usual.Start != Plain && r.IntN(4) == 0 { // the user tries a second source, and returns
		for i, source := range []string{"a", "b", "a"} {
			c := usual
			c.Name = fmt.Sprint(names[0], "-", i)
			c.Source = source
			s.Actions = append(s.Actions, Action{Train, c})
		}
	}
	s.Actions = addPrunings(seed, s.Actions)
	s.Finale = choose(r, DamageResult, DamageRun, DamageRun, DamageOrigin, DamageOrigin, TuneTwice, SubmitTwice)
	return s
}

func drawCommand(r *rand.Rand, usual Command, names []string) Command {
	c := usual
	c.Name = choose(r, names...)
	c.Source = choose(r, "a", "a", "a", "b")
	if r.IntN(5) == 0 {
		c.Start = choose(r, Plain, Fork, StartFrom, OwnStore, OwnStore)
	}
	if r.IntN(8) == 0 {
		c.KeepBest = r.IntN(3)
	}
	c.Longer = r.IntN(30) == 0
	c.StopAt = choose(r, 0, 0, 0, 0, Steps-2*Period, Steps-Period)
	c.FromScratch = r.IntN(4) == 0
	c.Ending = choose(r, Finish, Finish, Finish, Finish, Interrupt, Kill)
	if c.Ending != Finish {
		c.After = r.IntN(3)
	}
	return c
}

// Shrink removes actions and flags from a sequence for as long as it still fails.
func Shrink(s Sequence, fails func(Sequence) bool) Sequence {
	for {
		simpler := listSimpler(s)
		i := slices.IndexFunc(simpler, fails)
		if i < 0 {
			return s
		}
		s = simpler[i]
	}
}

// listSimpler returns the sequences that lack one action or one flag.
func listSimpler(s Sequence) (simpler []Sequence) {
	for i := range s.Actions {
		simpler = append(simpler, Sequence{s.Kind, slices.Delete(slices.Clone(s.Actions), i, i+1), s.Finale})
	}
	for i := range s.Actions {
		for _, simplify := range []func(*Action){
			func(a *Action) { a.Start = Plain },
			func(a *Action) { a.StopAt = 0 },
			func(a *Action) { a.FromScratch = false },
			func(a *Action) { a.Ending = Finish },
		} {
			actions := slices.Clone(s.Actions)
			simplify(&actions[i])
			if actions[i] != s.Actions[i] {
				simpler = append(simpler, Sequence{s.Kind, actions, s.Finale})
			}
		}
	}
	return simpler
}
