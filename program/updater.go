package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training/offload"
)

// updater is the executor of a job with how.update: device, and implements offload.Updater. Its
// process may have the only current copy of the state. So no context interrupts a call, and the
// state is saved before the process is replaced.
type updater struct {
	*forkedExecutor
	*trust
	source *Source

	mu       sync.Mutex // of the process and the fields below; held during a call
	vectors  []*os.File // of the host
	hash     uint64     // of the current state
	isLoaded bool       // the process has the current state
	isAhead  bool       // the host does not have it
	isLost   atomic.Bool
}

var _ offload.Updater = (*updater)(nil)

// Reset implements offload.Updater.
func (u *updater) Reset(vectors []*os.File, hash uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.vectors, u.hash, u.isLoaded, u.isAhead = vectors, hash, false, false
	u.isLost.Store(false)
}

// Holds implements offload.Updater.
func (u *updater) Holds() bool { return !u.isLost.Load() }

// Hash implements offload.Updater.
func (u *updater) Hash() (uint64, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	err := errNoState
	if u.isLoaded {
		var answer pyproc.Offloaded
		if answer, err = u.ask(pyproc.HashVectorsRequest{}); err == nil {
			return answer.Hash, nil
		}
	}
	if u.Holds() {
		return 0, offload.ErrOnHost
	}
	return 0, err
}

// Save implements offload.Updater.
func (u *updater) Save() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.save()
}

func (u *updater) save() error {
	if !u.isAhead {
		return nil
	}
	if !u.Holds() {
		return errNoState
	}
	_, err := u.ask(pyproc.SaveVectorsRequest{}, u.vectors...)
	u.isAhead = err != nil
	return err
}

// Update implements offload.Updater.
func (u *updater) Update(update offload.Update) (uint64, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	var answer pyproc.Offloaded
	err := u.load(context.Background())
	if err == nil && u.isLoaded {
		s := update.Scalars
		request := pyproc.UpdateVectorsRequest{Rule: s.Rule, Scalars: s.Common, Ends: s.Ends, ByRun: s.ByRun, HasMean: update.HasMean}
		request.Parts = []string{asPart(update.Statistics)}
		answer, err = u.ask(request)
	}
	if err != nil {
		return 0, u.source.explainFailure(fmt.Errorf("step %d: %w", update.Step+1, err), update.Step, updateShard)
	}
	if !u.isLoaded {
		return 0, offload.ErrOnHost
	}
	u.results.Add(1)
	u.hash, u.isAhead = answer.Hash, !update.IsRepeated
	return u.hash, nil
}

// Distrust implements offload.Updater. The next process reads the parameters from the host.
func (u *updater) Distrust(step ringleader.Step, difference string) {
	u.trust.Distrust(step, difference)
	u.close()
}

// load starts the process if necessary, and gives it the state unless the host does the updates.
func (u *updater) load(ctx context.Context) error {
	if !u.Holds() {
		return errNoState
	}
	if err := u.start(ctx); err != nil || u.isLoaded || u.isOver.Load() {
		return err
	}
	answer, err := u.ask(pyproc.LoadVectorsRequest{}, u.vectors...)
	switch {
	case err != nil:
		return err
	case answer.Declined != "":
		u.followRefusal("the optimizer's update", answer.Declined)
	case answer.Hash != u.hash:
		u.isLost.Store(true) // the host's copy may be the damaged one
		return u.endProcess(&Error{Text: "the parameters or moments changed on their way to the GPU", Local: true})
	default:
		u.isLoaded = true
	}
	return nil
}

// ask sends a request about the vectors, and ends the process if it fails.
func (u *updater) ask(request pyproc.Request, files ...*os.File) (answer pyproc.Offloaded, err error) {
	if err = u.send(request, &answer, pyproc.CallOptions{Timeout: u.program.stepTimeout(), Files: files}); err != nil {
		err = u.endProcess(err)
	}
	return answer, err
}

func (u *updater) send(request pyproc.Request, answer any, o pyproc.CallOptions) error {
	o.Files = slices.Concat([]*os.File{u.grad}, o.Files)
	return callProcess(context.Background(), u.process, request, answer, o)
}

// endProcess ends the process after an error, unless it has ended, and explains the error.
func (u *updater) endProcess(err error) error {
	if u.isLoaded = false; u.isAhead {
		u.isLost.Store(true)
	}
	if u.process == nil {
		return err
	}
	return u.endAfter(context.Background(), err)
}

func (u *updater) compute(ctx context.Context, request pyproc.Request, answer any, o pyproc.CallOptions) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := u.load(ctx); err != nil {
		return err
	}
	err := u.send(request, answer, o)
	if isRetryable(err) {
		_ = u.save() // fails if the GPU is broken, about which err says more
	} else if err == nil || errors.As(err, new(*Error)) {
		return err
	}
	return u.endProcess(err)
}

// repeat saves the state first, since the new process reads the host's parameters.
func (u *updater) repeat(ctx context.Context, request pyproc.ShardRequest, timeout pyproc.Timeout) error {
	if err := u.Save(); err != nil {
		return err
	}
	return u.forkedExecutor.repeat(ctx, request, timeout)
}

func (u *updater) prepareRetry(context.Context) error { return u.Save() }

func (u *updater) canRetry(error) bool { return !u.isRunning() && u.Holds() }

func (u *updater) isRunning() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.forkedExecutor.isRunning()
}

func (u *updater) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.forkedExecutor.close()
	_ = u.endProcess(nil)
}
