package debugging

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Question says what Explain looks at.
type Question struct {
	Run     *open.Replayable
	Failure string            // the error of the run's job, if the coordinators know one
	Step    ringleader.Step   // counted from 1; 0: the divergence, or else the largest spike
	Shard   *ringleader.Shard // whose examples are ranked; nil: the worst
	Save    string            // a store for the state before the step; empty: none
	Version string            // of this program, for that checkpoint
}

// Explain replays a run up to a step, and examines that step. It fails as soon as a step
// contradicts what the run has recorded.
func (s *Session) Explain(ctx context.Context, q Question) (*Explanation, error) {
	recorded, err := s.readRecord(ctx, q)
	if err != nil {
		return nil, err
	}
	x := &Explanation{Shards: []Shard{}, Tensors: []Tensor{}, Examples: []Example{}, Ranking: rankingNone}
	x.Step, x.Chosen, err = recorded.chooseStep(q.Step)
	if err != nil {
		return nil, err
	}
	if q.Save != "" {
		if err := s.checkSaveTarget(ctx, q); err != nil {
			return nil, fmt.Errorf("--save %s: %w", q.Save, err)
		}
	}
	x.UsualLoss = findUsualLoss(recorded.losses, x.Step)
	if x.Chosen == chosenAsSpike {
		x.Noise = checkForNoise(recorded.losses, x.Step)
	}
	if err := s.beginBefore(ctx, q.Run, recorded, x.Step); err != nil {
		return nil, err
	}
	start := "the run's start"
	if s.from != nil {
		x.Checkpoint = s.from.URL
		x.FromStep = s.from.Manifest.Step
		start = fmt.Sprintf("the checkpoint of step %d", x.FromStep)
	}
	x.ReplayedSteps = int(x.Step - x.FromStep)
	fmt.Fprintf(s.Notes, "replaying %s from %s\n", countOf(x.ReplayedSteps, "step"), start)

	if s.files, err = q.Run.SelectFiles(ctx, x.Step, &s.Job.What.Program); err != nil {
		return nil, err
	}
	s.hostProbe = q.Run.HostProbe
	s.useStore = func(ctx context.Context, do func(context.Context, checkpoints.Store) error) error {
		return do(ctx, unchangedStore{q.Run.Store})
	}
	progress.Report(ctx, "loading the program", 0, 0)
	hasLoaded := false
	err = s.withTrainer(ctx, s.Job, s.Debug, func(t *trainer) error {
		hasLoaded = true
		return s.replaySteps(ctx, t, q, recorded, x)
	})
	if err != nil && ctx.Err() == nil && !errors.Is(err, errSave) && mayBeRefusedWrite(err.Error()) {
		return nil, refuse("cannot replay the run: %w; %s", err, writeAdvice)
	}
	if err != nil && !hasLoaded && exitcode.Of(ctx, err) == exitcode.Failed {
		return nil, open.WithStoreCode(fmt.Errorf("cannot replay the run: %w", err))
	}
	return x, err
}

const writeAdvice = "a replay may not change your files, and native code does not see its temporary copies; " +
	"if the program has to write to that path, pass --allow-write with its folder"

// mayBeRefusedWrite recognizes how libraries and child programs report a write that Landlock has
// refused, or a file that exists only as a copy. The kernel tells only the writer.
var mayBeRefusedWrite = regexp.MustCompile(`(?i)permission ?(denied|error)|errno\W*13\b|read-?only (database|file)|` +
	`(unable|failed) to (open|create)|cannot be opened|CalledProcessError|no such file|directory .* does not exist`).MatchString

var errSave = errors.New("--save")

// unchangedStore lets a program read what its workers have stored, such as the list of a stream's
// parts, and discards what it writes.
type unchangedStore struct{ checkpoints.Store }

func (unchangedStore) Put(_ context.Context, _ string, body io.ReadSeeker, _ int64, _ []byte, _ bool) error {
	_, err := io.Copy(io.Discard, body) // the caller may hash what is read
	return err
}

func (unchangedStore) Delete(context.Context, string) error { return nil }

// beginBefore makes the session begin at the run's nearest checkpoint before a step, or else where
// the run began.
func (s *Session) beginBefore(ctx context.Context, run *open.Replayable, recorded *record, step ringleader.Step) error {
	for _, f := range run.Checkpoints {
		if f.Step >= step {
			continue
		}
		c, err := s.Opener.Stores.LoadCheckpointWithJob(ctx, open.JoinURL(run.Store.URL(), f.Dir), s.Notes)
		if checkpoints.IsDamage(err) {
			s.note(fmt.Sprintf("skipping %s: %v", f.Dir, err))
			continue
		} else if err != nil {
			return err
		}
		// Old checkpoints do not say which run wrote them.
		if c.Manifest.Job == s.Job.What.Digest() {
			s.from = c
			return nil
		}
	}
	if run.Origin == nil || run.Origin.Source.URL == "" {
		// A job that has continued another one shows that only in its checkpoints. Without a loss
		// to compare, a replay from step 0 could fail like the run, but with other weights.
		if steps := recorded.losses.Steps; run.Origin == nil && step > 1 && (len(steps) == 0 || steps[0] > step) {
			return refuse("the run has no checkpoint and no loss before step %d, and does not record where it began; "+
				"if it has continued another run, explain that one", step)
		}
		return nil
	}

	source := run.Origin.Source
	end, err := s.BeginAt(ctx, source.URL)
	isGone := checkpoints.IsDamage(err) || errors.Is(err, fs.ErrNotExist)
	if isGone && !run.Origin.Fork && findValue(recorded.losses, min(step, recorded.completed)) != nil {
		s.note(fmt.Sprintf("the run has resumed %s, which is gone, so the replay begins at step 0 of the same job", source.URL))
		s.from = nil
		return nil
	} else if err != nil {
		return fmt.Errorf("the run has no checkpoint before step %d, and the checkpoint from which it began cannot be read: %w", step, err)
	}
	end()
	s.Debug.Origin = nil // the run's own store lists the parts of its stream
	s.isFork = run.Origin.Fork
	s.noted.Store(forkNote, true) // it is the run that has forked, not the replay
	switch m := s.from.Manifest; {
	case source.State != "" && source.State != m.State.String():
		return refuse("the run began from %s, which had the state digest %s, and now has %s", source.URL, source.State, m.State)
	case step <= m.Step:
		return refuse("--step %d is before the run, which began after step %d; want a later step, or its source %s", step, m.Step, source.URL)
	}
	return nil
}

// replaySteps trains up to and including x.Step, and fills in x.
func (s *Session) replaySteps(ctx context.Context, t *trainer, q Question, recorded *record, x *Explanation) error {
	cause := s.compareSurroundings(ctx, t, q.Run)
	var got outcome
	var before *checkpoints.State
	for step := x.FromStep + 1; step <= x.Step; step++ {
		progress.Report(ctx, "replaying steps", int(step-x.FromStep-1), x.ReplayedSteps)
		var err error
		if step == x.Step && q.Save != "" { // a job that resumes makes the validation itself
			if before, err = t.Snapshot(nil); err != nil {
				return err
			}
		}
		if t.IsValidationDue() {
			if _, err := t.Validate(ctx, t.group); err != nil {
				return err
			}
		}
		if step == x.Step {
			if err := t.examineStep(ctx, q.Shard, x); err != nil {
				return fmt.Errorf("examine step %d: %w", step, err)
			}
		}
		got, err = t.replayStep(ctx)
		if err != nil {
			return err
		}
		if difference := recorded.findDifference(step, got); difference != "" {
			if mayBeRefusedWrite(got.failure) {
				return errors.New(got.failure)
			}
			return refuse("the replay differs from the run at step %d: %s; %s", step, difference, cause)
		}
		if got.failure != "" && step < x.Step {
			return refuse("--step %d is beyond the job, which has failed at step %d", x.Step, step)
		}
	}
	x.Loss = got.loss
	x.GradientNorm = got.norm
	x.Failure = got.failure
	if x.Step == recorded.failedStep {
		x.RecordedFailure = recorded.failure
		// A worker appends whether it has stored the last good state.
		x.Verified = strings.HasPrefix(x.RecordedFailure+";", x.Failure+";")
	} else {
		x.RecordedLoss = findValue(recorded.losses, x.Step)
		x.Verified = x.Loss != nil && x.RecordedLoss != nil
	}
	if before == nil {
		return nil
	}
	saved, err := s.saveState(ctx, t, q, before)
	if err != nil {
		return open.WithStoreCode(fmt.Errorf("%w %s: %w", errSave, q.Save, err))
	}
	x.Saved = saved
	x.ForkCommand = formatForkCommand(&s.Job, q.Save)
	return nil
}

// replayStep makes one step. An error that would fail the job is part of the outcome.
func (t *trainer) replayStep(ctx context.Context) (outcome, error) {
	r, err := t.Step(ctx, t.group, t.work)
	if err != nil && !training.IsJobError(err) && ctx.Err() == nil && t.StateStep() >= 0 {
		// An error on a GPU is the job's only if it comes back, so workers repeat the step too.
		r, err = t.Step(ctx, t.group, t.work)
	}
	if training.IsJobError(err) && ctx.Err() == nil {
		return outcome{failure: err.Error()}, nil
	} else if err != nil {
		return outcome{}, err
	}
	return outcome{loss: meanOf(r.Loss(), int(r.ValidUsers())), norm: new(Number(r.GradientNorm))}, nil
}

// compareSurroundings notes what is known to differ from the run, and returns the cause to name if
// a step differs. Neither a file's new date nor another processor has to change a result.
func (s *Session) compareSurroundings(ctx context.Context, t *trainer, run *open.Replayable) (cause string) {
	cause = "the data has changed since the run, or the program computes other bits here, as in another numerics class"
	class := run.Numerics
	if numerics.IsCPU(class) && !numerics.AreAlike(class, t.class, true) {
		cause = fmt.Sprintf("this machine is in another numerics class: it has %s, and the run had %s",
			numerics.OfProgram(t.class), numerics.OfProgram(class))
		s.note(cause)
	}
	// The steps are compared in any case.
	before, _ := checkpoints.ReadDataFiles(ctx, run.Store, run.Number)
	if changes := checkpoints.CompareDataFiles(before, checkpoints.DescribeDataFiles(before)); len(changes) > 0 {
		s.note(changes[0].Now.Path + " was modified after the run began")
		return "the data has changed since the run: " + changes[0].Now.Path + " was modified"
	}
	return cause
}
