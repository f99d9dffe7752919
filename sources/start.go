package sources

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/model"
	"github.com/ringleader-dev/ringleader/training"
)

// readInputs notes what the job reads of the data set, for its checkpoints.
func (d *dataSet) readInputs(ctx context.Context) error {
	inputs, err := d.data.Inputs(ctx, d.what)
	if err == nil {
		d.inputs, err = json.Marshal(inputs)
	}
	return blameMachine(err)
}

// Model implements training.Source.
func (p *programOnData) Model() training.Model {
	m := p.Source.Model()
	m.Inputs = p.set.inputs
	return m
}

// started is a source whose first parameters are the weights of the checkpoint in what.start.
type started struct {
	training.Source
	weights *model.StartWeights
	// err says why there are no weights. It counts only at step 0: a job that has a state of its
	// own goes on after the checkpoint was deleted.
	err error
}

// startSource gives a source the first parameters that its job asks for. It closes the source after
// an error.
func startSource(ctx context.Context, source training.Source, w job.What, host training.Host) (training.Source, error) {
	if w.Start == (job.Start{}) {
		return source, nil
	}
	weights, err := loadStart(ctx, source.Model(), w, host)
	if err != nil {
		err = fmt.Errorf("what.start.from %s: %w", w.Start.From, err)
	}
	if errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, checkpoints.ErrDenied) || err != nil && ctx.Err() != nil {
		source.Close()
		return nil, err // another worker, or a later attempt, may succeed
	}
	return &started{source, weights, err}, nil
}

func loadStart(ctx context.Context, m training.Model, w job.What, host training.Host) (*model.StartWeights, error) {
	if w.Start.State == "" {
		return nil, errors.New("what.start.state is empty; want the checkpoint's state digest, " +
			"or a job without what.data_digest, so that a worker fills in both")
	}
	parent, dir := path.Split(strings.TrimRight(w.Start.From, "/"))
	store, err := host.OpenStore(ctx, strings.TrimSuffix(parent, "/"))
	if err != nil {
		return nil, err
	}
	defer store.Close()
	state, manifest, err := checkpoints.Load(ctx, store, dir)
	if err != nil {
		return nil, err
	}
	if got := manifest.State.String(); got != w.Start.State {
		return nil, fmt.Errorf("state digest %s, the job was submitted with %s", got, w.Start.State)
	}
	was, errWas := dataset.ParseInputs(manifest.Inputs)
	now, errNow := dataset.ParseInputs(m.Inputs)
	if err := errors.Join(errWas, errNow); err != nil {
		return nil, err
	}
	return model.MatchStart(w, m.Tensors, state.Params, was, now)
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
