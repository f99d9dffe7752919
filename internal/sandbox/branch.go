package sandbox

import (
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// The command of a local run starts trees whose processes then work for its workers. Such a process
// and its descendants are a branch of their tree.

// Branch identifies a branch for another process of the same user.
type Branch struct {
	Root  int // of the tree
	First int // the branch's own first process
}

// Lend describes the branch that begins at a process. The tree outlives this process for as long as
// another one keeps a copy of lifeline open. An unsupervised tree has no lifeline, and needs none.
func (t *Tree) Lend(first int) (b Branch, lifeline *os.File) {
	return Branch{Root: t.root.pid, First: first}, t.lifeline
}

// Borrow returns the tree of a branch, which counts as working for this process until Release.
// Release closes lifeline, which may be nil.
func Borrow(b Branch, lifeline *os.File) *Tree {
	t := &Tree{First: b.First, root: readProcess(b.Root), kill: lifeline.Close}
	branch := &borrowedBranch{first: readProcess(b.First)}
	borrowed.Lock()
	defer borrowed.Unlock()
	borrowed.branches = append(borrowed.branches, branch)
	t.removeHome = sync.OnceFunc(branch.giveBack)
	return t
}

// KillBranch kills a process of the tree and its descendants.
func (t *Tree) KillBranch(first int) {
	if !t.Has(first) {
		return
	}
	for _, p := range readProcess(first).listWithDescendants() {
		p.signal(syscall.SIGKILL)
	}
}

func (p process) listWithDescendants() []process {
	if !p.exists() {
		return nil
	}
	return append(p.listDescendants(), readProcess(p.pid))
}

type borrowedBranch struct {
	first process
	cpu   time.Duration // at the last measurement
}

// borrowed has the branches that work for this process.
var borrowed struct {
	sync.Mutex
	branches  []*borrowedBranch
	givenBack time.Duration // the CPU time of earlier ones
}

func (b *borrowedBranch) giveBack() {
	borrowed.Lock()
	defer borrowed.Unlock()
	borrowed.givenBack += b.cpu
	borrowed.branches = slices.DeleteFunc(borrowed.branches, func(other *borrowedBranch) bool { return other == b })
}

// measureBorrowed is MeasureUsage for the borrowed branches.
func measureBorrowed() (cpu time.Duration, memory int64) {
	borrowed.Lock()
	defer borrowed.Unlock()
	cpu = borrowed.givenBack
	for _, b := range borrowed.branches {
		usedCPU, usedMemory := measureProcesses(b.first.listWithDescendants())
		b.cpu = max(b.cpu, usedCPU)
		cpu += b.cpu
		memory += usedMemory
	}
	return cpu, memory
}

// ListHelpers returns the numbers of the processes that work for this one: its descendants, and
// the branches that it has borrowed.
func ListHelpers() (pids []int) {
	helpers := readProcess(os.Getpid()).listDescendants()
	borrowed.Lock()
	defer borrowed.Unlock()
	for _, b := range borrowed.branches {
		helpers = append(helpers, b.first.listWithDescendants()...)
	}
	for _, p := range helpers {
		pids = append(pids, p.pid)
	}
	return pids
}
