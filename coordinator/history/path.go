package history

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// The lines of this file are about the network between workers.

// Machine names a machine by its host name and its address.
func Machine(name, address string) string {
	if name == "" || address == "" || name == address {
		return cmp.Or(name, address)
	}
	return name + " (" + address + ")"
}

// BrokenPath is a probe that has failed. The zero value is none.
type BrokenPath struct {
	From, To string    // workers
	Machines [2]string // of From and To
	Address  string    // of To
	Why      string
	OneWay   bool // the probe in the other direction has passed
}

// BlocksOnlyDialling reports whether a connection works if To opens it. Other faults in one
// direction, such as the loss of large packets, hit a connection whichever end has opened it.
func (b BrokenPath) BlocksOnlyDialling() bool {
	// Workers of all versions report a failed dial in one of these two ways.
	return b.OneWay && (strings.HasPrefix(b.Why, "no connection") || strings.HasPrefix(b.Why, "dial "))
}

func (b BrokenPath) describe() string {
	if b.From == "" {
		return ""
	}
	text := fmt.Sprintf("the path from %s to %s is broken: worker %s probes worker %s at %s: %s",
		b.Machines[0], b.Machines[1], b.From, b.To, b.Address, b.Why)
	if b.OneWay {
		text += "; the other direction works"
	}
	if loopback.IsHost(b.Address) {
		text += "; " + Loopback(b.To, b.Address)
	}
	return text
}

// PathBroken says that two machines cannot share a gang.
func PathBroken(b BrokenPath) Line {
	return Line{Detail{Kind: KindPathBroken, Worker: b.To}, b.describe()}
}

// AvoidsPath warns that a gang begins although two of its machines cannot reach each other.
func AvoidsPath(b BrokenPath) string {
	return fmt.Sprintf("warning: the gang avoids the broken path between %s and %s, and may have to wait if it loses a machine", b.Machines[0], b.Machines[1])
}

// PathMended says that two machines can share a gang again.
func PathMended(machines [2]string) Line {
	return Line{Detail{Kind: KindPathMended}, fmt.Sprintf("the path between %s and %s works again", machines[0], machines[1])}
}

// WaitsForProbes says that a gang begins when its paths are proved.
func WaitsForProbes() Line { return waiting(CausePaths, "the workers probe the paths between them") }

// CutOff names the members that leave because of broken paths, and their machines.
func CutOff(workers, machines []string) []Line {
	return forEach(workers, cause(CauseCutOff, "", "cut off by a broken path: %s on %s", joinNames(workers), joinNames(machines)))
}

// JoinFailed names the newcomers with which a gang has made no step, and their machines.
func JoinFailed(workers, machines []string, how string) []Line {
	return forEach(workers, cause(CauseExcluded, "", "the join of %s has failed, so %s stays out for a while: %s",
		joinNames(workers), joinNames(machines), how))
}

// JoinerLost says that the stream of a worker has ended while it prepared for the job.
func JoinerLost(worker, machine string) Line {
	l := Note(fmt.Sprintf("worker %s on %s has ended, or lost its path to the coordinators, while it prepared", worker, machine))
	l.Worker = worker
	return l
}

// StoringCutOff is the cause of a gang that only stores its state, for workers that it cannot
// reach.
func StoringCutOff(step int64, workers []string) Line {
	return cause(CauseCutOff, "", "all workers with the state at step %d are cut off; storing it on %s", step, joinNames(workers))
}

// LinksOf names the paths of a member that others blame without a known cause. It ends a cause.
func LinksOf(worker, machine string, neighbours []string) string {
	return fmt.Sprintf(" (worker %s is on %s, with paths to %s)", worker, machine, joinNames(neighbours))
}

// Link is the way of gradients from a member to one on another machine.
type Link struct {
	From, To string    // workers
	Machines [2]string // of From and To
}

func (l Link) describe() string {
	return fmt.Sprintf("the link from worker %s on %s to worker %s on %s", l.From, l.Machines[0], l.To, l.Machines[1])
}

// LinkSlow says that a link delays the gang. The rates are bytes a second.
func LinkSlow(l Link, step int64, rate, usual float64) Line {
	return Line{
		Detail{Kind: KindWorkerSlow, Cause: CauseLink, Worker: l.From, Step: step},
		fmt.Sprintf("%s is slow at step %d: %.1f Mbit/s, usually %.0f", l.describe(), step, rate*8e-6, usual*8e-6),
	}
}

// LinkFast says that a link is not slow any more.
func LinkFast(l Link, step int64) Line {
	return Line{
		Detail{Kind: KindWorkerFast, Cause: CauseLink, Worker: l.From, Step: step},
		fmt.Sprintf("%s no longer delays the gang at step %d", l.describe(), step),
	}
}
