package curves

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// Dir is the directory of the curves in a run's store.
const Dir = "metrics"

// Rank 0 stores a new file after this time or number of steps, since objects in S3 cannot grow. In
// a long generation a file has a hundredth of the steps, so that a run of weeks has some hundred
// files, and not ten thousand.
const (
	fileTime  = time.Minute
	fileSteps = 1000
	fileShare = 100
)

// Target is where rank 0 stores the curves of a generation.
type Target struct {
	Open       func(ctx context.Context) (checkpoints.Store, error)
	Limit      time.Duration // for one attempt
	Generation ringleader.Generation
	Step       ringleader.Step // after which the generation begins
	Log        *slog.Logger
	Run        int // see checkpoints.Origin; 0: unknown
	// URL names the store. Its files are written in order, without waiting for other stores.
	URL string
}

// Storing stores what a Recorder has recorded, in a goroutine of its own.
type Storing struct {
	recorder *Recorder
	history  *history // guarded by recorder.mu
	to       Target
	before   []*Storing    // must be done before this one writes
	steps    int           // of this generation; guarded by recorder.mu
	nextFile int           // value of steps for the next signal on due; guarded by recorder.mu
	due      chan struct{} // capacity 1
	end      chan struct{}
	done     chan struct{}

	evaluations, nextEvaluation int // as steps and nextFile

	// used by the goroutine only
	found  bool            // what follows is known
	newest int64           // number in the name of the newest file
	stored ringleader.Step // the last one in the store
	kept   ringleader.Step // of the newest checkpoint in the store; its curves stay
}

// Store starts to store the steps of a generation. The caller must call End.
func (r *Recorder) Store(to Target) *Storing {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.storing = r.startStoring(r.findHistory(), to)
	return r.storing
}

// startStoring returns a Storing that waits for the earlier ones of its store, except for that of
// the running generation, which may last for days. The caller holds mu.
func (r *Recorder) startStoring(h *history, to Target) *Storing {
	s := &Storing{recorder: r, history: h, to: to, nextFile: fileSteps}
	s.due, s.end, s.done = make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	for _, earlier := range r.unfinished {
		isSameStore := place.Of(earlier.to.URL) == place.Of(to.URL)
		if isSameStore && earlier != r.storing {
			s.before = append(s.before, earlier)
		}
	}
	r.unfinished = append(r.unfinished, s)
	go s.run()
	return s
}

// End stores the last steps in the background. It returns at once.
func (s *Storing) End() {
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	if s.recorder.storing == s {
		s.recorder.storing = nil
		close(s.end)
	}
}

// StoreNow starts to store the steps and evaluations so far, if the worker is rank 0.
func (r *Recorder) StoreNow() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.storing != nil {
		r.storing.signal()
	}
}

// Wait returns when all steps are stored, or their last attempt has failed. The limits of the
// targets bound the wait. All Storings have ended.
func (r *Recorder) Wait() {
	r.mu.Lock()
	unfinished := slices.Clone(r.unfinished)
	r.mu.Unlock()
	for _, s := range unfinished {
		<-s.done
	}
}

// countStep counts a step. The caller holds the Recorder's mu.
func (s *Storing) countStep() {
	if s.steps++; s.steps < s.nextFile {
		return
	}
	s.nextFile = s.steps + min(max(fileSteps, s.steps/fileShare), maxSteps/2)
	s.signal()
}

// countEvaluation stores an evaluation at once, since no other member remembers it. After the first
// hundred, a file has a hundredth of them. The caller holds the Recorder's mu.
func (s *Storing) countEvaluation() {
	if s.evaluations++; s.evaluations >= s.nextEvaluation {
		s.nextEvaluation = s.evaluations + min(1+s.evaluations/fileShare, maxEvaluations/2)
		s.signal()
	}
}

func (s *Storing) signal() {
	select {
	case s.due <- struct{}{}:
	default: // the goroutine has not read the last signal yet
	}
}

func (s *Storing) run() {
	defer s.markDone()
	for _, earlier := range s.before {
		<-earlier.done
	}
	s.before = nil // frees the histories of earlier jobs
	began, timer := time.Now(), time.NewTimer(fileTime)
	defer timer.Stop()
	for ended := false; !ended; timer.Reset(max(fileTime, time.Since(began)/fileShare)) {
		select {
		case <-timer.C:
		case <-s.due:
		case <-s.end:
			ended = true
		}
		if err := s.storeEntries(); err != nil { // the next attempt has these steps too
			s.to.Log.Warn("store curves", "generation", s.to.Generation, "error", err)
		}
	}
}

func (s *Storing) markDone() {
	r := s.recorder
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unfinished = slices.DeleteFunc(r.unfinished, func(other *Storing) bool { return other == s })
	close(s.done)
}

// storeEntries writes a file with all entries that are not in the store yet.
func (s *Storing) storeEntries() error {
	ctx, cancel := context.WithTimeout(context.Background(), s.to.Limit)
	defer cancel()
	if steps, evaluations := s.entriesAfter(s.stored); len(steps)+len(evaluations) == 0 {
		return nil
	}
	store, err := s.to.Open(ctx)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := s.findNewest(ctx, store); err != nil {
		return err
	}
	steps, evaluations := s.entriesAfter(s.stored)
	if len(steps)+len(evaluations) == 0 {
		return nil
	}
	// The file replaces steps that an earlier generation has stored and this one has made again,
	// and ends the curves. Steps that lead to a later checkpoint in the store stay.
	first, last, now := s.stored+1, s.stored, time.Now()
	if len(steps) > 0 {
		first, last = steps[0].Step, steps[len(steps)-1].Step
	}
	entries := steps
	for _, e := range evaluations {
		entries = append(entries, *e)
	}
	file := encodeFile(s.to.Run, max(first, s.kept+1), now, entries)
	number := max(now.Unix(), s.newest+1)
	for {
		err = checkpoints.WriteObject(ctx, store, fileName(number, s.to.Generation, last), file, true)
		if !errors.Is(err, checkpoints.ErrExist) || ctx.Err() != nil {
			break
		}
		number++ // another run has taken the name since the store was listed
	}
	if err != nil {
		return err
	}
	s.newest, s.stored = number, last
	s.forgetEvaluations(evaluations)
	return nil
}

// findNewest finds the last step that earlier generations have stored. The generation's own members
// remember the steps between that step and their first one.
func (s *Storing) findNewest(ctx context.Context, store checkpoints.Store) error {
	if s.found {
		return nil
	}
	files, err := store.List(ctx, Dir+"/")
	if errors.Is(err, checkpoints.ErrDenied) {
		s.stored = s.to.Step // unknown; this generation's steps are certainly not there
	} else if err != nil {
		return err
	}
	if len(files) > 0 {
		if s.kept, err = findNewestCheckpoint(ctx, store); err != nil {
			return err
		}
	}
	s.found = true
	var newest string
	for _, f := range files {
		if number, step, ok := parseName(f.Name); ok && number > s.newest {
			s.newest, s.stored = number, min(step, s.to.Step)
			newest = f.Name
		}
	}
	if s.stored > 0 && newest != "" && !s.isOwnFile(ctx, store, newest) {
		// The name says nothing about this run, so store every step that the worker remembers.
		s.stored = s.to.Step
		if steps, _ := s.entriesAfter(0); len(steps) > 0 {
			s.stored = steps[0].Step - 1
		}
	}
	return nil
}

// isOwnFile tells whether a stored file is known to count for the target's run.
func (s *Storing) isOwnFile(ctx context.Context, store checkpoints.Store, name string) bool {
	if s.to.Run == 0 {
		return true
	}
	file, err := checkpoints.ReadObject(ctx, store, name, maxFile)
	if err != nil {
		return false
	}
	events, err := decodeFile(file)
	return err == nil && !isOfOtherRun(events, s.to.Run)
}

// findNewestCheckpoint returns the step of the newest complete checkpoint, or 0.
func findNewestCheckpoint(ctx context.Context, store checkpoints.Store) (ringleader.Step, error) {
	found, err := checkpoints.List(ctx, store, "")
	for _, f := range found {
		if f.Committed && path.Dir(f.Dir) == "." {
			return f.Step, nil
		}
	}
	return 0, err
}

// fileName returns a name that TensorBoard takes for a file of events. TensorBoard reads files in
// the order of their names, which begin with a time or, after a clock that was ahead, with a later
// number.
func fileName(number int64, g ringleader.Generation, last ringleader.Step) string {
	return fmt.Sprintf("%s/events.out.tfevents.%010d.generation-%06d.step-%d", Dir, number, g, last)
}

var namePattern = regexp.MustCompile(`^` + Dir + `/events\.out\.tfevents\.(\d{10})\.generation-\d+\.step-(\d+)$`)

// parseName returns the number and the last step in the name of a file.
func parseName(name string) (number int64, last ringleader.Step, ok bool) {
	match := namePattern.FindStringSubmatch(name)
	if match == nil {
		return 0, 0, false
	}
	number, numberErr := strconv.ParseInt(match[1], 10, 64)
	step, stepErr := strconv.ParseInt(match[2], 10, 64)
	return number, ringleader.Step(step), errors.Join(numberErr, stepErr) == nil
}
