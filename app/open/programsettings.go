package open

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// findOpenSettings returns the settings that the program may decide. They are part of the digest,
// so a job that may continue a run with the usual defaults keeps those.
func (h History) findOpenSettings(ctx context.Context, stores Stores, spec *job.Spec) (job.Unnamed, error) {
	open, w := spec.Unnamed(), &spec.What
	if open == (job.Unnamed{}) {
		return open, nil
	}
	isOther := func(was job.What) bool {
		return was.Program.Source != w.Program.Source || was.Program.Config != w.Program.Config
	}
	earlier := slices.DeleteFunc(slices.Clone(h.Predecessors), isOther)
	if h.Resumed != "" {
		was, err := h.readEarlierJob(ctx, stores, h.Resumed)
		if err != nil {
			return open, err
		} else if was.HasProgram() {
			earlier = []job.What{was}
		}
	}
	// A store may have runs with both, and then the one with the program's choice is the newer.
	keeps := func(isUsual, isChosen func(job.What) bool) bool {
		return slices.ContainsFunc(earlier, isUsual) && !slices.ContainsFunc(earlier, isChosen)
	}
	open.Optimizer = open.Optimizer && !keeps(
		func(was job.What) bool { return was.Optimizer == w.Optimizer },
		func(was job.What) bool { return was.HasOwnOptimizer() })
	open.Reduction = open.Reduction && !keeps(
		func(was job.What) bool { return was.Reduction == w.Reduction },
		func(was job.What) bool { return was.Reduction == wideReduction })
	return open, nil
}

// wideReduction has no blocks, so no element of a gradient is rounded by its neighbours.
const wideReduction = "exact64"

// Unlike the others, that reduction has a fixed range. headroom is the factor by which a gradient
// must be able to grow in it.
const headroom = 16

// settleProgram gives a job the open settings that its program needs, and raises the objections
// that remain. A debugger only shows them, since it is there to examine them.
func (j Opening) settleProgram(spec *job.Spec, p *program.Program, open job.Unnamed) error {
	w := &spec.What
	spec.FixSettings()
	if p.OwnOptimizer {
		w.Optimizer = job.Optimizer{Name: job.OfProgram}
	}
	fits := p.Peak*headroom < float64(exact.Limit(w.Shards))
	isWaived := w.Program.Waivers().Has(string(objection.RoundedGradient))
	if open.Reduction && fits && !isWaived && p.DropObjection(objection.RoundedGradient) {
		p.Notes = append(p.Notes, "the job has what.reduction "+wideReduction+", because "+w.Reduction+" would round a part of its gradient to 0")
		w.Reduction = wideReduction
	}
	if err := spec.Validate(); err != nil { // another field may exclude the program's optimizer
		return err
	}
	if j.Debug != nil {
		p.NoteObjections()
		return nil
	}
	return p.CheckObjections()
}
