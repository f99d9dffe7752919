// Package standin computes item vectors for data sets without learned content embeddings. It uses
// the items' texts, the items that training users saw together before the cut, and the items'
// popularity.
//
// The result depends only on the input, not on the number of threads.
package standin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Sizes.
const (
	// Dimensions of the parts. Together with the columns of popularity they are 128, for models of
	// width 128.
	textDim  = 61
	coocDim  = 64
	lastSeen = 200 // the number of a user's newest positives that count as seen together
	// limit for the pairs of items that one user saw, over all users: with more, users are sampled
	maxPairs = 400_000_000
	day      = 24 * 3600 * 1000 // ms
)

// History collects the data for the vectors.
type History struct {
	Text  []string // by item; the caller sets it
	Words *Words   // Vectors sets it, if they have text columns

	items    int
	cutMS    int64
	holdout  float64
	positive []bool

	degrees *dataset.Degrees
	users   []user
	pairs   int64
	level   uint // users are kept with probability 2^-level, by their hash
}

// user has the items of one training user, each once, ascending.
type user struct {
	hash  uint64
	items []int32
}

// NewHistory returns an empty history for a number of items. m has the cut, the hold-out and the
// positive action types.
func NewHistory(items int, m *dataset.Meta) *History {
	return &History{
		items: items, cutMS: m.CutMS, holdout: m.Holdout, positive: m.Positive,
		degrees: dataset.NewDegrees(items, m.Positive, m.CutMS),
	}
}

// Add adds one user. It leaves out held-out users and actions after the cut, because the vectors
// must not contain data of the evaluation.
func (h *History) Add(s dataset.Sequence) {
	if dataset.HeldoutID(s.ID, h.holdout) {
		return
	}
	var seen []int32
	for i, t := range s.TimeMS {
		if t > h.cutMS || !h.positive[s.Action[i]] {
			continue
		}
		seen = append(seen, s.Item[i])
	}
	h.degrees.Add(&s)
	seen = slices.Clone(seen[max(0, len(seen)-lastSeen):])
	slices.Sort(seen)
	seen = slices.Compact(seen)
	if len(seen) < 2 {
		return
	}
	h.addUser(user{xxhash.Sum64String(s.ID), seen})
}

// addUser adds a user if the sample has room. If the sample becomes too large, half of the users
// are removed. The final sample does not depend on the order of the users.
func (h *History) addUser(u user) {
	if !h.isSampled(u) {
		return
	}
	h.users = append(h.users, u)
	h.pairs += int64(len(u.items)) * int64(len(u.items))
	for h.pairs > maxPairs {
		h.level++
		h.pairs = 0
		h.users = slices.DeleteFunc(h.users, func(u user) bool { return !h.isSampled(u) })
		for _, u := range h.users {
			h.pairs += int64(len(u.items)) * int64(len(u.items))
		}
	}
}

func (h *History) isSampled(u user) bool {
	return u.hash<<(64-h.level)>>(64-h.level) == 0 || h.level == 0
}

// Vectors computes the vectors, and returns a text that says what they are made from.
func (h *History) Vectors(ctx context.Context) (dataset.Vectors, string, error) {
	if len(h.Text) != h.items {
		return dataset.Vectors{}, "", fmt.Errorf("%d texts for %d items", len(h.Text), h.items)
	}
	var blocks []*dense
	var from []string
	text, words, err := fitText(ctx, h.Text)
	if err != nil {
		return dataset.Vectors{}, "", err
	}
	if h.Words = words; text != nil {
		blocks, from = append(blocks, text), append(from, "text")
	}
	if m := h.cooccurrenceMatrix(); len(m.column) > 0 {
		b, err := truncatedSVD(ctx, m, coocDim, math.Sqrt)
		if err != nil {
			return dataset.Vectors{}, "", fmt.Errorf("cooccurrence: %w", err)
		}
		blocks, from = append(blocks, b), append(from, "cooccurrence")
	}
	return h.joinBlocks(blocks), "stand-in: " + strings.Join(append(from, "degree"), "+"), nil
}

// joinBlocks scales the rows of each part to length 1, puts the parts side by side, and scales each
// row to length 1. Then it appends the columns of popularity.
func (h *History) joinBlocks(blocks []*dense) dataset.Vectors {
	all := newDense(h.items, 0)
	for _, b := range blocks {
		b.normaliseRows()
		all = joinColumns(all, b)
	}
	all.normaliseRows()
	v := dataset.Vectors{Rows: h.items, Cols: all.cols + dataset.DegreeColumns}
	v.Data = make([]float32, v.Rows*v.Cols)
	degrees := h.degrees.Columns(h.items, v.Cols)
	for i := range h.items {
		for c, x := range all.row(i) {
			v.Row(i)[c] = float32(x)
		}
		copy(v.Row(i)[all.cols:], degrees[i*dataset.DegreeColumns:])
	}
	return v
}
