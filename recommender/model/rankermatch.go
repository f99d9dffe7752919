package model

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/model/internal/likeness"
)

// The host computes the match counts of package likeness while it packs a batch: the item vectors
// are frozen, so the counts need no gradient.
const (
	likenessCount = likeness.Likenesses
	// positive actions: all alike, halved after 14 days, halved after a day; others. On validation
	// days, half-lives from 6 hours to 90 days made no clear difference.
	weightCount = likeness.Weights
	matchCount  = likeness.Counts
)

// RankerCatalogue has what the host knows of the items. All runners of a job share it. Its
// lists have one more item than the data set, which stands for every new one.
type RankerCatalogue struct {
	vectors  dataset.Vectors
	interest []int32
	positive []bool          // by action type
	space    dataset.Vectors // item vectors in the space of the user vector
}

// NewRankerCatalogue reads the items of the data set that the model was built for. It keeps the
// data set's vectors.
func (m *Ranker) NewRankerCatalogue(ctx context.Context, d *dataset.Dataset) (*RankerCatalogue, error) {
	meta := d.Meta()
	vectors, err := d.RankerVectors(ctx)
	if err != nil {
		return nil, err
	}
	c := &RankerCatalogue{vectors: appendNewItem(vectors), positive: meta.Positive}
	interest, names, err := d.Interests(ctx)
	if err != nil {
		return nil, err
	}
	if len(names) != m.sizes.interests {
		return nil, fmt.Errorf("read items: they have %d different interests, the data set says %d",
			len(names), m.sizes.interests)
	}
	// A ranker without a row for new items has no valid score for them, so any row will do.
	c.interest = append(interest, int32(len(names)-1+countNewItemRows(m.encoding)))
	if v, ok := meta.Ranking.FindUser(m.what.User); ok {
		space, err := d.SpaceVectors(ctx, v)
		if err != nil {
			return nil, fmt.Errorf("read the items of %s: %w", m.what.User, err)
		}
		c.SetSpace(space)
	}
	return c, nil
}

// appendNewItem returns the same vectors with one more row, of zeros.
func appendNewItem(v dataset.Vectors) dataset.Vectors {
	v.Replaced = map[int32][]float32{int32(v.Rows): make([]float32, v.Cols)}
	v.Rows++
	return v
}

// SetSpace replaces the item vectors in the space of the user vectors. A catalogue that has grown
// needs it, because the data set has only those of its import.
func (c *RankerCatalogue) SetSpace(items dataset.Vectors) { c.space = appendNewItem(items) }

// pastWeights returns the weights of a past action.
func (c *RankerCatalogue) pastWeights(action int32, ageMS int64) (w [weightCount]float32) {
	if !c.positive[action] {
		w[3] = 1
		return w
	}
	days := float32(float64(ageMS) / dayMS)
	w[0], w[1], w[2] = 1, 1/(1+days/14), 1/(1+days)
	return w
}

// listItems gives l the vectors and the interests of some items.
func (c *RankerCatalogue) listItems(l *likeness.Items, items []int32) {
	scratch := make([]float32, c.vectors.Cols)
	l.Read(len(items), c.vectors.Cols, func(row int) ([]float32, int32) {
		return c.vectors.ReadRow(int(items[row]), scratch), c.interest[items[row]]
	})
}
