package program

import (
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
)

// Python collects objections and knows nothing of their waivers: see core/objections.py. They reach
// this side in three ways.
//
//   - The preflight's are in Description.Objections. The command that opens the job passes them to
//     CheckObjections. Workers ignore them, so a job that a cluster has accepted goes on.
//   - Those to a trainer's arguments and callbacks end the loading, as an *Error. So do those to a
//     machine's files and variables, whose waivers Python knows: see usercode/comparing.py.
//   - Those that only the training shows fail the job, which keeps its state: see judgeLate.

// preflightKinds are the objections that each opening with Options.Advise looks for.
var preflightKinds = []objection.Kind{
	objection.MeanLoss, objection.UnusedOptimizer, objection.OutsideParameter, objection.SeparatedView,
	objection.RoundedGradient, objection.GatheredLoss, objection.SplitBatch, objection.GradientHook,
	objection.CarriedValue, objection.AccumulatedBuffer, objection.LoaderSplit, objection.LostCheckpoints,
	objection.OuterAutocast,
}

// CheckObjections returns an *objection.Error for the objections that the job does not waive.
// Otherwise it adds notes about the waived ones, and about waivers that are not needed.
func (p *Program) CheckObjections() error {
	waivers := p.options.What.Program.Waivers()
	if err := waivers.Check(p.Objections...); err != nil {
		return err
	}
	p.NoteObjections()
	p.Notes = append(p.Notes, waivers.NoteUnneeded(p.Objections, preflightKinds...)...)
	return nil
}

// NoteObjections adds a note for each objection, for a command that goes on despite them.
func (p *Program) NoteObjections() {
	for _, o := range p.Objections {
		p.Notes = append(p.Notes, describeAsNote(o))
	}
}

// DropObjection removes the objection of a Kind without a subject, and reports whether there was
// one. The caller corrects its cause.
func (p *Program) DropObjection(k objection.Kind) bool {
	before := len(p.Objections)
	p.Objections = slices.DeleteFunc(p.Objections, func(o objection.Objection) bool { return k.Covers(o.Name) })
	return len(p.Objections) < before
}

func describeAsNote(o objection.Objection) string { return o.Reason + "; " + o.Remedy }

// addWaivers completes an error that objections have caused with the line that waives them.
func addWaivers(err error, p *job.Program) error {
	failed, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	if left := p.Waivers().Check(failed.objections...); left != nil {
		return &Error{Text: left.Error(), Local: failed.Local, cause: left}
	}
	return err
}

// judgeLate returns an *Error for the objections that the training has found, or nil if they are
// waived. A run that an earlier version has begun only gets notes, as it always has.
func (p *Program) judgeLate(found ...objection.Objection) error {
	if len(found) == 0 {
		return nil
	}
	o := &p.options
	if left := o.What.Program.Waivers().Check(found...); left != nil && o.Objects != nil && o.Objects() {
		return &Error{Text: left.Error(), cause: left}
	}
	for _, one := range found {
		p.note(describeAsNote(one))
	}
	return nil
}
