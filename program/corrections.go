package program

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// A new job is opened with all of job.AllCorrections, and records those on which its result may
// depend. A job that records none is the same as in version 0.11, whose workers can train it.

// MayNeedStrings reports whether a program has failed in a way that the evaluation of its
// annotations may explain: see core/mainfile.py.
func MayNeedStrings(err error) bool {
	failure, ok := errors.AsType[*Error](err)
	return ok && strings.Contains(failure.Text, "; if the annotations must be strings")
}

// Corrections returns what.program.corrections for the job.
func (p *Program) Corrections() job.Corrections {
	return p.Relevant.Without(p.listMissedCorrections())
}

// listMissedCorrections returns the corrections that may matter, and that the job lacks.
func (p *Program) listMissedCorrections() job.Corrections {
	return p.Relevant.Without(p.options.What.Program.Corrections)
}

// openCorrected opens the program. If the file of a new job loads only with strings as its
// annotations, the job gets those.
func (p *Program) openCorrected(ctx context.Context) error {
	spec := &p.options.What.Program
	err := p.openPatiently(ctx)
	if !p.options.Advise {
		return err
	}
	if err == nil {
		p.noteMissedCorrections(p.listMissedCorrections())
		return nil
	}
	if isOpened := spec.Numerics != ""; isOpened || !MayNeedStrings(err) {
		return err
	}
	spec.Corrections = spec.Corrections.Without(job.EvaluatedAnnotations)
	if p.openPatiently(ctx) != nil {
		return err
	}
	p.Notes = append(p.Notes, fmt.Sprintf("%s loads only with strings as its annotations, so the job uses those; "+
		"with the annotations of python3, it fails: %v", filepath.Base(spec.File), err))
	p.noteMissedCorrections(p.listMissedCorrections().Without(job.EvaluatedAnnotations))
	return nil
}

func (p *Program) noteMissedCorrections(missed job.Corrections) {
	const cause = ", because its run began that way, or its cluster is of a version before 0.12; " +
		"to correct that, begin a new run in a new store or --dir"
	file := filepath.Base(p.options.What.Program.File)
	if missed.Has(job.EvaluatedAnnotations) {
		p.Notes = append(p.Notes, file+" has strings as its annotations, unlike under python3"+cause)
	}
	if missed.Has(job.SetupSeed) {
		p.Notes = append(p.Notes, file+" draws other random numbers in setup than under DDP, so a split may differ"+cause)
	}
}
