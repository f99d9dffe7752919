package program

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

var _ training.Examiner = (*gradients)(nil)

// ExamineShard implements training.Examiner.
func (g *gradients) ExamineShard(ctx context.Context, step ringleader.Step, s ringleader.Shard) (training.Result, error) {
	request, err := g.prepareExamination(ctx, opGradient, step, s)
	if err != nil || request == nil {
		return training.Result{}, err
	}
	var answer shardAnswer
	err = g.executor.compute(ctx, pyproc.ExamineShardRequest(*request), &answer, pyproc.CallOptions{})
	if err != nil {
		return training.Result{}, asTrainingError(err)
	}
	return g.source.finishShard(request, answer)
}

// ExamineExamples implements training.Examiner.
func (g *gradients) ExamineExamples(ctx context.Context, step ringleader.Step, s ringleader.Shard, backward bool) ([]training.Example, error) {
	// Unlike opGradient, opEncode needs no result of a joint loss.
	request, err := g.prepareExamination(ctx, opEncode, step, s)
	if err != nil || request == nil {
		return nil, err
	}
	var answer struct {
		Examples []struct {
			Index       int64
			Part        *int
			Loss        uint64 // bits of a float64
			Count       int
			BadGradient bool `json:"bad_gradient"`
			Key, Error  string
		}
	}
	err = g.executor.compute(ctx, pyproc.ExamineExamplesRequest{ShardRequest: *request, Backward: backward}, &answer, pyproc.CallOptions{})
	if err != nil {
		return nil, asTrainingError(err)
	}
	hide := g.program.options.redactor.Hide
	examples := make([]training.Example, len(answer.Examples))
	for i, x := range answer.Examples {
		examples[i] = training.Example{
			Index: x.Index, Key: hide(x.Key),
			Loss: math.Float64frombits(x.Loss), Count: x.Count, BadGradient: x.BadGradient, Error: hide(x.Error),
		}
		if x.Part != nil {
			examples[i].Part = hide(g.program.stream.record.Parts[*x.Part].Name)
		}
	}
	return examples, nil
}

// OmitExamples implements training.Omitter.
func (g *gradients) OmitExamples(ctx context.Context, step ringleader.Step, s ringleader.Shard) (training.Omissions, error) {
	var o training.Omissions
	request, err := g.prepareExamination(ctx, opEncode, step, s)
	if err != nil || request == nil {
		return o, err
	}
	var answer struct{ Whole, Without []uint64 } // bits of float64
	err = g.executor.compute(ctx, pyproc.OmitExamplesRequest(*request), &answer, pyproc.CallOptions{})
	if err != nil {
		return o, asTrainingError(err)
	}
	for _, bits := range answer.Whole {
		o.Whole = append(o.Whole, math.Float64frombits(bits))
	}
	for _, bits := range answer.Without {
		o.Without = append(o.Without, math.Float64frombits(bits))
	}
	return o, nil
}

// prepareExamination is prepareShard for a request that may fail, and that no process repeats.
func (g *gradients) prepareExamination(ctx context.Context, op shardOp, step ringleader.Step, s ringleader.Shard) (*pyproc.ShardRequest, error) {
	request, err := g.source.prepareShard(ctx, op, step, s)
	if err != nil || request == nil {
		return nil, err
	}
	if err := g.executor.prepareRetry(ctx); err != nil {
		return nil, err
	}
	request.Load = true
	request.Repeated = false
	request.Settings = g.executor.takeSettings()
	request.View = g.executor.readView()
	return request, nil
}

// rewordForReplay replaces an error of compare, whose advice is about workers, if the program was
// opened for a replay.
func (p *Program) rewordForReplay(err error) error {
	if d := p.options.Debug; err == nil || d == nil || d.ReplayFolder == "" {
		return err
	}
	w := &p.options.What
	was := &w.Program
	switch {
	case was.Stream && !SameData(p.DataSample, was.DataSample):
		return fmt.Errorf("the data has changed since the run: %s", nameChangedPart(was.DataSample, p.DataSample))
	case p.Examples != was.Examples:
		return fmt.Errorf("the data has changed since the run: dataset has %d examples, and had %d%s", p.Examples, was.Examples, p.nameFiles())
	case !strings.HasPrefix(was.Numerics, p.numericsPrefix()):
		return fmt.Errorf("this machine is in another numerics class: it has %s, and the run had %s; "+
			"want the same kind of processor, and the same versions, which --set how.python=PATH selects", p.Numerics(), was.Numerics)
	case !SameData(p.DataSample, was.DataSample):
		return fmt.Errorf("the data has changed since the run: a sample of its examples has other hashes%s", p.nameFiles())
	case p.Fingerprint != w.DataDigest:
		return fmt.Errorf("the data or the initial weights have changed since the run%s", p.nameFiles())
	case p.Numerics() != was.Numerics:
		return fmt.Errorf("the first gradient differs from the run's, so its examples have changed, or this machine is in "+
			"another numerics class; want the same data, environment variables and kind of processor%s", p.nameFiles())
	}
	return err
}
