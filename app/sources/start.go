package sources

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/recsource"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// started is a source whose first parameters are the weights of the checkpoint in what.start.
type started struct {
	training.Source
	weights *model.StartWeights
	// err says why there are no weights. It counts only at step 0: a job that has a state of its
	// own goes on after the checkpoint was deleted, and on workers that may not read it.
	err error
}

// startSource gives a source the first parameters that its job asks for. It closes the source after
// an error.
func startSource(ctx context.Context, source training.Source, w job.What, host training.Host) (training.Source, error) {
	if w.Start == (job.Start{}) {
		return source, nil
	}
	weights, own, err := loadStart(ctx, source, w, host)
	if err != nil {
		err = fmt.Errorf("what.start.from %s: %w", w.Start.From, err)
	}
	if errors.Is(err, checkpoints.ErrUnavailable) || err != nil && ctx.Err() != nil {
		source.Close()
		return nil, err // another worker, or a later attempt, may succeed
	}
	if p, isProgram := source.(startedProgram); isProgram && w.HasOwnOptimizer() {
		p.StartFrom(func() (*checkpoints.OwnState, error) { return own, err })
		return source, nil
	}
	return &started{source, weights, err}, nil
}

// startedProgram is a source that embeds a *program.Source.
type startedProgram interface {
	StartFrom(weights func() (*checkpoints.OwnState, error))
	Describe() *program.Description
}

// loadStart returns the first weights of a job, or, if it has its own optimizer, its first state.
func loadStart(
	ctx context.Context, source training.Source, w job.What, host training.Host,
) (*model.StartWeights, *checkpoints.OwnState, error) {
	m := source.Model()
	if w.Start.State == "" {
		return nil, nil, errors.New("what.start.state is empty; want the checkpoint's state digest, " +
			"or a job without what.data_digest, so that a worker fills in both")
	}
	parent, dir := path.Split(strings.TrimRight(w.Start.From, "/"))
	store, err := host.OpenStore(ctx, strings.TrimSuffix(parent, "/"))
	if err != nil {
		return nil, nil, err
	}
	defer store.Close()
	state, manifest, err := checkpoints.Load(ctx, store, dir)
	if err != nil {
		return nil, nil, err
	}
	if got := manifest.State.String(); got != w.Start.State {
		return nil, nil, fmt.Errorf("state digest %s, the job was submitted with %s", got, w.Start.State)
	}
	was, errWas := dataset.ParseInputs(manifest.Inputs)
	now, errNow := dataset.ParseInputs(m.Inputs)
	if err := errors.Join(errWas, errNow); err != nil {
		return nil, nil, err
	}
	if read, ok := recsource.SequenceInputs(source); ok {
		now = read // only these know whether the catalogue has grown from the checkpoint's
	}
	if p, isProgram := source.(startedProgram); isProgram && w.HasOwnOptimizer() {
		whole, err := checkpoints.WholeModel(ctx, store, dir, state)
		if err != nil {
			return nil, nil, err
		}
		own, err := p.Describe().MatchWeights(whole, now != nil)
		return nil, own, err
	}
	if p, isProgram := source.(startedProgram); isProgram {
		m.Tensors, _ = p.Describe().FitTables(m.Tensors, state.Params)
	}
	weights, err := model.MatchStart(w, m.Tensors, state.Params, was, now)
	return weights, nil, err
}

// Init implements training.Source.
func (s *started) Init(params []float32) error {
	if s.err != nil {
		return s.err
	}
	if err := s.Source.Init(params); err != nil {
		return err
	}
	s.weights.Overwrite(params)
	return nil
}
