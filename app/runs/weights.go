package runs

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// WriteParams writes parameters of a checkpoint as a safetensors file that names the checkpoint.
func WriteParams(w io.Writer, c *open.Checkpoint, params []checkpoints.Tensor) error {
	st := checkpoints.State{Params: params}
	return checkpoints.WriteModel(w, findProvenance(c), st.ModelTensors())
}

// findProvenance also accepts a checkpoint that a Go program has made of a bare state.
func findProvenance(c *open.Checkpoint) checkpoints.Provenance {
	if c.Manifest != nil {
		p := c.Manifest.Provenance()
		// The inputs of a ranker have its encoding.
		if inputs, _ := dataset.ParseInputs(c.Manifest.Inputs); inputs != nil && inputs.Ranker != nil {
			p.Inputs = string(c.Manifest.Inputs)
		}
		return p
	}
	return checkpoints.Provenance{Job: c.State.Job.String(), State: c.State.Digest().String(), Step: c.State.Step}
}

// ImportWeights reads the parameters of a job's model from a safetensors file, writes a checkpoint
// at step 0 with them, and returns its URL.
func ImportWeights(ctx context.Context, opener open.Opener, file string, spec job.Spec, m training.Trainable, storeURL, program string) (checkpointURL string, err error) {
	manifest := checkpoints.Manifest{Gathered: spec.What.Gathers(), Volatile: checkpoints.Volatile{Program: program}}
	var st *checkpoints.State
	if spec.What.Task == recspec.TaskRank {
		st, manifest.Inputs, err = readRanker(ctx, opener, file, &spec.What, m)
	} else {
		st, err = readWeights(file, &spec.What, m)
	}
	if err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("%s: %w", file, err))
	}
	text, err := job.Canonical(spec)
	if err != nil {
		return "", err
	}
	store, err := opener.Stores.OpenStore(ctx, storeURL)
	if err != nil {
		return "", err
	}
	defer store.Close()
	dir, err := checkpoints.Write(ctx, store, "", st, text, manifest)
	if err != nil {
		return "", open.WithStoreCode(err)
	}
	return open.JoinURL(store.URL(), dir), nil
}

// readWeights returns the state at step 0 that has the weights in a file.
func readWeights(file string, w *job.What, m training.Trainable) (*checkpoints.State, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close() // the file is only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	content := io.NewSectionReader(f, 0, info.Size())
	if d := open.DescribeProgram(m); d != nil { // the file may have its whole model
		whole, err := checkpoints.UnpackOwnState(content, content.Size())
		if err != nil {
			return nil, err
		}
		if w.HasOwnOptimizer() {
			own, err := d.MatchWeights(whole.Model, false)
			return &checkpoints.State{Job: w.Digest(), Own: own}, err
		}
		whole.Model = d.DropFrozen(whole.Model)
		trained, err := whole.Pack()
		if err != nil {
			return nil, err
		}
		content = io.NewSectionReader(trained, 0, trained.Size())
	}
	var want []checkpoints.Tensor
	for _, t := range m.Tensors() {
		want = append(want, checkpoints.Tensor{Name: t.Name, Shape: t.Shape})
	}
	params, err := checkpoints.ReadWeights(content, content.Size(), want)
	return checkpoints.Start(w.Digest(), params), err
}
