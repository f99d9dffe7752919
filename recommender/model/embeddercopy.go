package model

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// A data set keeps a copy of the PinnerFormer whose embeddings a ranker reads, see
// dataset.UserVector.Model. Later days and the server then compute the same embeddings, however
// often the retrieval model is trained again. The copy is a safetensors file with the parameters,
// and with a copyHeader as the metadata copyKey.

const copyKey = "ringleader.embedder"

// copyHeader has what the parameters of a copy need to be read.
type copyHeader struct {
	Job    job.What        `json:"job"`
	Inputs *dataset.Inputs `json:"inputs"` // which give the rows of the parameters their names
}

// EncodeCopy returns the file of a model whose parameters fit some inputs. The copy always computes
// in single precision, which every device has.
func EncodeCopy(w job.What, params []checkpoints.Tensor, inputs *dataset.Inputs) ([]byte, error) {
	w.Precision = "float32"
	w.Data, w.Start = "", job.Start{} // places on some machine, which must not reach a digest
	header, err := json.Marshal(copyHeader{w, inputs})
	if err != nil {
		return nil, fmt.Errorf("copy the model: %w", err)
	}
	var tensors []safetensors.Tensor
	for _, t := range params {
		tensors = append(tensors, safetensors.Tensor{Name: t.Name, Shape: t.Shape, Data: safetensors.Float32s(t.Data)})
	}
	file, err := safetensors.NewFile(map[string]string{copyKey: string(header)}, tensors...)
	if err != nil {
		return nil, fmt.Errorf("copy the model: %w", err)
	}
	var encoded bytes.Buffer
	_, err = file.WriteTo(&encoded)
	return encoded.Bytes(), err
}

func decodeCopy(file []byte) (header copyHeader, params []checkpoints.Tensor, err error) {
	r, err := safetensors.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return header, nil, err
	}
	if err := json.Unmarshal([]byte(r.Metadata()[copyKey]), &header); err != nil || header.Inputs == nil {
		return header, nil, errors.Join(fmt.Errorf("metadata %s: want a job and its inputs", copyKey), err)
	}
	for _, e := range r.Entries() {
		t := checkpoints.Tensor{Name: e.Name, Shape: e.Shape, Data: make([]float32, e.Len())}
		if err := r.Read(safetensors.Float32s(t.Data)); err != nil {
			return header, nil, err
		}
		params = append(params, t)
	}
	return header, params, nil
}

// OpenCopy opens the towers of a file of EncodeCopy, for the users and items of a ranker. Those
// must be loaded, see dataset.Dataset.ForRanker. Close the set before the device.
func OpenCopy(ctx context.Context, dev device.Device, rankers *dataset.Dataset, file []byte) (*TowerSet, error) {
	header, params, err := decodeCopy(file)
	if err != nil {
		return nil, fmt.Errorf("read the data set's copy of the model: %w", err)
	}
	now, err := rankers.Inputs(ctx, header.Job)
	if err != nil {
		return nil, err
	}
	if params, _, err = Adapt(header.Job, params, header.Inputs, now); err != nil {
		return nil, fmt.Errorf("read the data set's copy of the model: %w", err)
	}
	return OpenTowers(ctx, TowerOptions{Data: rankers, Job: header.Job, Params: params, Device: dev, AsImported: true})
}

// OpenCopiesOn returns the impressions.OpenEmbedder that computes on a device. It calls open only
// when a data set has a copy, and leaves the device open.
func OpenCopiesOn(open func() (device.Device, error)) impressions.OpenEmbedder {
	return func(ctx context.Context, rankers *dataset.Dataset, file []byte) (impressions.Embedder, error) {
		dev, err := open()
		if err != nil {
			return nil, err
		}
		towers, err := OpenCopy(ctx, dev, rankers, file)
		if err != nil {
			return nil, err
		}
		return &copyEmbedder{TowerSet: towers}, nil
	}
}

// copyEmbedder implements impressions.Embedder.
type copyEmbedder struct {
	*TowerSet
	batch dataset.Batch
}

func (e *copyEmbedder) EmbedHistories(ctx context.Context, histories []dataset.Sequence) ([]float32, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	e.batch.PackHistories(histories, e.Window)
	users := make([]float32, len(histories)*e.Dim)
	return users, e.Towers[0].Users(&e.batch, users)
}
