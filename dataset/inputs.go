package dataset

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// Inputs says what a model reads of a data set. A checkpoint keeps it, because the shapes of its
// tensors do not tell whether another data set means the same by its numbers.
type Inputs struct {
	Data string `json:"data"` // content digest
	// Origin is the digest of the import from which the data set has grown, or its own. Data sets
	// of one origin number their common items in the same way.
	Origin    string        `json:"origin"`
	CutMS     int64         `json:"cut_ms"` // the training has seen no later action
	Space     Space         `json:"space"`  // of the item vectors
	VectorDim int           `json:"vector_dim"`
	Types     []string      `json:"actions_vocabulary"`
	Surfaces  []string      `json:"surfaces_vocabulary,omitempty"`
	Durations bool          `json:"durations"`
	Ranker    *RankerInputs `json:"ranker,omitempty"`
	// Catalogue is nil unless the model has a row of parameters for each item.
	Catalogue *Catalogue `json:"catalogue,omitempty"`
}

// RankerInputs says what a ranker reads of the ranking requests.
type RankerInputs struct {
	Labels    []string `json:"labels_vocabulary"`
	Counters  []string `json:"counters"`
	Surfaces  []string `json:"surfaces_vocabulary"`
	Interests []string `json:"interests_vocabulary"`
	// UserSpace has the item embeddings of the model that made the user vectors. It is empty if no
	// model made them.
	UserSpace Space `json:"user_space,omitempty"`

	// Data sets give the next two fields since version 4.
	UnitVectors bool  `json:"unit_vectors,omitzero"`
	CutMS       int64 `json:"cut_ms,omitzero"` // the training has seen no request from then on
	// LabelCutsMS has an earlier time for each label with a window, see FindLabelCut.
	LabelCutsMS []int64 `json:"label_cuts_ms,omitempty"`

	// Encoding is nil for a ranker that reads a data set as a release before 0.14 has encoded it.
	// Its checkpoints have only the names of the features, a hash of their encoding, and the
	// coverage. Ranking.FindEncoding knows both forms.
	Encoding     *Encoding `json:"own_encoding,omitempty"`
	Features     []string  `json:"features,omitempty"`
	FeaturesHash string    `json:"encoding,omitempty"`
	Coverage     *Coverage `json:"coverage,omitempty"`

	ranking *Ranking // of the data set; nil in a checkpoint
}

// FindEncoding is Ranking.FindEncoding for the data set from which Dataset.Inputs has read in.
func (in *RankerInputs) FindEncoding(trained *RankerInputs) (*Encoding, error) {
	if in.ranking == nil {
		return in.Encoding, nil
	}
	return in.ranking.FindEncoding(trained)
}

// ReadInputs is Open and Inputs, but fetches no item vectors if dataset.json has their fingerprint.
func ReadInputs(ctx context.Context, src Source, cacheDir string, w job.What) (_ *Inputs, err error) {
	d := &Dataset{src: src, cacheDir: cacheDir}
	defer func() { err = errors.Join(err, d.Close()) }()
	if d.meta, err = ReadMeta(ctx, src); err == nil {
		err = makeCacheDir(cacheDir)
	}
	if err == nil && d.meta.Space == "" {
		err = d.openVectors(ctx)
	}
	if err != nil {
		return nil, err
	}
	return d.Inputs(ctx, w)
}

// Inputs returns what the model of a job reads of the data set.
func (d *Dataset) Inputs(ctx context.Context, w job.What) (*Inputs, error) {
	m := &d.meta
	in := &Inputs{
		Data: m.Digest, Origin: cmp.Or(m.Origin, m.Digest), CutMS: m.CutMS, Space: m.Space, VectorDim: m.VectorDim,
		Types: m.Types, Surfaces: m.Surfaces, Durations: m.Durations,
	}
	if in.Space == "" { // an earlier version wrote the data set
		if err := d.LoadTexts(ctx); err != nil {
			return nil, err
		}
		in.Space = newSpace(d.itemTexts(), d.Vectors())
	}
	if w.Model.ItemIDs {
		if err := d.LoadTexts(ctx); err != nil {
			return nil, err
		}
		in.Catalogue = newCatalogue(d.itemTexts())
	}
	if w.Task != recspec.TaskRank || m.Ranking == nil {
		return in, nil
	}
	_, interests, err := d.Interests(ctx)
	if err != nil {
		return nil, err
	}
	r := m.Ranking
	in.Ranker = &RankerInputs{Labels: r.Labels, Surfaces: r.Surfaces, Interests: interests, ranking: r}
	if r.Tables != nil {
		in.Ranker.UnitVectors = r.Tables.UnitVectors
		in.Ranker.CutMS = r.CutMS
	}
	if in.Ranker.LabelCutsMS, err = d.readLabelCuts(ctx); err != nil {
		return nil, err
	}
	if err := in.Ranker.setEncoding(w); err != nil {
		return nil, err
	}
	if v, ok := r.FindUser(w.Ranker.User); ok && v.Items != nil {
		items, err := d.SpaceVectors(ctx, v)
		if err != nil {
			return nil, err
		}
		items.Rows = min(items.Rows, cmp.Or(m.Fitted, m.Items)) // which later days do not change
		in.Ranker.UserSpace = newSpace(d.ForRanker().itemTexts(), items)
	}
	return in, nil
}

// setEncoding records the encoding with which a job trains.
func (in *RankerInputs) setEncoding(w job.What) error {
	e, err := in.ranking.ChooseEncoding(w)
	if err != nil {
		return err
	}
	in.Counters = e.Counters
	if in.ranking.Archive != nil || w.Ranker.Encoding != "" {
		in.Encoding = e
		return nil
	}
	in.Features = e.Features.ListNames()
	in.FeaturesHash = e.Features.fingerprint()
	in.Coverage = e.Coverage
	return nil
}

// ParseInputs reads the inputs of a checkpoint's manifest. It returns nil for an empty text.
func ParseInputs(text []byte) (in *Inputs, err error) {
	if len(text) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, fmt.Errorf("read the inputs of the checkpoint: %w", err)
	}
	return in, nil
}
