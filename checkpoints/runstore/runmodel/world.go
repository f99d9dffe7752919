// Package runmodel tests the five rules of docs/reference/runs.md on random sequences of
// commands that share one store.
//
// The model never reads an origin or a run's number. It remembers what each command was given and
// what it reported, predicts from that where the next command must start, and checks what each name
// stands for. A World carries out the commands, in memory or with real processes.
package runmodel

import (
	"strconv"
	"strings"
)

// The jobs of a World. They store and evaluate every Period steps, and keep one recent checkpoint.
const (
	Period      = 2
	SourceSteps = 2 // of the runs that other runs fork or start from
	Steps       = 8
	MoreSteps   = 10
)

// Kind is the kind of all jobs in a sequence.
type Kind string

// The kinds of jobs.
const (
	BuiltIn  Kind = "built-in"
	Program  Kind = "program"
	Stopping Kind = "program that stops early"
)

// Start is the flag that names the first state of a run.
type Start string

// The ways to start.
const (
	Plain     Start = ""
	Fork      Start = "--fork"
	StartFrom Start = "--start-from"
	OwnStore  Start = "--resume STORE"
	OwnSource Start = "--start-from STORE"
)

// Ending is how a command ends.
type Ending string

// The endings. Killing a submitted job loses its cluster.
const (
	Finish    Ending = ""
	Interrupt Ending = "interrupt"
	Kill      Ending = "kill"
)

// Release08 stands for the stores of version 0.8, whose checkpoints have no origin. A World
// imitates the commands that wrote them.
const Release08 = "0.8"

// Command is a call of `local`, or of `job submit`.
type Command struct {
	Name        string // a directory or a key; see IsKey
	Start       Start
	Source      string // the name of the source, for Fork and StartFrom
	Longer      bool   // the job has MoreSteps
	StopAt      int
	FromScratch bool
	KeepBest    int
	Ending      Ending
	After       int    // the number of checkpoints after which the command is interrupted or killed
	Release     string // empty: the code under test
	// FailsEvaluation makes the required evaluation of the last step fail, in a NightWorld.
	FailsEvaluation bool
}

// IsKey reports whether a name is the key of a submitted job, rather than a directory.
func IsKey(name string) bool { return strings.HasPrefix(name, "key") }

// Inputs are the versions of what a job reads.
type Inputs struct {
	Examples int // a program's data sample shows a change of these
	Labels   int // and misses a change of these
	Source   int // of the command's source; 0: it does not exist
}

// Denial is what the store refuses to read during one command.
type Denial struct {
	Once     string // a checkpoint whose first read is denied
	Archived string // a checkpoint whose files are denied until they are written again
}

// Outcome is what a command has reported. Checkpoints are the names of their directories.
type Outcome struct {
	Refusal   string // the error of a command that did not start training
	FirstStep int
	Written   []string
	Final     string // empty unless the command has succeeded
	Notes     string
	Output    string // the text that this command, and no other, writes into the job's output file
}

// Result is the final and the best checkpoint that a name stands for. Either may be empty.
type Result struct{ Final, Best string }

// StoreName is the name of the store in World.Resolve.
const StoreName = "store"

// World is an installation with one store, which starts empty.
type World interface {
	// Train carries out a command.
	Train(Command, Inputs, Denial) Outcome
	// TrainUndisturbed returns the result of a command in an empty store of its own.
	TrainUndisturbed(Command, Inputs) Result
	// Resolve returns what a reader of a name, and of NAME/step-best, would get. An export may
	// refuse the name, but must not take another checkpoint.
	Resolve(name string) Result
	// ReadOutput returns the text of the output file that a name gives, or "" if there is none. It
	// also reports whether the user is warned that a different run has written the file.
	ReadOutput(name string) (text string, isWarned bool)
	// Damage truncates the files of a checkpoint whose names have a prefix.
	Damage(checkpoint, prefix string)
	// ListStored returns the complete checkpoints in the store.
	ListStored() []string
	// Remove loses a directory with its disk, or deletes the job with a key.
	Remove(name string)
	// Prune deletes the checkpoints of all but the newest keep completed runs.
	Prune(keep int)
	// LoseCluster replaces the cluster by one that knows no job.
	LoseCluster()
	// CanDeny reports whether Train applies its Denial to a command.
	CanDeny(Command) bool
}

// stepOf returns the step in the name of a checkpoint, or 0 for the empty name.
func stepOf(checkpoint string) int {
	digits, _, _ := strings.Cut(strings.TrimPrefix(checkpoint, "step-"), "-")
	step, _ := strconv.Atoi(digits)
	return step
}
