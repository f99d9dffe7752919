package job

import (
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/objection"
)

// Waivers returns all that what.program.waive names.
func (p *Program) Waivers() objection.Waivers { return objection.OfJob(p.Waive.List()) }

// TrainerWaivers returns the hooks, callbacks, arguments and packages of the trainer that the job
// waives. They change what a step computes, so a run that has begun must keep them.
func (p *Program) TrainerWaivers() Patterns {
	return Patterns(strings.Join(slices.DeleteFunc(p.Waive.List(), objection.IsKnown), "\n"))
}

// ObjectionWaivers returns the job's other waivers. They only let it go on, so they are never part
// of its digest, and a run that has begun may add them.
func (p *Program) ObjectionWaivers() []string {
	return slices.DeleteFunc(p.Waive.List(), func(name string) bool { return !objection.IsKnown(name) })
}
