// Package debugging trains a program on the terminal, with the engine and the lanes of a worker. It
// needs no coordinator, and stores nothing.
package debugging

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/sources"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Session is a job that a person examines.
type Session struct {
	Opener open.Opener
	Job    job.Spec        // completed by Opener.LoadJob
	Steps  ringleader.Step // the most that are trained; 0: to the job's end
	Debug  program.Debug
	Cache  string    // directory for decoded data sets
	Out    io.Writer // gets results
	Notes  io.Writer

	from  *open.Checkpoint // nil: the job begins at step 0
	noted sync.Map

	// Only a replay sets the fields below.
	// isFork says that from is the source of a fork, even if it has the same job digest.
	isFork bool
	// hostProbe describes the arithmetic of the CPU that has trained the run; empty: unknown.
	hostProbe string
	files     job.StoredFiles // with which the run has made the step
	// useStore is UseStore of training.Host.
	useStore func(context.Context, func(context.Context, checkpoints.Store) error) error
}

// BeginAt makes the session begin at the checkpoint of a run. The caller calls end at last.
func (s *Session) BeginAt(ctx context.Context, runURL string) (end func(), err error) {
	if s.from, err = s.Opener.Stores.LoadCheckpointWithJob(ctx, runURL, s.Notes); err != nil {
		return nil, err
	}
	store, dir, err := s.Opener.Stores.OpenRun(ctx, s.from.URL)
	if err != nil {
		return nil, err
	}
	st := s.from.State
	if st.Frozen, err = checkpoints.ReadFrozen(ctx, store, dir); err == nil && s.from.Job.What.Program.Stream {
		s.Debug.Origin = &program.Origin{What: s.from.Job.What, State: s.from.Manifest.State, Store: store}
		s.Debug.Origin.Positions, err = st.Scalars.Positions.List()
	}
	if err != nil {
		store.Close()
		return nil, err
	}
	return store.Close, nil
}

// trainer is a worker that trains alone, with one lane.
type trainer struct {
	*engine.Engine
	source training.Source
	group  *allreduce.Group
	work   engine.Work
	class  string // the numerics class of this machine's CPU
}

func (s *Session) note(text string) {
	if _, known := s.noted.LoadOrStore(text, true); !known {
		fmt.Fprintln(s.Notes, "note:", text)
	}
}

// withTrainer calls do with a trainer of a job, which has the session's first state.
func (s *Session) withTrainer(ctx context.Context, spec job.Spec, debug program.Debug, do func(*trainer) error) error {
	secrets, err := job.ReadSecrets(spec.How.Secrets, s.Opener.Environment)
	if err != nil {
		return err
	}
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	if err != nil {
		return err
	}
	defer dev.Close()
	log := slog.New(slog.DiscardHandler)
	o := sources.Opener{
		Device: dev, CacheDir: s.Cache, Log: log, Programs: true, ProgramDevice: spec.How.Device,
		Environment: s.Opener.Environment, Debug: &debug,
	}
	t := &trainer{class: dev.Class()}
	host := training.Host{
		OpenStore: s.Opener.Stores.OpenStore, UseStore: s.useStore, Log: log, Secrets: secrets, Note: s.note,
		HostProbe: s.hostProbe, Files: s.files,
	}
	if t.source, err = o.Open(ctx, spec, host); err != nil {
		return err
	}
	defer t.source.Close()
	for shard := range spec.What.Shards {
		t.work.Shards = append(t.work.Shards, ringleader.Shard(shard))
	}
	if t.Engine, err = engine.Open(engine.Config{What: spec.What, Source: t.source, Device: dev}); err != nil {
		return err
	}
	defer t.Close()
	if t.group, err = allreduce.NewGroup(allreduce.DefaultConfig(), nil, nil); err != nil {
		return err
	}
	defer t.group.Close(nil)
	if err := s.loadState(ctx, t, &spec.What); err != nil {
		return err
	}
	return do(t)
}

const forkNote = "the checkpoint is of another job, so this one goes on as a fork"

// loadState forks a checkpoint of another job, such as the same with one more breakpoint().
func (s *Session) loadState(ctx context.Context, t *trainer, w *job.What) error {
	if s.from == nil {
		return t.InitialiseState()
	}
	st, source := *s.from.State, &s.from.Job.What
	if st.Job == w.Digest() && !s.isFork {
		return t.LoadState(&st)
	}
	s.note(forkNote)
	if source.Reduction != w.Reduction {
		st.Exponents = nil
	}
	notes, err := t.ForkState(ctx, training.Fork{State: &st, Digest: s.from.Manifest.State, Source: source, Reseeded: source.Seed != w.Seed})
	for _, text := range notes {
		s.note(text)
	}
	return err
}

// train makes the session's steps with their validations, and writes a line for each.
func (s *Session) train(ctx context.Context, t *trainer, out io.Writer) error {
	stopAt := ringleader.Step(0)
	if s.Steps > 0 {
		stopAt = t.StateStep() + s.Steps
	}
	for t.StateStep() < t.LastStep(stopAt) {
		if t.IsValidationDue() {
			v, err := t.Validate(ctx, t.group)
			if err != nil {
				return err
			}
			if fmt.Fprintf(out, "validation at step %d: %s\n", v.Step, v.Text); v.Stopped != "" {
				fmt.Fprintln(out, "stopped early:", v.Stopped)
				return nil
			}
		}
		r, err := t.Step(ctx, t.group, t.work)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "step %d: loss %.6g, gradient norm %.4g\n", t.StateStep(), r.Loss()/float64(r.ValidUsers()), r.GradientNorm)
	}
	return nil
}

// Run trains the job, evaluates its last state, and writes that state's digest.
func (s *Session) Run(ctx context.Context) error {
	return s.withTrainer(ctx, s.Job, s.Debug, func(t *trainer) error {
		if err := s.train(ctx, t, s.Out); err != nil {
			return err
		}
		if t.source.Model().EvaluatesLast {
			evaluate, err := t.BeginEvaluation(ctx)
			if err != nil {
				return err
			}
			e, err := evaluate(ctx)
			if err != nil {
				return fmt.Errorf("evaluate step %d: %w", t.StateStep(), err)
			}
			fmt.Fprintf(s.Out, "evaluation at step %d: %s\n", t.StateStep(), e.Text)
		}
		digest := t.FullDigest()
		if err := t.CheckMemory(); err != nil {
			return err
		}
		_, err := fmt.Fprintf(s.Out, "state digest at step %d: %s\n", t.StateStep(), digest)
		return err
	})
}

// readWeights returns copies of the model's tensors of float32.
func (t *trainer) readWeights() (weights []checkpoints.RawTensor, err error) {
	st, err := t.Snapshot(nil)
	if err != nil {
		return nil, err
	}
	for _, x := range st.ModelTensors() {
		if x.Type == safetensors.F32 {
			x.Data = append([]byte(nil), x.Data...)
			weights = append(weights, x)
		}
	}
	return weights, nil
}
