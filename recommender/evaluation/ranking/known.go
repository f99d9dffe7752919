package ranking

import (
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
)

// knownRows are the impressions for which a label is known, with only the fields that figures need.
type knownRows struct {
	*Impressions
	indices []int // among all impressions; nil: these are all
}

func (p *Impressions) selectKnown(label int) knownRows {
	isUnknown := func(bits int32) bool { return impressions.IsUnknown(bits, label) }
	if !slices.ContainsFunc(p.Labels, isUnknown) {
		return knownRows{Impressions: p}
	}
	indices := []int{}
	for i, bits := range p.Labels {
		if !isUnknown(bits) {
			indices = append(indices, i)
		}
	}
	some := &Impressions{Meta: p.Meta, K: p.K, User: pickRows(p.User, indices), Chunk: pickRows(p.Chunk, indices), Labels: pickRows(p.Labels, indices)}
	return knownRows{some, indices}
}

// pickRows returns the values at some indices, or all of them if these are nil.
func pickRows[T any](values []T, indices []int) []T {
	if indices == nil {
		return values
	}
	picked := make([]T, len(indices))
	for k, i := range indices {
		picked[k] = values[i]
	}
	return picked
}

// pickScores returns these rows' scores of a label, given the scores of all impressions.
func (k knownRows) pickScores(s *Scores, label int) []float32 {
	return pickRows(s.of(label, len(k.Meta.Labels)), k.indices)
}

// Knows tells whether a label is known for any impression.
func (p *Impressions) Knows(label int) bool {
	return slices.ContainsFunc(p.Labels, func(bits int32) bool { return !impressions.IsUnknown(bits, label) })
}
