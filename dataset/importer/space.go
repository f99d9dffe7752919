package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
	"github.com/ringleader-dev/ringleader/job"
)

// Files below dataset.GrowthDir.
const (
	wordsName     = "words.safetensors" // standin.Words
	unsettledName = "unsettled.json"    // a list of the numbers of items
)

// space has the item vectors of a data set, and what is needed to place more items among them.
type space struct {
	vectors     dataset.Vectors
	fingerprint dataset.Space
	words       *standin.Words // nil: texts do not place items
	unsettled   []int32        // items whose vectors are computed again, ascending
}

func readSpace(ctx context.Context, d *dataset.Dataset, items []dataset.Item) (*space, error) {
	inputs, err := d.Inputs(ctx, job.What{})
	if err != nil {
		return nil, err
	}
	m, s := d.Meta(), &space{vectors: d.Vectors(), fingerprint: inputs.Space}
	file, err := d.ReadGrowthFile(ctx, unsettledName)
	if err == nil && file != nil {
		err = json.Unmarshal(file, &s.unsettled)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", unsettledName, err)
	}
	if n := len(s.unsettled); n > 0 && (!slices.IsSorted(s.unsettled) || s.unsettled[0] < 0 || int(s.unsettled[n-1]) >= m.Items) {
		return nil, fmt.Errorf("read %s: want ascending items below %d", unsettledName, m.Items)
	}
	switch file, err = d.ReadGrowthFile(ctx, wordsName); {
	case err != nil:
	case file != nil:
		s.words, err = standin.ReadWords(file)
	default: // an earlier version, or `data complete`, wrote the data set
		texts := make([]string, cmp.Or(m.Fitted, m.Items))
		for i := range texts {
			texts[i] = items[i].Text
		}
		s.words, err = standin.RefitWords(ctx, &m, texts, s.vectors)
	}
	return s, err
}

// isSettled tells whether an item keeps its vector.
func (s *space) isSettled(item int) bool {
	_, unsettled := slices.BinarySearch(s.unsettled, int32(item))
	return item < s.vectors.Rows && !unsettled
}

// extend returns the vectors for a catalogue that begins with the items of the space, and the items
// whose rows are still to be computed. It refuses vectors of the user that are of another space.
// Settled rows stay in the old data set's file, and all others are in Replaced.
func (s *space) extend(items []dataset.Item) (v dataset.Vectors, open []int32, err error) {
	v = dataset.Vectors{Rows: len(items), Cols: s.vectors.Cols, Data: s.vectors.Data, Half: s.vectors.Half, Replaced: map[int32][]float32{}}
	scratch := make([]float32, v.Cols)
	var compared, moved int
	var example string
	for i, x := range items {
		switch {
		case x.Vector != nil && len(x.Vector) != v.Cols:
			return v, nil, fmt.Errorf("vectors: item %q has %d numbers: want %d, as in the data set", x.ID, len(x.Vector), v.Cols)
		case s.isSettled(i):
			if x.Vector != nil {
				if compared++; isFar(v.ReadRow(i, scratch), x.Vector) {
					moved, example = moved+1, x.ID
				}
			}
		case x.Vector != nil:
			v.Replaced[int32(i)] = slices.Clone(x.Vector)
		default:
			open, v.Replaced[int32(i)] = append(open, int32(i)), make([]float32, v.Cols)
		}
	}
	if 2*moved > compared {
		return v, nil, fmt.Errorf("vectors: %d of %d compared items have other vectors than in the data set, such as %q: "+
			"want vectors of the same model, or a new import and a training from nothing", moved, compared, example)
	}
	return v, open, nil
}

// fitHalves counts the vectors of new and unsettled items that half precision cannot hold. With
// round, it first rounds those that neither overflow nor vanish.
func (s *space) fitHalves(v dataset.Vectors, round bool) (unfit int) {
	rounded := make([]float32, v.Cols)
	for _, row := range v.Replaced {
		for c, x := range row {
			rounded[c] = safetensors.FromHalf(safetensors.ToHalf(x))
		}
		if round && !isFar(row, rounded) {
			copy(row, rounded)
		} else if !slices.Equal(row, rounded) {
			unfit++
		}
	}
	return unfit
}

// isFar tells whether two vectors are more than a hundredth of their length apart.
func isFar(a, b []float32) bool {
	var length, distance float64
	for c, x := range a {
		length += float64(x) * float64(x)
		distance += float64(x-b[c]) * float64(x-b[c])
	}
	return distance > 1e-4*length
}

// writeTo stores what readSpace reads beside the vectors.
func (s *space) writeTo(w *dataset.Writer) error {
	if s.words != nil {
		if err := w.GrowthFile(wordsName, s.words); err != nil {
			return err
		}
	}
	if len(s.unsettled) == 0 {
		return nil
	}
	text, err := json.Marshal(s.unsettled)
	if err != nil {
		return err
	}
	return w.GrowthFile(unsettledName, bytes.NewReader(text))
}
