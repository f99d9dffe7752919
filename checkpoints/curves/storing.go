package curves

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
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

// checkpointFiles is the number of files that a generation stores for its checkpoints. A job may
// have a checkpoint every few seconds, so later ones replace the newest file by a longer one.
const checkpointFiles = 100

// Target is where rank 0 stores the curves of a generation.
type Target struct {
	Open       func(ctx context.Context) (checkpoints.Store, error)
	Limit      time.Duration // for one attempt
	Generation ringleader.Generation
	Step       ringleader.Step // after which the generation begins
	Log        *slog.Logger
	Run        int    // see checkpoints.Origin; 0: unknown
	Nonce      string // of the run; empty: unknown
	URL        string // is not used
}

// Storing stores what a Recorder has recorded, in a goroutine of its own.
type Storing struct {
	recorder *Recorder
	history  *history // guarded by recorder.mu
	to       Target
	steps    int           // of this generation; guarded by recorder.mu
	nextFile int           // value of steps for the next signal on due; guarded by recorder.mu
	due      chan struct{} // capacity 1
	end      chan struct{}
	done     chan struct{}
	requests chan request
	failure  error // of the last attempt; others may read it once done is closed

	evaluations, nextEvaluation int // as steps and nextFile

	// used by the goroutine only
	found   bool            // what follows is known
	newest  int64           // number in the name of the newest file
	stored  ringleader.Step // the last one in the store
	follows bool            // the newest file in the store is that of an earlier run

	requested int    // the number of files that requests have caused
	tailName  string // of the file to which the next request adds its steps; empty: none
	tail      []byte // its content
}

// request asks a Storing for the steps up to a checkpoint's.
type request struct {
	step   ringleader.Step
	result chan error // capacity 1
}

// Store starts to store the steps of a generation. The caller must call End.
func (r *Recorder) Store(to Target) *Storing {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.storing = r.startStoring(r.findHistory(), to)
	return r.storing
}

// startStoring starts a Storing. The caller holds mu.
func (r *Recorder) startStoring(h *history, to Target) *Storing {
	s := &Storing{recorder: r, history: h, to: to, nextFile: fileSteps}
	s.due, s.end, s.done = make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	s.requests = make(chan request)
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
	began, timer := time.Now(), time.NewTimer(fileTime)
	defer timer.Stop()
	for ended := false; !ended; {
		select {
		case <-timer.C:
		case <-s.due:
		case <-s.end:
			ended = true
		case r := <-s.requests:
			r.result <- s.storeRequested(r.step)
			continue
		}
		s.failure = s.storeEntries(false)
		if s.failure != nil { // the next attempt has these steps too
			s.to.Log.Warn("store curves", "generation", s.to.Generation, "error", s.failure)
		}
		timer.Reset(max(fileTime, time.Since(began)/fileShare))
	}
}

func (s *Storing) storeRequested(step ringleader.Step) error {
	if s.found && s.stored >= step {
		return nil
	}
	s.requested++
	return s.storeEntries(s.requested > checkpointFiles)
}

func (s *Storing) markDone() {
	r := s.recorder
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unfinished = slices.DeleteFunc(r.unfinished, func(other *Storing) bool { return other == s })
	close(s.done)
}

// storeEntries writes a file with all entries that are not in the store yet. Calls with extends
// that follow each other write the same file, each time with the new entries at its end.
func (s *Storing) storeEntries(extends bool) error {
	if !extends {
		s.tailName, s.tail = "", nil
	}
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
	first, last, now := s.stored+1, s.stored, time.Now()
	if len(steps) > 0 {
		first, last = steps[0].Step, steps[len(steps)-1].Step
	}
	entries := steps
	for _, e := range evaluations {
		entries = append(entries, *e)
	}
	// A run whose number is unknown can tell that it is a new one only at its first step.
	if begins := s.follows || s.to.Run == 0 && first == 1 && len(steps) > 0; !begins {
		first = 0
	}
	name, file := s.tailName, slices.Clip(s.tail)
	if name != "" {
		file = appendEntries(file, entries)
		err = checkpoints.WriteObject(ctx, store, name, file, false)
	} else {
		file = encodeFile(writer{s.to.Run, s.to.Nonce}, first, now, entries)
		name, err = s.writeNewFile(ctx, store, file, now, last)
	}
	if err != nil {
		return err
	}
	if extends {
		s.tailName, s.tail = name, file
	}
	s.stored, s.follows = last, false
	s.forgetEvaluations(evaluations)
	return nil
}

// writeNewFile stores a file under a name that sorts after all others, and returns that name.
func (s *Storing) writeNewFile(ctx context.Context, store checkpoints.Store, file []byte, now time.Time, last ringleader.Step) (string, error) {
	for number := max(now.Unix(), s.newest+1); ; number++ {
		name := fileName(number, s.to.Generation, last)
		err := checkpoints.WriteObject(ctx, store, name, file, true)
		if err == nil {
			s.newest = number
		}
		// Another run may have taken the name since the store was listed.
		if !errors.Is(err, checkpoints.ErrExist) || ctx.Err() != nil {
			return name, err
		}
	}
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
	var newest string
	for _, f := range files {
		if number, step, ok := parseName(f.Name); ok && number > s.newest {
			s.newest, s.stored = number, min(step, s.to.Step)
			newest = f.Name
		}
	}
	isOwn := true
	if newest != "" && s.to.Run != 0 {
		file, err := checkpoints.ReadObject(ctx, store, newest, maxFile)
		if errors.Is(err, checkpoints.ErrUnavailable) {
			return err
		}
		events, damage := decodeFile(file)
		isOther := len(events) > 0 && s.isOtherRun(events[0].writer)
		s.follows = isOther && !s.isOvertakenBy(events[0])
		isOwn = err == nil && damage == nil && !isOther
	}
	s.found = true
	if !isOwn {
		// The name says nothing about this run, so store every step that the worker remembers.
		s.stored = s.to.Step
		if steps, _ := s.entriesAfter(0); len(steps) > 0 {
			s.stored = steps[0].Step - 1
		}
	}
	return nil
}

// isOvertakenBy tells whether another run has stored a file since the steps that this worker
// remembers began. The worker is then late, and must not make TensorBoard end that run's curves.
func (s *Storing) isOvertakenBy(head event) bool {
	steps, _ := s.entriesAfter(0)
	return head.nonce != "" && len(steps) > 0 && head.time > float64(steps[0].Time.UnixMicro())/1e6
}

// isOtherRun tells whether the newest file is known to be of a different run than the target's.
func (s *Storing) isOtherRun(by writer) bool {
	if by.run == s.to.Run && by.nonce == "" && s.to.Nonce != "" {
		// Version 0.12 recorded no nonce, but a file from before step 1 cannot be this run's.
		steps, _ := s.entriesAfter(0)
		return len(steps) > 0 && steps[0].Step == 1 && s.newest < steps[0].Time.Unix()
	}
	return by.run != 0 && by.run != s.to.Run || by.nonce != "" && s.to.Nonce != "" && by.nonce != s.to.Nonce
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
