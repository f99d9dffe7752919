package program

import (
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// The update of a trainer runs its hooks. They may validate for hours, and log figures of their
// machine: see program/DESIGN.md. The caller of each method in this file holds mu.

// makeUpdate applies the gradient. If the update validates, a stop or a failure leaves the state
// as it was.
func (k *keeper) makeUpdate(ctx context.Context, u training.Update, request pyproc.UpdateRequest) (answer published, err error) {
	defer k.dropCopy()
	ctx = context.WithoutCancel(ctx)
	if err := k.raiseObjections(); err != nil {
		return published{isUndone: true}, err
	}
	defer func() {
		if err == nil {
			err = k.takeObjections(ctx, u, &answer)
		}
	}()
	var coming struct{ Validates bool }
	if p := k.source.program; p.Trainer && p.Evaluates && u.Await != nil {
		if err := k.change(ctx, pyproc.ForeseeRequest{Step: request.Step}, &coming); err != nil {
			return answer, err
		}
	}
	if !coming.Validates {
		return k.applyUpdate(ctx, u, request)
	}
	if err := k.copyState(ctx); err != nil {
		return answer, err
	}
	// A member that has finished goes back too, so that the gang has one state.
	if stop := u.Await(func(ctx context.Context) { answer, err = k.applyUpdate(ctx, u, request) }); stop != nil {
		err = stop
	}
	if err != nil {
		if lost := k.renewProcess(ctx); lost != nil {
			return answer, lost
		}
		answer.isUndone = true
	}
	return answer, err
}

// takeObjections leaves the objections to an update for the next one. The last update has none
// after it, so they undo it. It is checked, and thus has a copy of the state.
func (k *keeper) takeObjections(ctx context.Context, u training.Update, answer *published) error {
	if u.Rehearsal {
		return nil
	}
	k.objections = append(k.objections, answer.Objections...)
	if u.Step+1 != k.source.program.steps || k.safe == nil {
		return nil
	}
	if err := k.keepHookFiles(ctx); err != nil {
		return err
	}
	err := k.raiseObjections()
	if err != nil {
		if lost := k.renewProcess(ctx); lost != nil {
			return lost
		}
		answer.isUndone = true
	}
	return err
}

func (k *keeper) raiseObjections() error {
	err := k.source.program.judgeLate(k.objections...)
	if err == nil {
		k.objections = nil
	}
	return err
}

// checksUpdate tells whether a new process repeats an update. Step 0 is checked before members
// compare what they have written. No state has a rehearsal's.
func (k *keeper) checksUpdate(u training.Update) bool {
	return !u.Rehearsal && (k.repeatsLostUpdate(u.Step) || u.Step == 0 || u.Last || k.source.program.isChecked(u.Step))
}

// applyUpdate makes an update, and repeats it if the step is checked.
func (k *keeper) applyUpdate(ctx context.Context, u training.Update, request pyproc.UpdateRequest) (answer published, err error) {
	p, grad := k.source.program, device.SharedFile(u.Device, u.Grad)
	if k.checksUpdate(u) {
		return k.updateTwice(ctx, request, grad)
	}
	request.HasMean = u.WriteGrad != nil
	began := time.Now()
	if answer, err = k.sendUpdate(ctx, request, grad); err == nil {
		p.recordShard(time.Since(began))
	}
	return answer, err
}

// sendUpdate is change for an update, which the end of ctx interrupts.
func (k *keeper) sendUpdate(ctx context.Context, request pyproc.UpdateRequest, grad *os.File) (answer published, err error) {
	p := k.source.program
	o := pyproc.CallOptions{Timeout: p.stepTimeout(), Validation: new(p.options.evaluationLimits()), Files: []*os.File{grad}}
	if err = k.call(ctx, request, &answer, o); err != nil {
		k.endProcess()
	}
	return answer, err
}

// blankUnsteady takes logged values and packages' bookkeeping out of the state if they differ
// between the members, or between the two runs of a checked update.
func (k *keeper) blankUnsteady(ctx context.Context, u training.Update, answer *published) error {
	request := pyproc.BlankRequest{Names: k.listUnsteadyLogs(u, answer), Attributes: listUnsteadyAttributes(u, answer)}
	if len(request.Names)+len(request.Attributes) == 0 {
		return nil
	}
	var blanked published
	err := k.change(ctx, request, &blanked)
	answer.Hash, answer.View, answer.Notes = blanked.Hash, blanked.View, append(answer.Notes, blanked.Notes...)
	return err
}

// listUnsteadyLogs returns the same names on all members.
func (k *keeper) listUnsteadyLogs(u training.Update, answer *published) (unsteady []string) {
	names := slices.Sorted(maps.Keys(answer.Logged))
	if len(names) == 0 {
		return nil
	}
	// For the model, and then for each name: a hash, and the members that know it as unsteady.
	own := []int64{int64(answer.ModelHash), 1}
	for _, name := range names {
		own = append(own, int64(counter.Key(answer.Logged[name], counter.Program)), 0)
		if k.unsteady[name] {
			own[len(own)-1] = 1
		}
	}
	sums := own
	if u.Sum != nil {
		// The state outlasts a broken ring. The next generation compares the members' states.
		if all, err := u.Sum(slices.Clone(own)); err == nil {
			sums = all
		}
	}
	members := sums[1]
	if sums[0] != members*own[0] {
		return nil // a member has a fault, which the next comparison of the states finds
	}
	for i, name := range names {
		if at := 2 + 2*i; sums[at] != members*own[at] || sums[at+1] > 0 {
			unsteady, k.unsteady[name] = append(unsteady, name), true
		}
	}
	return unsteady
}
