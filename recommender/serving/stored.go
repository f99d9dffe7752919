package serving

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// FindGeneration returns the generation with the State, Job, Data, Retired and AsOfMS of an
// identity.
func FindGeneration(ctx context.Context, store checkpoints.Store, id Identity) (*Manifest, error) {
	m, err := ReadManifest(ctx, store, "")
	if err == nil && m.AsOfMS > id.AsOfMS {
		m, err = findAsOf(ctx, store, id.AsOfMS, func(m *Manifest) bool {
			return m.Data == id.Data && m.Retired == id.Retired
		})
		if errors.Is(err, checkpoints.ErrNotExist) {
			m, err = AsOf(ctx, store, id.AsOfMS) // for an error that names the difference
		}
	}
	switch {
	case err != nil:
		return nil, err
	case m.State != id.State || m.Job != id.Job:
		return nil, fmt.Errorf("%w: state %s of job %s; want state %s of job %s", ErrOther, m.State, m.Job, id.State, id.Job)
	case m.Data != id.Data || m.AsOfMS != id.AsOfMS:
		return nil, fmt.Errorf("they are of data set %s as of %s; want %s as of %s", m.Data, formatTime(m.AsOfMS), id.Data, formatTime(id.AsOfMS))
	case m.Retired != id.Retired:
		return nil, errors.New("they have other retired items than the data set; run embed again")
	}
	return m, nil
}

// ReadItems reads the embeddings of the items: Items x Dim.
func (m *Manifest) ReadItems(ctx context.Context, store checkpoints.Store) ([]float32, error) {
	file, err := m.readFile(ctx, store, itemsMatrix)
	if err != nil {
		return nil, err
	}
	v, err := dataset.ReadVectors(file)
	return v.Data, err
}

// ReadCatalogue reads what the terms know about the items of a data set. m must have Terms.
func (m *Manifest) ReadCatalogue(ctx context.Context, store checkpoints.Store, data *dataset.Meta) (*scoring.Catalogue, error) {
	file, err := m.readFile(ctx, store, termsFile)
	if err != nil {
		return nil, err
	}
	c, err := readCatalogue(file)
	if err == nil {
		err = c.Restore(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", termsFile, checkpoints.ErrCorrupt, err)
	}
	return c, nil
}

// readFile reads a file of the generation, and checks its hash.
func (m *Manifest) readFile(ctx context.Context, store checkpoints.Store, name string) (*bytes.Reader, error) {
	for _, f := range m.Files {
		if f.Name == name {
			file, err := readVerified(ctx, store, m.Generation+"/"+name, f.SHA256, f.Size)
			return bytes.NewReader(file), err
		}
	}
	return nil, fmt.Errorf("%s: %w: it does not list %s", ManifestName, checkpoints.ErrCorrupt, name)
}
