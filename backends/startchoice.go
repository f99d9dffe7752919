package backends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/jobdiff"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/model"
)

// StartRequest names the first state of a run. If the job's store already has a run from that
// origin, the job continues that run instead.
type StartRequest struct {
	job.StartNames
	Store   string   // of the job; empty: a new one
	Resume  string   // URL of the run or checkpoint that ResumeName stands for; empty: none
	Fork    bool     // Resume may be of a job with another "what"
	Attempt *Attempt // nil: the command has not run in its directory before
	// Missing says why a source could not be looked up. It is an error unless a run continues.
	Missing error
}

// Attempt is what the directory of a local run records about an earlier call of the same command.
type Attempt struct {
	Dir   string
	What  job.What
	Store string
	Run   int // see checkpoints.Origin
}

// Start says where a job starts.
type Start struct {
	Resume
	Continues bool                // Resume is of an earlier attempt, and not the requested origin
	Origin    *checkpoints.Origin // for the job's checkpoints; nil: unknown
	Notes     []string            // explain the choice
	Warnings  []string            // about the sources of a run that continues
}

// ChooseStart decides where an opened job starts. warn is as in FindResume.
func (o Opener) ChooseStart(ctx context.Context, spec job.Spec, r StartRequest, warn io.Writer) (Start, error) {
	s, err := o.surveyStore(ctx, spec, r)
	if err != nil {
		return Start{}, err
	}
	return o.followRule(ctx, spec, s, func() (Resume, error) { return o.FindResume(ctx, spec, s.Resume, s.Fork, warn) })
}

// OpenAtStart combines PinData and ChooseStart. They depend on each other: a job that continues
// takes what.start, its packages and the parts of its stream from its own run, and so does not need
// its sources. An error of PinData is an *OpenError. The start is zero if only a worker can
// complete the job.
func (o Opener) OpenAtStart(ctx context.Context, spec *job.Spec, r StartRequest, warn io.Writer) (model.Trainable, Start, error) {
	s, err := o.surveyStore(ctx, *spec, r)
	if err != nil {
		return nil, Start{}, err
	}
	m, err := o.openAsContinuation(ctx, spec, s)
	if m == nil && err == nil {
		if err = r.Missing; err == nil {
			m, err = o.openResuming(ctx, spec, s.Resume, s.Fork)
		}
	}
	if err != nil || spec.What.DataDigest == "" {
		return m, Start{}, err
	}
	start, err := o.followRule(ctx, *spec, s, func() (Resume, error) { return o.FindResume(ctx, *spec, s.Resume, s.Fork, warn) })
	return m, start, err
}

// OpenError says that a job, its program or its data is at fault, and not the run that it resumes.
type OpenError struct{ Err error }

func (e *OpenError) Error() string { return e.Err.Error() }
func (e *OpenError) Unwrap() error { return e.Err }

func (o Opener) openResuming(ctx context.Context, spec *job.Spec, run string, fork bool) (model.Trainable, error) {
	o.Resumed, o.Forks = run, fork
	m, err := o.PinData(ctx, spec)
	if err != nil {
		return nil, &OpenError{err}
	}
	return m, nil
}

// openAsContinuation opens a job as if it resumed the latest run from its origin. If the job has to
// be opened as a new run instead, it returns nil and leaves spec unchanged.
func (o Opener) openAsContinuation(ctx context.Context, spec *job.Spec, s *survey) (model.Trainable, error) {
	for _, c := range s.listOwn(spec.What) {
		if err := o.verifyStored(ctx, s, c); err != nil {
			return nil, err
		} else if c.damaged {
			continue
		}
		opened := *spec
		w := &opened.What
		if w.Start.From != "" && w.Start.State == "" && c.origin != nil && c.origin.StartFrom == s.StartName {
			w.Start = c.what.Start
		}
		m, err := o.openResuming(ctx, &opened, c.url, false)
		dependsOnRun := w.Program.Stream || w.Program.Environment != "" || c.what.Start.From != "" || s.Missing != nil
		if dependsOnRun && s.Attempt == nil && (err != nil || w.DataDigest != "" && decideStart(opened, &s.situation).from == nil) {
			return nil, ctx.Err()
		}
		*spec = opened
		return m, err
	}
	return nil, nil
}

// decideIntact applies decideStart until it chooses no damaged checkpoint.
func (o Opener) decideIntact(ctx context.Context, spec job.Spec, s *survey) (verdict, error) {
	for {
		v := decideStart(spec, &s.situation)
		switch {
		case v.from != nil && !v.conflicts && !s.verified[v.from.url]:
			if err := o.verifyStored(ctx, s, v.from); err != nil {
				return v, err
			}
		case v.from == nil && len(s.stored) > 0 && s.stored[0].damaged && !o.Impatient:
			// The retention of an attempt that still runs may have replaced the checkpoints
			// meanwhile.
			again, err := o.surveyStore(ctx, spec, s.StartRequest)
			if err != nil || slices.EqualFunc(again.stored, s.stored, func(a, b storedCheckpoint) bool { return a.url == b.url }) {
				return v, err
			}
			*s = *again
		default:
			return v, nil
		}
	}
}

// followRule turns the verdict into a Start. findOrigin returns the requested origin.
func (o Opener) followRule(ctx context.Context, spec job.Spec, s *survey, findOrigin func() (Resume, error)) (start Start, err error) {
	if a := s.Attempt; a != nil && a.What.Digest() != spec.What.Digest() {
		return start, exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: not empty: its run has the job digest %s, and this job %s%s; "+
			"allowed: an empty or new directory, or the same job", a.Dir, a.What.Digest(), spec.What.Digest(), jobdiff.Describe(spec.What, a.What)))
	}
	v, err := o.decideIntact(ctx, spec, s)
	if err != nil {
		return start, err
	}
	origin := checkpoints.Origin{Run: v.run, Resume: s.ResumeName, Fork: s.Fork, StartFrom: s.StartName}
	start.Origin = &origin
	isExplicit := s.Attempt != nil
	switch c := v.from; {
	case v.conflicts:
		_, err := o.FindResume(ctx, spec, c.url, false, io.Discard)
		return start, exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: not empty, and its run cannot continue: %w",
			s.Attempt.Dir, cmp.Or(err, errors.New("an earlier version wrote it; want --resume, and an empty or new directory"))))
	case c != nil:
		start.Resume, start.Continues = Resume{URL: c.url, Step: c.step}, true
		origin = *cmp.Or(c.origin, &origin)
	default:
		if start.Resume, err = findOrigin(); err != nil {
			return start, err
		}
		i := slices.IndexFunc(s.stored, func(c storedCheckpoint) bool { return path.Base(c.url) == path.Base(start.URL) })
		if !s.namesStore || i < 0 || s.Fork || s.FromScratch {
			origin.Source = o.peekSource(ctx, start.URL)
		} else if known := s.stored[i].origin; known != nil {
			// With equal names, the submitter of a repeated request has chosen this checkpoint.
			origin, isExplicit = *known, isExplicit || known.Resume != s.ResumeName
		} else {
			start.Origin = nil // resuming a run does not reveal where it began
		}
	}
	origin.Key, origin.Kept, origin.End = s.Key, s.listKept(origin, isExplicit), nil
	start.Notes, start.Warnings = escapeNotes(append(s.notes, v.reason)), escapeNotes(v.warnings)
	return start, nil
}

// escapeNotes drops empty notes, and makes the others safe for a terminal.
func escapeNotes(notes []string) (escaped []string) {
	for _, note := range notes {
		if note != "" {
			escaped = append(escaped, printable.Escape(strings.ReplaceAll(note, "\n", "; ")))
		}
	}
	return escaped
}
