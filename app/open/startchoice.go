package open

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/jobview"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Starter decides where one job starts: at the beginning, at the checkpoint that the user has
// named, or where an earlier attempt has stopped. startrule.go has the rule.
type Starter struct {
	Opener Opener
	JobOptions
	// Predecessors adds to the earlier jobs that the job's directory and store show.
	Predecessors []job.What
}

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
	// KeyRun is the run of the job that the cluster has under Key. 0: none is known.
	KeyRun int
}

// Attempt is what the directory of a local run records about an earlier call of the same command.
type Attempt struct {
	Dir   string
	What  job.What
	Store string
	Run   int // see checkpoints.Origin

	trained *runstore.Trained // nil: only Run is known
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
func (st Starter) ChooseStart(ctx context.Context, spec job.Spec, r StartRequest, warn io.Writer) (Start, error) {
	s, err := st.surveyStore(ctx, spec, r)
	if err != nil {
		return Start{}, err
	}
	return st.followRule(ctx, spec, s, func() (Resume, error) { return st.findResume(ctx, spec, s.StartRequest, warn) })
}

// OpenAtStart combines PinData and ChooseStart. They depend on each other: a job that continues
// takes what.start, its packages and the parts of its stream from its own run, and so does not need
// its sources. An error of PinData is an *OpenError. The start is zero if only a worker can
// complete the job.
func (st Starter) OpenAtStart(ctx context.Context, spec *job.Spec, r StartRequest, warn io.Writer) (training.Trainable, Start, error) {
	s, err := st.surveyStore(ctx, *spec, r)
	if err != nil {
		return nil, Start{}, err
	}
	if s.denied != nil && !st.Impatient {
		// CheckStore needs the listing too, and must not pass just because the denial has ended.
		return nil, Start{}, fmt.Errorf("how.store %s: %w", r.Store, s.denied)
	}
	// A run that has begun must keep the names of its trainer's waivers, whatever they are.
	if err := spec.What.Program.Waivers().CheckNames(); err != nil && !s.hasTrainerWaivers(ctx, st.Opener.Stores, spec.What) {
		return nil, Start{}, &OpenError{exitcode.With(exitcode.Input, err)}
	}
	st.avoidOwnResult(ctx, &spec.What, s)
	st.Predecessors = slices.Concat(st.Predecessors, s.listJobs())
	st.keepsCopy = r.Resume != "" && !r.Fork
	m, err := st.openAsContinuation(ctx, spec, s)
	if m == nil && err == nil {
		if err = r.Missing; err == nil {
			m, err = st.openResuming(ctx, spec, s.StartRequest)
		}
	}
	if err != nil || spec.What.DataDigest == "" {
		return m, Start{}, st.offerStoredCode(ctx, err, spec.What, s)
	}
	start, err := st.followRule(ctx, *spec, s, func() (Resume, error) { return st.findResume(ctx, *spec, s.StartRequest, warn) })
	start, err = st.blameHostAtStart(ctx, start, err, spec.What, DescribeProgram(m), s)
	if err == nil {
		var warnings []string
		warnings, err = st.compareWithStart(ctx, &spec.What, DescribeProgram(m), start, s)
		start.Warnings = append(start.Warnings, warnings...)
	}
	return m, start, st.offerStoredCode(ctx, err, spec.What, s)
}

// compareWithStart compares an opened job with the checkpoint at which it starts, and returns
// warnings or objections. opened is nil unless the job has a program.
func (st Starter) compareWithStart(ctx context.Context, w *job.What, opened *program.Description, start Start, s *survey) (warnings []string, err error) {
	if err := checkFirstEpoch(*w, start); err != nil {
		return nil, err
	}
	switch {
	case start.URL == "":
		return w.Program.Waivers().NoteUnneeded(nil, objection.File), nil
	case s.Fork && !start.Continues:
		warnings, err = st.checkFork(ctx, *w, start.URL)
	case opened != nil:
		warnings, err = st.checkContinuation(ctx, w, opened, start, s.Store)
	}
	if files := st.Copy; files != nil {
		if opened != nil && opened.Copy != nil {
			files = opened.Copy // it lacks the files that have proved to be outputs
		}
		warnings = append(warnings, files.WarnOfIgnoredEdits()...)
	}
	return warnings, err
}

// avoidOwnResult keeps a repeated fine-tuning from training on top of its own result. A program's
// data may have changed unseen, so in a new directory a program only gets a warning.
func (st Starter) avoidOwnResult(ctx context.Context, w *job.What, s *survey) {
	c := s.findOwnResult(*w)
	if c == nil {
		return
	}
	warning := fmt.Sprintf("--start-from %s now stands for this job's own result, %s", s.StartName, path.Base(c.url))
	if !w.HasProgram() || c.ofAttempt {
		w.Start.From = c.what.Start.From
		s.started = st.surveySource(ctx, w.Start.From, s)
		s.warnings = append(s.warnings, fmt.Sprintf("%s, so the job keeps its recorded source, %s; to train on top of the result, pass --from-scratch in a new --dir or under a new --key", warning, w.Start.From))
	} else {
		s.warnings = append(s.warnings, fmt.Sprintf("%s, and a new run trains on top of it; to repeat the earlier run instead, pass --start-from %s", warning, c.what.Start.From))
	}
}

// OpenError says that a job, its program or its data is at fault, and not the run that it resumes.
type OpenError struct{ Err error }

func (e *OpenError) Error() string { return e.Err.Error() }
func (e *OpenError) Unwrap() error { return e.Err }

func (st Starter) openResuming(ctx context.Context, spec *job.Spec, r StartRequest) (training.Trainable, error) {
	history := History{Resumed: r.Resume, Forks: r.Fork, Predecessors: st.Predecessors, ownStore: r.Store}
	m, err := Opening{st.Opener, st.JobOptions, history}.PinData(ctx, spec)
	if err != nil {
		return nil, &OpenError{err}
	}
	return m, nil
}

// openAsContinuation opens a job as if it resumed the latest run from its origin. If the job has to
// be opened as a new run instead, it returns nil and leaves spec unchanged.
func (st Starter) openAsContinuation(ctx context.Context, spec *job.Spec, s *survey) (training.Trainable, error) {
	for _, c := range s.listOwn(spec.What) {
		if s.isOutdated(c, spec.LastStep()) {
			break
		}
		if err := st.verifyStored(ctx, s, c); err != nil {
			return nil, err
		} else if c.damaged {
			continue
		}
		opened := *spec
		w := &opened.What
		if w.Start.From != "" && w.Start.State == "" && c.origin != nil && c.origin.StartFrom == s.StartName {
			w.Start = c.what.Start
		}
		m, err := st.openResuming(ctx, &opened, StartRequest{Resume: c.url, Store: s.Store})
		dependsOnRun := w.Program.Stream || w.Program.Environment != "" || c.what.Start.From != "" || s.Missing != nil ||
			s.Fork && w.HasProgram() // for its first epoch
		if dependsOnRun && !s.isOfDirectory(c) && (err != nil || w.DataDigest != "" && decideStart(opened, &s.situation).from == nil) {
			return nil, ctx.Err()
		}
		*spec = opened
		return m, err
	}
	return nil, nil
}

// decideIntact applies decideStart until it chooses no damaged checkpoint.
func (st Starter) decideIntact(ctx context.Context, spec job.Spec, s *survey) (verdict, error) {
	for {
		v := decideStart(spec, &s.situation)
		switch {
		case v.from != nil && !v.conflicts && !s.verified[v.from.url]:
			if err := st.verifyStored(ctx, s, v.from); err != nil {
				return v, err
			}
		case v.from != nil && v.from.denied != nil:
			return v, refuseStart(s.Store, waitForDenied(path.Base(v.from.url), v.from.denied))
		case v.from == nil && len(s.stored) > 0 && s.stored[0].damaged && !st.Impatient:
			// The retention of an attempt that still runs may have replaced the checkpoints
			// meanwhile.
			again, err := st.surveyStore(ctx, spec, s.StartRequest)
			if err != nil || slices.EqualFunc(again.stored, s.stored, func(a, b storedCheckpoint) bool { return a.url == b.url }) {
				return v, err
			}
			again.warnings = s.warnings
			*s = *again
		default:
			return v, nil
		}
	}
}

// followRule turns the verdict into a Start. findOrigin returns the requested origin.
func (st Starter) followRule(ctx context.Context, spec job.Spec, s *survey, findOrigin func() (Resume, error)) (start Start, err error) {
	if own := s.listOwn(spec.What); len(own) > 0 && s.isOfDirectory(own[0]) && s.isOutdated(own[0], 0) {
		return start, exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: its run is complete, and %s. `--resume %[1]s` takes the earlier result",
			s.Attempt.Dir, printable.Escape(strings.Join(s.compareSources(own[0]), "; "))))
	}
	if a := s.Attempt; a != nil && a.What.Digest() != spec.What.Digest() {
		return start, exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: not empty: its run has the job digest %s, and this job %s%s; "+
			"allowed: an empty or new directory, or the same job", a.Dir, a.What.Digest(), spec.What.Digest(), jobview.Describe(spec.What, a.What)))
	}
	v, err := st.decideIntact(ctx, spec, s)
	if err != nil {
		return start, err
	}
	origin := checkpoints.Origin{Run: v.run, Resume: s.ResumeName, Fork: s.Fork, StartFrom: s.StartName}
	var joined *storedCheckpoint // a checkpoint of the run that the job is part of; nil: a new run
	isExplicit := false          // the user has named that run
	switch {
	case v.conflicts:
		_, err := st.FindResume(ctx, spec, v.from.url, false, io.Discard)
		return start, exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: not empty, and its run cannot continue: %w",
			s.Attempt.Dir, cmp.Or(err, errors.New("an earlier version wrote it; want --resume, and an empty or new directory"))))
	case v.from != nil:
		start.Resume = Resume{URL: v.from.url, Step: v.from.step}
		start.Continues = true
		joined = v.from
		isExplicit = s.isOfDirectory(joined)
	default:
		start.Resume, err = findOrigin()
		if err != nil {
			return start, err
		}
		joined = v.repeats
		if named := s.findResumed(start.Resume); named != nil {
			joined = named
			// A job that version 0.9 has logged lacks Continues. Equal names then show it.
			isExplicit = !s.Continues && (named.origin == nil || named.origin.Resume != s.ResumeName)
			// If the run has no origin, it is unknown where it began, unless what.start says so.
			origin.Resume = named.url
			if spec.What.Start.From != "" {
				origin.Resume = ""
			}
		}
	}
	if joined == nil {
		origin.Source, err = st.peekSource(ctx, start.URL)
		if err != nil { // the directory's name identifies the source too
			origin.Source.URL = start.URL
		}
		origin.Nonce = rand.Text()
		origin.Objects = spec.What.HasProgram()
	} else {
		origin.Run = joined.run.Number()
		origin = *cmp.Or(joined.origin, joined.run.Origin, &origin)
		if s.movesAmongOthers(joined) {
			origin.Run = s.next
		}
	}
	if joined != nil && !isExplicit {
		best, err := st.listBestOfResults(ctx, joined)
		if err != nil {
			return start, err
		}
		origin.Kept = slices.Concat(origin.Kept, best)
	}
	origin.Job = spec.What.Digest().String()
	origin.Key = s.Key
	origin.Kept = s.listKept(origin, isExplicit)
	origin.End = nil
	origin.Files = job.StoredFiles{} // the workers fill in this job's stored files
	start.Origin = &origin
	if start.URL != "" {
		start.run = &origin
	}
	if s.FromScratch && !s.Fork && start.Step > 0 {
		v.warnings = append(v.warnings, fmt.Sprintf("--from-scratch ignores only the job's own store: the job still begins at step %d of --resume, "+
			"so an equal digest proves nothing about those steps; to train them again, pass a job file and no --resume", start.Step))
	}
	start.Notes = escapeNotes(append(s.notes, v.reason))
	start.Warnings = escapeNotes(slices.Concat(s.warnings, v.warnings))
	return start, nil
}

// movesAmongOthers reports whether a change of how.store takes the run of c into a store that has
// only other runs. It needs a new number there.
func (s *situation) movesAmongOthers(c *storedCheckpoint) bool {
	if _, isInStore := runstore.LocateInStore(c.url, s.Store); isInStore {
		return false
	}
	hasOthers := false
	for _, other := range s.stored {
		if path.Dir(other.url) == path.Dir(c.url) {
			continue
		}
		if other.ofAttempt {
			return false
		}
		hasOthers = true
	}
	return hasOthers
}

// findResumed returns the checkpoint in the job's own store whose run the job resumes, or nil.
// Several runs may have written that checkpoint.
func (s *situation) findResumed(resumed Resume) *storedCheckpoint {
	if !s.namesStore || s.Fork || s.FromScratch {
		return nil
	}
	// A job without --resume arrives here with the name of the checkpoint from which it continues.
	requested := s.ResumeName
	if s.Continues && requested == s.Resume {
		requested = ""
	}
	var named, ofOrigin, ofKey, standing, latest *storedCheckpoint
	for i := range s.stored {
		c := &s.stored[i]
		if path.Base(c.url) != path.Base(resumed.URL) {
			continue
		}
		hasOrigin := c.run.Origin == nil || c.run.Origin.Resume == requested
		isContinued := s.Continues && c.ofAttempt && hasOrigin
		if resumed.run != nil && c.run.Origin.IsSameRun(resumed.run) || isContinued {
			named = cmp.Or(named, c)
		}
		latest = cmp.Or(latest, c)
		if c.run.Newest().Step != c.step {
			continue
		}
		standing = cmp.Or(standing, c)
		if s.Continues && hasOrigin && c.run.Origin != nil {
			ofOrigin = cmp.Or(ofOrigin, c)
		} else if s.Continues && c.ofAttempt {
			ofKey = cmp.Or(ofKey, c)
		}
	}
	// A key may be reused for a job from a different origin, so the origin counts before the key.
	return cmp.Or(named, ofOrigin, ofKey, standing, latest)
}

// listBestOfResults returns the steps of the best checkpoints of the jobs that have succeeded in
// the run of c.
func (st Starter) listBestOfResults(ctx context.Context, c *storedCheckpoint) ([]int64, error) {
	storeURL, _ := runstore.SplitURL(c.url)
	store, err := st.Opener.Stores.OpenStore(ctx, storeURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	return runstore.ListBestOfResults(ctx, store, c.run), nil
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
