package program

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/curves"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/training"
)

// Source implements training.Source with an opened program.
type Source struct {
	program *Program
	sampler *Sampler
	model   training.Model

	mu sync.Mutex // of the fields below
	// by shard of the step failedStep: how often this machine could not compute it
	failures   map[ringleader.Shard]int
	failedStep ringleader.Step
}

var _ training.Source = (*Source)(nil)

// OpenSource opens a program for a worker. It compares the program with what was found when the job
// was submitted.
func OpenSource(ctx context.Context, o Options) (*Source, error) {
	p, err := Open(ctx, o)
	if err != nil {
		return nil, asTrainingError(err)
	}
	if err := p.compare(&o.What); err != nil {
		p.Close()
		return nil, err
	}
	s := &Source{program: p, sampler: NewSampler(o.What, p.Examples)}
	s.sampler.heartbeat = o.Heartbeat
	tensors := p.ModelTensors()
	spans, _ := cutSpans(tensors)
	s.model = training.Model{
		Tensors: tensors, Spans: spans, Steps: s.sampler.Steps(),
		SharedMemory:  true,
		Outliers:      true,
		EvaluatesLast: p.Evaluates,
		StateSettings: "the size of the program's network", ShardSettings: "what.examples_per_shard",
		EarlyOverflow: "lower what.examples_per_shard",
	}
	return s, nil
}

// compare refuses a program that is not the one which was submitted.
func (p *Program) compare(w *job.What) error {
	file := filepath.Base(w.Program.File)
	if p.Examples != w.Program.Examples {
		return fmt.Errorf("%s: dataset has %d examples on this worker, and had %d where the job was submitted; give all workers the same data", file, p.Examples, w.Program.Examples)
	}
	if p.Fingerprint != w.DataDigest {
		return fmt.Errorf("%s: examples, first parameters or constants differ on this worker: digest %s, and %s where the job was submitted; give all workers the same data and files", file, p.Fingerprint, w.DataDigest)
	}
	if here := p.Numerics(); here != w.Program.Numerics && w.Mixed != "allow" {
		return fmt.Errorf("how.python: this worker computes other bits: %s, and %s where the job was submitted; want the same versions and the same kind of processor, or what.mixed: allow", here, w.Program.Numerics)
	}
	return nil
}

// Numerics names what decides the bits of gradients: versions, and a hash of the first gradient.
func (p *Program) Numerics() string { return p.Versions + " gradient " + p.Gradient }

// ModelTensors returns the parameters as the trainer sees them. Weight decay applies to matrices
// and larger tensors.
func (p *Program) ModelTensors() []training.Tensor {
	var list []training.Tensor
	for _, t := range p.Tensors {
		list = append(list, training.Tensor{
			Name: t.Name, Shape: t.Shape, Offset: training.SizeOf(list),
			Decay: len(t.Shape) > 1 && !t.Statistic, Statistic: t.Statistic,
		})
	}
	return list
}

// asTrainingError tells the trainer whether other workers would get the same error.
func asTrainingError(err error) error {
	if failed := (*Error)(nil); errors.As(err, &failed) && !failed.Local {
		return &training.JobError{Err: err}
	}
	return err
}

// Model implements training.Source.
func (s *Source) Model() training.Model { return s.model }

// Init implements training.Source.
func (s *Source) Init(params []float32) error {
	first := s.program.FirstParameters()
	if len(first) != 4*len(params) {
		return fmt.Errorf("initialise %d parameters: the program has %d bytes", len(params), len(first))
	}
	// Go cannot interrupt a copy. One of gigabytes would hold up the garbage collector, and with it
	// all goroutines, for longer than the worker's lease.
	to := littleendian.Bytes(params)
	for chunk := range slices.Chunk(first, 1<<20) {
		to = to[copy(to, chunk):]
	}
	return nil
}

// OpenShards does nothing: the program has opened its whole data set.
func (s *Source) OpenShards(context.Context, ...ringleader.Shard) error { return nil }

// CloseOthers does nothing.
func (s *Source) CloseOthers(...ringleader.Shard) error { return nil }

// OpenLane implements training.Source.
func (s *Source) OpenLane(l training.Lane) (training.Gradients, error) {
	params, grad := device.SharedFile(l.Device, l.Params), device.SharedFile(l.Device, l.Grad)
	if params == nil || grad == nil {
		return nil, fmt.Errorf("what.program: other processes cannot map memory of %s; want how.device cpu", l.Device.Name())
	}
	return &gradients{s, s.program.NewLane(params, grad)}, nil
}

// Evaluate calls the program's evaluate. The first of its numbers is the score.
func (s *Source) Evaluate(ctx context.Context, params []checkpoints.Tensor) (e training.Evaluation, err error) {
	if !s.program.Evaluates {
		return e, errors.New("the program has no function evaluate")
	}
	numbers, err := s.program.Evaluate(ctx, params)
	if err != nil || len(numbers) == 0 {
		return e, err
	}
	var texts []string
	e.Score, e.Figures = numbers[0].Value, map[string]float64{}
	for _, n := range numbers {
		texts = append(texts, fmt.Sprintf("%s %.4g", n.Name, n.Value))
		if !curves.IsScore(n.Name) {
			n.Name = "evaluated " + n.Name // the job has another curve of this name
		}
		e.Figures[n.Name] = n.Value
	}
	e.Text = strings.Join(texts, ", ")
	return e, nil
}

// Evaluates tells whether the program has a function evaluate.
func (s *Source) Evaluates() bool { return s.program.Evaluates }

// NewEmbedder is Program.NewEmbedder.
func (s *Source) NewEmbedder(ctx context.Context, params []checkpoints.Tensor) (*Embedder, error) {
	return s.program.NewEmbedder(ctx, params)
}

// Close implements training.Source.
func (s *Source) Close() { s.program.Close() }

// gradients implements training.Gradients with a lane.
type gradients struct {
	source *Source
	*Lane
}

// Gradient implements training.Gradients.
func (g *gradients) Gradient(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final,
) (training.Result, error) {
	indices, err := g.source.sampler.drawIndices(ctx, step, s)
	if err != nil {
		return training.Result{}, err
	}
	res := training.Result{Examples: len(indices), Tokens: len(indices), Ledger: Ledger(indices, step)}
	if len(indices) == 0 {
		return res, nil
	}
	if g.failure != nil && s > g.failedShard {
		return res, g.failure // only the first failure is shown, and each may take long
	}
	known := 0 // spans; a process that died may have completed some
	var early func(span int)
	if final != nil {
		early = func(span int) {
			if span == known {
				final(span)
				known++
			}
		}
	}
	answer, err := g.Lane.Gradient(ctx, step, s, indices, early)
	if err != nil {
		if err = g.source.explainFailure(err, step, s); training.IsJobError(err) {
			g.failure, g.failedShard = err, s
		}
		return res, err
	}
	res.Loss, res.Count = math.Float64frombits(answer.Loss), answer.Count
	for ; final != nil && known < len(g.source.model.Spans); known++ {
		final(known)
	}
	return res, nil
}

// maxFailures is how often this machine may fail to compute a shard until the program is to blame.
// After fewer failures the coordinators have given the shard to other machines, if there are any.
const maxFailures = 4

// explainFailure tells the trainer why a shard has no gradient.
func (s *Source) explainFailure(err error, step ringleader.Step, shard ringleader.Shard) error {
	failed := (*Error)(nil)
	if !errors.As(err, &failed) || !failed.Local {
		return asTrainingError(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failures == nil || s.failedStep != step {
		s.failures, s.failedStep = map[ringleader.Shard]int{}, step
	}
	if s.failures[shard]++; s.failures[shard] < maxFailures {
		return err
	}
	return &training.JobError{Err: err}
}
