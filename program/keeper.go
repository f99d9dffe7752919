package program

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/training"
)

// keeper implements training.Keeper with a process that holds the model and the program's own
// optimizer. On a CPU the process publishes the model in memory that the lanes read. On a GPU it is
// alone: it also computes the shards, so that the GPU has one copy of the model.
type keeper struct {
	source *Source
	memory *os.File // with the model; nil: the process is alone

	mu      sync.Mutex // of the fields below; held during a call
	process *process   // nil: the state is lost
	kept    training.Kept
	// what the next replay computes again, if the process is alone
	repeats map[ringleader.Shard]shardRequest
	rows    *rowsRequest    // of the coming update, for its replay; nil: the model has no tables
	safe    *os.File        // a copy of the state, if the process is alone; may be nil
	step    ringleader.Step // after the last update

	holds    atomic.Bool // process is not nil
	settings atomic.Pointer[settings]
}

// settings are what the lanes need beside the memory of the model.
type settings struct {
	text json.RawMessage // only Python reads it
	// see cutSpans
	ranges []training.Span
	spans  []int
}

// published is the answer of a process that has written a state.
type published struct {
	Hash     uint64
	Summed   []Tensor // nil: as before, and so are the settings
	Settings json.RawMessage
	Rate     *float64
	Notes    []string
	Norm     float64         // see training.Kept.RowsNorm
	Proof    json.RawMessage // of an update that is checked
	Restart  bool            // a fork has left more in the process than its state
}

// updateRequest asks for an update.
type updateRequest struct {
	Op          string            `json:"op"`
	Step        uint64            `json:"step"`
	Seed        uint64            `json:"seed"`
	Shards      []json.RawMessage `json:"shards"`  // the extras of the shards that have examples
	Count       int64             `json:"count"`   // see training.Update
	Check       bool              `json:"check"`   // the answer must have a proof
	Want        json.RawMessage   `json:"want"`    // the proof of another process; nil: none
	Metrics     map[string]uint64 `json:"metrics"` // see packMetrics; nil: no validation
	attachments                   // the buffers that joint_loss has written
}

// KeeperName is the name in ps of the process that holds the state of a program with its own
// optimizer.
const KeeperName = "ringleader-keep"

// updateShard stands for the update where shards have numbers.
const updateShard ringleader.Shard = -1

var errNoState = errors.New("the process that held the program's state has ended")

func newKeeper(s *Source) (k *keeper, err error) {
	k = &keeper{source: s, repeats: map[ringleader.Shard]shardRequest{}}
	if s.program.options.isOnHost() {
		k.memory, err = memoryFile("model")
	}
	return k, err
}

// isAlone tells whether the keeper's process also computes the shards. k may be nil.
func (k *keeper) isAlone() bool { return k != nil && k.memory == nil }

// Holds implements training.Keeper.
func (k *keeper) Holds() bool { return k.holds.Load() }

// Restore implements training.Keeper.
func (k *keeper) Restore(ctx context.Context, st *checkpoints.OwnState) (training.Kept, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if st == nil && k.source.start != nil {
		var err error
		if st, err = k.source.start(); err != nil {
			return training.Kept{}, &training.JobError{Err: err}
		}
	}
	if err := k.source.program.recallTables(ctx, st); err != nil {
		return training.Kept{}, asTrainingError(err)
	}
	return k.loadState(ctx, st)
}

// loadState is startProcess for a state of this process. The caller holds mu.
func (k *keeper) loadState(ctx context.Context, st *checkpoints.OwnState) (training.Kept, error) {
	var file *os.File
	if st != nil {
		var err error
		if file, err = k.source.program.shareState(st); err != nil {
			return training.Kept{}, err
		}
		defer file.Close()
	}
	k.dropCopy()
	err := k.startProcess(ctx, file, nil)
	return k.kept, k.explain(err)
}

// startProcess replaces the process by one that loads a state, or begins with the first one if
// state is nil. The old process ends first, so that a GPU never holds two.
func (k *keeper) startProcess(ctx context.Context, state *os.File, fork *forkRequest) (err error) {
	k.endProcess()
	p := k.source.program
	if k.process, err = p.fork(ctx); err != nil {
		return err
	}
	constants := map[string]string{}
	for _, c := range p.Constants {
		if c.Bytes() >= checkpoints.SharedBytes {
			constants[c.Name] = c.SHA256
		}
	}
	request := map[string]any{
		"op": "start", "job": p.options.What.Digest().String(), "constants": constants,
		"name": KeeperName, "alone": k.isAlone(), "restore": state != nil, "fork": fork,
	}
	var answer published
	k.process.starting = true
	files := slices.DeleteFunc([]*os.File{k.memory, state}, func(f *os.File) bool { return f == nil })
	if err := k.change(ctx, request, &answer, files...); err != nil {
		return err
	}
	k.follow(answer)
	k.holds.Store(true)
	if answer.Restart {
		return k.restartProcess(ctx)
	}
	return nil
}

func (k *keeper) endProcess() {
	k.holds.Store(false)
	if k.process != nil {
		k.process.end()
		k.process = nil
	}
}

// call sends a request. The end of ctx does not interrupt it, because that would end the process.
// The caller holds mu.
func (k *keeper) call(ctx context.Context, request, answer any, files ...*os.File) error {
	if k.process == nil {
		return errNoState
	}
	ctx = context.WithoutCancel(ctx)
	k.process.patience = k.source.program.findPatience()
	err := k.process.call(ctx, request, answer, files...)
	k.process.starting = false
	if err != nil && !errors.As(err, new(*Error)) {
		k.holds.Store(false)
		err, k.process = k.process.endAfter(ctx, err), nil
	}
	return err
}

// repeatInReplay makes the next replay compute a shard again: the GPU holds only one process.
func (k *keeper) repeatInReplay(request shardRequest) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.repeats[request.Shard] = request
}

// change is call for a request whose failure leaves no state.
func (k *keeper) change(ctx context.Context, request, answer any, files ...*os.File) error {
	err := k.call(ctx, request, answer, files...)
	if err != nil {
		k.endProcess()
	}
	return err
}

// follow records a state that the process has published.
func (k *keeper) follow(answer published) {
	for _, text := range answer.Notes {
		k.source.program.note(text)
	}
	k.kept.Hash, k.kept.HasRate, k.kept.RowsNorm = answer.Hash, answer.Rate != nil, answer.Norm
	if k.kept.LearningRate = 0; answer.Rate != nil {
		k.kept.LearningRate = *answer.Rate
	}
	if answer.Summed != nil {
		next := &settings{text: answer.Settings}
		k.kept.Tensors = layOutTensors(answer.Summed)
		k.kept.Spans, next.spans = cutSpans(k.kept.Tensors)
		next.ranges = k.kept.Spans
		k.settings.Store(next)
	}
}

// Update implements training.Keeper.
func (k *keeper) Update(ctx context.Context, u training.Update) (training.Kept, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.source.program
	request := updateRequest{Op: "update", Step: uint64(u.Step), Seed: seedOf(&p.options.What, uint64(u.Step)), Count: u.Count}
	request.Metrics = packMetrics(u.Metrics)
	k.dropCopy()
	p.forgetTables() // before the first replay, which then refuses an optimizer that needs them
	if p.Joint {
		request.attach([]string{k.source.joint.buffers})
	}
	for _, extra := range u.Extras {
		if extra != "" {
			request.Shards = append(request.Shards, json.RawMessage(extra))
		}
	}
	var answer published
	var err error
	grad := device.SharedFile(u.Device, u.Grad)
	// Step 0 is checked before members compare what they have written.
	if u.Step == 0 || u.Last || p.isChecked(u.Step) {
		answer, err = k.updateTwice(ctx, request, grad)
	} else {
		began := time.Now()
		if err = k.change(ctx, request, &answer, grad); err == nil {
			p.recordShard(time.Since(began))
		}
	}
	if err != nil {
		return k.kept, k.source.explainFailure(fmt.Errorf("step %d: %w", u.Step+1, err), u.Step, updateShard)
	}
	k.follow(answer)
	k.step = u.Step + 1
	return k.kept, nil
}

// Hash implements training.Keeper.
func (k *keeper) Hash(ctx context.Context) (uint64, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var answer published
	err := k.change(ctx, map[string]any{"op": "hash"}, &answer)
	return answer.Hash, k.explain(err)
}

// Dump implements training.Keeper.
func (k *keeper) Dump(ctx context.Context) (*checkpoints.OwnState, *checkpoints.Frozen, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.source.program
	var present checkpoints.Outline
	file, err := k.dumpState(ctx, true, &present)
	if err != nil {
		return nil, nil, k.explain(err)
	}
	defer file.Close()
	st, err := p.readState(file)
	if err != nil {
		return nil, nil, err
	}
	frozen := p.frozenBeside(st.Model) // its outline has a beginning
	frozen.Outline.Extra = present.Extra
	return st, frozen, nil
}

// dumpState returns a file with the state. Unless it is whole, it lacks the optimizer.
// outline, which may be nil, gets the present extra states of the layers.
func (k *keeper) dumpState(ctx context.Context, whole bool, outline *checkpoints.Outline) (*os.File, error) {
	file, err := memoryFile("state")
	if err != nil {
		return nil, err
	}
	request := map[string]any{"op": "dump", "whole": whole, "outline": outline != nil && len(k.source.program.Outline.Extra) > 0}
	if err := k.change(ctx, request, &outline, file); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// BeginEvaluation implements training.Keeper. A process that is alone calls evaluate itself, and
// the training waits.
func (k *keeper) BeginEvaluation(ctx context.Context) (func(context.Context) (training.Evaluation, error), error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, step := k.source, training.StepOf(ctx)
	if k.isAlone() && s.program.Evaluates {
		return k.evaluateHere(ctx, step)
	}
	file, err := k.dumpState(ctx, false, nil)
	if err != nil {
		return nil, k.explain(err)
	}
	return func(ctx context.Context) (training.Evaluation, error) {
		defer file.Close()
		return s.evaluateFile(training.WithStep(ctx, step), file)
	}, nil
}

func (k *keeper) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.endProcess()
	k.dropCopy()
	if k.memory != nil {
		k.memory.Close()
	}
}
