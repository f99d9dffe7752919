package backends

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/jobdiff"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// This file decides where a job starts, for every way of submitting it. It reads and writes
// nothing. docs/reference/resuming.md has the same rules as a table.

// storedCheckpoint is a complete checkpoint in the store of a job.
type storedCheckpoint struct {
	url     string
	step    ringleader.Step
	digest  ringleader.Digest // of its job
	what    job.What
	origin  *checkpoints.Origin // nil: missing or damaged
	damaged bool                // it does not load
}

// situation is what the rule knows besides the job.
type situation struct {
	StartRequest
	stored []storedCheckpoint // the latest run first, and within a run the highest step
	denied error              // why the store may not be searched; nil: it was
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
	run       int      // the number of the run
	reason    string   // may be empty if the job simply starts as requested
	warnings  []string // about the inputs of a run that continues
}

// decideStart returns where an opened job starts.
func decideStart(spec job.Spec, s *situation) verdict {
	next := checkpoints.FirstRun
	if len(s.stored) > 0 {
		next = s.stored[0].origin.RunNumber() + 1
	}
	beginAgain := func(format string, args ...any) verdict {
		return verdict{run: next, reason: "a new run begins, because the store " + fmt.Sprintf(format, args...) +
			". The name of a store stands for its highest step, so it is best to give each run its own"}
	}
	own, last := s.listOwn(spec.What), spec.LastStep()
	i := slices.IndexFunc(own, func(c *storedCheckpoint) bool { return !c.damaged && s.nameChange(spec.What, c) == "" })
	switch {
	case s.denied != nil:
		return verdict{run: next, reason: fmt.Sprintf("the job starts as requested, and cannot continue an earlier attempt, "+
			"because its store may not be searched: %v", s.denied)}
	case len(s.stored) == 0 && s.Attempt != nil:
		return verdict{run: next, reason: fmt.Sprintf("the run in %s has no checkpoint, and begins again", s.Attempt.Dir)}
	case len(s.stored) == 0, len(own) == 0 && s.namesStore:
		return verdict{run: next}
	case s.FromScratch:
		return beginAgain("has checkpoints that --from-scratch ignores")
	case len(own) > 0 && s.Attempt != nil && (i < 0 || last > 0 && own[i].step > last):
		return verdict{from: own[max(i, 0)], conflicts: true}
	case i < 0 && len(own) > 0 && own[0].damaged:
		return beginAgain("has no intact checkpoint of this job")
	case i < 0 && len(own) > 0:
		return beginAgain("has a run with other inputs (changed: %s)", s.nameChange(spec.What, own[0]))
	case i < 0 && s.stored[0].origin == nil:
		return beginAgain("does not record where its run began; `--resume %s` continues that run", s.stored[0].url)
	case i < 0:
		return beginAgain("has a run that began %s; `--resume %s` continues that run", describeOrigin(&s.stored[0]), s.stored[0].url)
	}
	c := own[i]
	v := verdict{from: c, run: c.origin.RunNumber(), warnings: s.compareSources(c)}
	// Even equal examples prove nothing, since a program may read other inputs in any step.
	isSampled := spec.What.HasProgram()
	switch {
	case last > 0 && c.step > last && len(v.warnings) == 0:
		// With the same number, the later steps still belong to the latest run.
		return verdict{run: v.run, reason: fmt.Sprintf("the job stops at step %d and its store is at step %d, so it trains from its start", last, c.step)}
	case last > 0 && c.step > last:
		return beginAgain("is past step %d, where the job stops", last)
	case isSampled && !s.isSameAttempt(c) && (c.hasEnded(last) || c.origin == nil && last == 0):
		return beginAgain("has a result of this job whose inputs can be compared only by a sample; `--resume %s` takes that result", c.url)
	}
	v.reason = fmt.Sprintf("the store has a run of this job, which continues from its newest checkpoint, at step %d", c.step)
	if c.hasEnded(last) {
		v.reason += "; nothing is left to train, and the results are the recorded ones"
	}
	if isSampled {
		v.reason += ". The program's inputs were compared only by a sample; if they have changed, use --from-scratch or a new store"
	}
	return v
}

// listOwn returns the checkpoints that come from the requested origin. The job need not be opened.
func (s *situation) listOwn(w job.What) (own []*storedCheckpoint) {
	for i := range s.stored {
		if c := &s.stored[i]; !s.FromScratch && s.hasOrigin(w, c) {
			own = append(own, c)
		}
	}
	return own
}

func (s *situation) hasOrigin(w job.What, c *storedCheckpoint) bool {
	o := c.origin
	switch {
	case s.Attempt != nil && o.RunNumber() <= s.Attempt.Run:
		// The directory has given up earlier runs.
		return o.RunNumber() == s.Attempt.Run
	case s.namesStore:
		return false
	case o == nil: // what.start is part of the job digest
		return s.Resume == "" && w.Start.From != "" && c.what.Start.From != ""
	case s.Resume == "":
		return o.Resume == "" && (w.Start.From == "") == (c.what.Start.From == "")
	}
	return o.Fork == s.Fork && (o.Resume == s.ResumeName || isSameSource(o.Source, s.resumed))
}

// maxKept limits Origin.Kept, so that an origin stays below checkpoints.MaxOrigin.
const maxKept = 2000

// listKept returns the steps that the retention of a job with this origin must spare: those at
// which an earlier job of any run has ended, or may have. A job that was explicitly asked to resume
// its run supersedes that run's results, except for those that the run already spares.
func (s *situation) listKept(origin checkpoints.Origin, isExplicit bool) (steps []int64) {
	for _, c := range s.stored {
		step := int64(c.step)
		isResult := c.origin == nil || c.origin.End != nil
		isSuperseded := isExplicit && c.origin.RunNumber() == origin.Run
		// A run that writes another run's result again replaces its End, but lists its step.
		isSpared := slices.Contains(origin.Kept, step) || c.origin != nil && slices.Contains(c.origin.Kept, step)
		if isSpared || isResult && !isSuperseded {
			steps = append(steps, step)
		}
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

// isSameAttempt tells whether the request has the directory or the key of a checkpoint's run.
func (s *situation) isSameAttempt(c *storedCheckpoint) bool {
	return s.Attempt != nil || s.Key != "" && c.origin != nil && c.origin.Key == s.Key
}

// nameChange names what distinguishes a job from that of a checkpoint, or returns "".
func (s *situation) nameChange(w job.What, c *storedCheckpoint) string {
	now, was := &w.Program, &c.what.Program
	switch changed := jobdiff.ListChanges(w, c.what); {
	case len(changed) > 0:
		return strings.Join(changed, ", ")
	case w.Digest() != c.digest:
		return "the version of ringleader"
	case !program.SameData(now.DataSample, was.DataSample):
		return "the program's examples"
	case s.isSameAttempt(c): // like --resume, it survives an upgrade of packages
		return ""
	}
	return jobdiff.NameEnvironmentChange(now, was)
}

// hasEnded tells whether a job with this last step, which is 0 if unknown, has succeeded with c.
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
		warnings = append(warnings, fmt.Sprintf("%s %s %s, but the run that continues began with %s; "+
			"to train from another source, use a how.store or --dir without checkpoints", flag, name, present, describeSource(was)))
	}
	compare("--start-from", s.StartName, checkpoints.Source{URL: c.what.Start.From, State: c.what.Start.State}, s.started)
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
