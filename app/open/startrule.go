package open

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/jobview"
	"github.com/ringleader-dev/ringleader/program"
)

// This file decides where a job starts, for every way of submitting it. It reads and writes
// nothing. docs/reference/runs.md has the same rules as a table.

// storedCheckpoint is a complete checkpoint in the store of a job, as one of its writers sees it.
type storedCheckpoint struct {
	url     string
	step    ringleader.Step
	digest  ringleader.Digest // of its job
	what    job.What
	origin  *checkpoints.Origin // nil: missing or damaged
	damaged bool                // it does not load
	denied  error               // why the store refuses to read its tensors, or nil
	run     *runstore.Run
	// The request's directory has trained this run, or its key has.
	ofAttempt bool
}

// situation is what the rule knows besides the job.
type situation struct {
	StartRequest
	stored []storedCheckpoint // the latest run first, and within a run the highest step
	denied error              // why the store may not be searched; nil: it was
	next   int                // the number for a new run
	// Resume names the job's own store, or a checkpoint in it.
	namesStore bool
	// What Resume and what.start.from stand for now; zero if they cannot be read.
	resumed, started checkpoints.Source
}

// verdict says where a job starts.
type verdict struct {
	from *storedCheckpoint // nil: from the requested origin
	// The directory belongs to the run of from, which this job cannot continue.
	conflicts bool
	repeats   *storedCheckpoint // the job trains the first steps of this checkpoint's run again
	run       int               // the number of the run
	reason    string            // may be empty if the job simply starts as requested
	warnings  []string          // about the inputs of a run that continues
}

// decideStart returns where an opened job starts.
func decideStart(spec job.Spec, s *situation) verdict {
	own := s.listOwn(spec.What)
	switch {
	case s.denied != nil:
		return verdict{run: s.next, reason: fmt.Sprintf("the job starts as requested, and cannot continue an earlier attempt, "+
			"because its store may not be searched: %v", s.denied)}
	case len(s.stored) == 0 && s.Attempt != nil && !s.FromScratch:
		return verdict{run: s.next, reason: fmt.Sprintf("the run in %s has no checkpoint, and begins again", s.Attempt.Dir)}
	case len(s.stored) == 0, len(own) == 0 && s.namesStore:
		return verdict{run: s.next}
	case s.FromScratch:
		return s.beginAgain("has checkpoints that --from-scratch ignores")
	case len(own) == 0 && s.stored[0].origin == nil:
		return s.beginAgain("does not record where its run began; `--resume %s` continues that run", s.stored[0].url)
	case len(own) == 0:
		return s.beginAgain("has a run that began %s; `--resume %s` continues that run", describeOrigin(&s.stored[0]), s.stored[0].url)
	}
	for _, c := range own {
		// An older run must not stand in either, since the store's name would not mean it.
		if isOutdated := s.isOutdated(c, spec.LastStep()); isOutdated && s.isOfDirectory(c) {
			return verdict{from: c, conflicts: true}
		} else if isOutdated {
			return s.beginAgain("has a result of this job from a source that has changed since; that result is %s", c.url)
		}
		if !c.damaged && s.nameChange(spec.What, c) == "" {
			return s.decideContinuation(spec, c)
		}
	}
	switch {
	case s.isOfDirectory(own[0]):
		return verdict{from: own[0], conflicts: true}
	case own[0].damaged:
		return s.beginAgain("has no intact checkpoint of this job")
	}
	return s.beginAgain("has a run with other inputs (changed: %s)", s.nameChange(spec.What, own[0]))
}

// decideContinuation decides about the newest intact checkpoint of the job's run.
func (s *situation) decideContinuation(spec job.Spec, c *storedCheckpoint) verdict {
	last := spec.LastStep()
	isPast := last > 0 && c.step > last
	// Even equal examples prove nothing, since a program may read other inputs in any step.
	isSampled := spec.What.HasProgram()
	mayHaveEnded := c.hasEnded(last) || c.origin == nil && last == 0
	v := verdict{from: c, run: c.origin.RunNumber(), warnings: s.compareSources(c)}
	isSuperseded := slices.ContainsFunc(s.stored, func(other storedCheckpoint) bool {
		return other.origin.RunNumber() > v.run && other.hasEnded(0) && !other.origin.End.Failed
	})
	switch {
	case isPast && s.isOfDirectory(c):
		return verdict{from: c, conflicts: true}
	case isPast && (len(v.warnings) > 0 || isSampled && mayHaveEnded):
		return s.beginAgain("is past step %d, where the job stops", last)
	case isPast:
		return verdict{run: v.run, repeats: c,
			reason: fmt.Sprintf("the job stops at step %d and its store is at step %d, so it trains from its start", last, c.step)}
	case isSampled && mayHaveEnded && !c.ofAttempt:
		return s.beginAgain("has a result of this job whose inputs can be compared only by a sample; `--resume %s` takes that result", c.url)
	case isSuperseded && !c.ofAttempt && s.canComplete(spec):
		// The store's name must mean the model that the command reports.
		return s.beginAgain("has a later run that has completed; the earlier run from this origin is %s", c.url)
	}
	v.reason = fmt.Sprintf("the store has a run of this job, which continues from its newest checkpoint, at step %d", c.step)
	if c.hasEnded(last) {
		v.reason += "; nothing is left to train, and the results are the recorded ones"
	}
	if isSampled {
		v.reason += ". The program's inputs were compared only by a sample; if they have changed, use --from-scratch or a new store"
	}
	if isSuperseded {
		v.warnings = append(v.warnings, "a later run has completed in this store, so the store's name does not mean this job's model; name this run by its directory or key")
	}
	return v
}

// canComplete reports whether a new run of a job could train from its origin to its very end.
func (s *situation) canComplete(spec job.Spec) bool {
	lacksResumed := s.Resume != "" && s.resumed.URL == ""
	lacksStart := s.Resume == "" && spec.What.Start.From != "" && s.started.URL == ""
	return spec.How.StopAt == 0 && s.Missing == nil && !lacksResumed && !lacksStart
}

// findOwnResult returns the job's own checkpoint that what.start.from stands for, or nil. That
// happens when a job that has started from its own store is repeated.
func (s *situation) findOwnResult(w job.What) *storedCheckpoint {
	if s.Resume != "" || s.started.URL == "" || w.Start.State != "" {
		return nil
	}
	own := s.listOwn(w)
	for _, c := range own {
		isSource := path.Base(c.url) == path.Base(s.started.URL) && FindPlace(c.url) == FindPlace(s.started.URL)
		if isSource && c.run == own[0].run {
			return c
		}
	}
	return nil
}

func (s *situation) beginAgain(format string, args ...any) verdict {
	return verdict{run: s.next, reason: "a new run begins, because the store " + fmt.Sprintf(format, args...) +
		". Earlier runs keep their checkpoints"}
}

func (s *situation) isOfDirectory(c *storedCheckpoint) bool { return s.Attempt != nil && c.ofAttempt }

// isOutdated reports whether c is a result from a source that now has another state. A source that
// cannot be read has not changed. One that was not recorded may have, if another attempt asks.
func (s *situation) isOutdated(c *storedCheckpoint, last ringleader.Step) bool {
	if c.ofAttempt {
		last = 0 // the attempt may go on after its how.stop_at
	}
	if !c.hasEnded(last) || c.run != nil && c.run.Newest().Step != c.step {
		return false
	}
	was, now := c.startSource(), s.started
	if s.Resume != "" { // the weights came from there, whatever what.start says
		if c.origin == nil || c.ofAttempt && s.namesStore {
			return false
		}
		was, now = c.origin.Source, s.resumed
	} else if was.URL == "" {
		return false
	}
	// A script may have pointed the name at the result, as when it publishes a model.
	isOwnResult := slices.ContainsFunc(s.stored, func(own storedCheckpoint) bool {
		return own.ofAttempt && path.Base(own.url) == path.Base(now.URL)
	})
	if c.ofAttempt && (was.URL == "" || isOwnResult) {
		return false
	}
	return now.URL != "" && !isSameSource(was, now)
}

func (c *storedCheckpoint) startSource() checkpoints.Source {
	return checkpoints.Source{URL: c.what.Start.From, State: c.what.Start.State}
}

// listOwn returns the checkpoints that the job may continue, in the order of preference. A
// directory that has a run continues no other. The job need not be opened.
func (s *situation) listOwn(w job.What) []*storedCheckpoint {
	if s.FromScratch {
		return nil
	}
	var ofDirectory, ofKey, others []*storedCheckpoint
	for i := range s.stored {
		switch c := &s.stored[i]; {
		case s.isOfDirectory(c):
			ofDirectory = append(ofDirectory, c)
		case !s.hasOrigin(w, c):
		case c.ofAttempt:
			ofKey = append(ofKey, c)
		default:
			others = append(others, c)
		}
	}
	if len(ofDirectory) > 0 {
		return ofDirectory
	}
	return append(ofKey, others...)
}

func (s *situation) hasOrigin(w job.What, c *storedCheckpoint) bool {
	o := c.origin
	switch {
	case s.Attempt != nil && o.RunNumber() < s.Attempt.Run:
		return false // the directory has given up earlier runs
	case s.namesStore:
		return false
	case o == nil: // what.start is part of the job digest
		return s.Resume == "" && w.Start.From != "" && s.hasWeightsOf(w, c)
	case s.Resume == "":
		return o.Resume == "" && s.hasWeightsOf(w, c)
	}
	return o.Fork == s.Fork && (o.Resume == s.ResumeName || isSameSource(o.Source, s.resumed))
}

// hasWeightsOf reports whether what.start of a job names the source with which the run of c began,
// or whether both have none. A source that is gone may be any, unless a run has it under its name.
func (s *situation) hasWeightsOf(w job.What, c *storedCheckpoint) bool {
	if w.Start.From == "" || c.what.Start.From == "" {
		return w.Start.From == c.what.Start.From
	}
	isNamed := func(c storedCheckpoint) bool {
		return c.origin != nil && c.origin.StartFrom == s.StartName || place.Of(c.what.Start.From).Within(place.Of(w.Start.From))
	}
	if isNamed(*c) || isSameSource(c.startSource(), s.started) {
		return true
	}
	return s.started.URL == "" && !slices.ContainsFunc(s.stored, isNamed)
}

// maxKept limits Origin.Kept, so that an origin stays below checkpoints.MaxOrigin.
const maxKept = 2000

// listKept returns the steps that the retention of a job with this origin must spare: those that
// the origin lists already, and those at which an earlier job of any run has ended, or may have. A
// job that was explicitly asked to resume its run supersedes that run's results.
//
// The list includes the results of other runs.
func (s *situation) listKept(origin checkpoints.Origin, isExplicit bool) (steps []int64) {
	for _, c := range s.stored {
		step := int64(c.step)
		switch {
		case c.origin == nil: // nothing says which run has written it, or whether that has ended
		case c.origin.End != nil && !(isExplicit && c.origin.IsSameRun(&origin)):
		case slices.Contains(origin.Kept, step), slices.Contains(c.origin.Kept, step):
		default:
			continue
		}
		steps = append(steps, step)
	}
	slices.Sort(steps)
	steps = slices.Compact(steps)
	return steps[max(0, len(steps)-maxKept):]
}

func isSameSource(a, b checkpoints.Source) bool {
	if a.State != "" && b.State != "" {
		return a.State == b.State
	}
	return a.URL != "" && a.URL == b.URL
}

// nameChange names what distinguishes a job from that of a checkpoint, or returns "".
func (s *situation) nameChange(w job.What, c *storedCheckpoint) string {
	now, was := &w.Program, &c.what.Program
	switch changed := jobview.ListChanges(w, c.what); {
	case len(changed) > 0:
		return strings.Join(changed, ", ")
	case w.Digest() != c.digest:
		return "the version of ringleader"
	case now.Corrections != was.Corrections:
		return "what.program.corrections"
	case now.Host != was.Host:
		return "what.program.host"
	case !program.SameData(now.DataSample, was.DataSample):
		return "the program's examples"
	case c.ofAttempt: // like --resume, it survives an upgrade of packages
		return ""
	}
	return jobview.NameEnvironmentChange(now, was)
}

// hasEnded tells whether a job with this last step, which is 0 if unknown, has ended with c.
func (c *storedCheckpoint) hasEnded(last ringleader.Step) bool {
	isLast := last > 0 && c.step == last
	if c.origin == nil {
		return isLast
	}
	return c.origin.End != nil && (c.origin.End.Complete || isLast)
}

// compareSources warns of each source that no longer stands for the checkpoint with which the run
// of c began.
func (s *situation) compareSources(c *storedCheckpoint) (warnings []string) {
	compare := func(flag, name string, was, now checkpoints.Source) {
		if name == "" || was.URL == "" || isSameSource(was, now) {
			return
		}
		present := "is gone, or cannot be read"
		if now.URL != "" {
			present = "now stands for " + describeSource(now)
		}
		warnings = append(warnings, fmt.Sprintf("%s %s %s, but the run began with %s; "+
			"to train from another source, use a new --dir or --key with --from-scratch", flag, name, present, describeSource(was)))
	}
	compare("--start-from", s.StartName, c.startSource(), s.started)
	switch {
	case s.Resume == "" || s.namesStore:
	case c.origin == nil || c.origin.Source.URL == "":
		warnings = append(warnings, fmt.Sprintf("the run does not record the checkpoint that it began with, "+
			"so a change of --resume %s would go unnoticed", s.ResumeName))
	default:
		compare("--resume", s.ResumeName, c.origin.Source, s.resumed)
	}
	return warnings
}

func describeSource(s checkpoints.Source) string {
	if checkpoints.IsDir(s.URL) || s.State == "" {
		return s.URL
	}
	return fmt.Sprintf("%s (state digest %s)", s.URL, s.State)
}

func describeOrigin(c *storedCheckpoint) string {
	switch o := c.origin; {
	case o.Fork:
		return "as a fork of " + o.Resume
	case o.Resume != "":
		return "with --resume " + o.Resume
	case o.StartFrom != "":
		return "with --start-from " + o.StartFrom
	}
	return "at step 0"
}
