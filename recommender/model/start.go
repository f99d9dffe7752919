package model

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// StartWeights has the weights of a checkpoint for the first parameters of another job: for each of
// the job's tensors, the elements with which it begins.
type StartWeights struct {
	tensors []training.Tensor
	data    [][]float32 // by tensor
	Notes   []string    // differences between the data sets
}

// MatchStart finds each tensor of a job among the weights of a checkpoint, by its name. was and now
// are the inputs of the checkpoint and of the job; either may be nil. A table of a job on a data
// set may have more rows than before, because types and items are added at the end.
func MatchStart(
	w job.What, tensors []training.Tensor, params []checkpoints.Tensor, was, now *dataset.Inputs,
) (s *StartWeights, err error) {
	s = &StartWeights{tensors: tensors}
	if was != nil && now != nil {
		if params, s.Notes, err = Adapt(w, params, was, now); err != nil {
			return nil, fmt.Errorf("what.data: %w", err)
		}
	}
	names := training.TensorNames{}
	for _, t := range tensors {
		names.Add(t.Name)
	}
	byName := make(map[string]checkpoints.Tensor, len(params))
	for _, p := range params {
		byName[names.Find(p.Name)] = p
	}
	for _, t := range tensors {
		p, ok := byName[t.Name]
		delete(byName, t.Name)
		switch {
		case !ok && t.Name == itemTable: // vectors of 0 leave the network as it was
			s.Notes = append(s.Notes, "the checkpoint has no learned vectors of items: they begin at 0")
		case !ok:
			return nil, fmt.Errorf("it has no tensor %q; want a checkpoint of the same network", t.Name)
		case slices.Equal(p.Shape, t.Shape):
		case now != nil && training.HasMoreRows(t.Shape, p.Shape) && (w.HasProgram() || was == nil && isVocabulary(t.Name)):
			s.Notes = append(s.Notes, fmt.Sprintf("tensor %q gets %d new rows", t.Name, t.Shape[0]-p.Shape[0]))
		default:
			return nil, fmt.Errorf("its tensor %q has the shape %v, the job's has %v; want a checkpoint of the same network",
				t.Name, p.Shape, t.Shape)
		}
		s.data = append(s.data, p.Data)
	}
	for _, p := range params {
		if _, left := byName[p.Name]; left {
			return nil, fmt.Errorf("the job has no tensor %q; want a checkpoint of the same network", p.Name)
		}
	}
	return s, nil
}

func isVocabulary(tensor string) bool {
	none := &dataset.Inputs{}
	return slices.ContainsFunc(listVocabularies(job.What{}, none, none), func(v vocabulary) bool { return v.tensor == tensor })
}

// Overwrite copies the weights into the job's flat vector of parameters. New rows stay as they are.
func (s *StartWeights) Overwrite(params []float32) {
	for i, t := range s.tensors {
		copy(params[t.Offset:t.Offset+t.Len()], s.data[i])
	}
}
