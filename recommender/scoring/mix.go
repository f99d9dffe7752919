package scoring

import (
	"cmp"
	"fmt"
	"slices"
)

// TowerWeights are the weights of the towers' cosine in the learned score.
type TowerWeights struct {
	All     float64 `json:"towers"`
	NewOnly float64 `json:"towers_new_only"` // in a list of items that the user did not have
	Users   int     `json:"users"`           // held-out users on whom they were measured
	// Mix is nil in version 1, where the score is the counts plus the weighted cosine.
	Mix *Mix `json:"mix,omitempty"`
}

// Mix keeps popularity from counting twice. With the weight w of TowerWeights, a score is
//
//	Counts counts + Related related + w <user - MeanUser, item> + Common <MeanUser, item>
//
// Counts, Related and Common each have a weight for lists of all items, and one for new items.
type Mix struct {
	Counts [2]float64 `json:"counts"`
	Common [2]float64 `json:"common"`
	// Related weighs what co-occurrence with the user's history adds. Good towers make that
	// redundant, but know neither trends nor repeats. If it is nil, Counts applies.
	Related *[2]float64 `json:"related,omitempty"`
	// Only the towers know who likes an item without actions, so they count more for it. Its
	// embedding grows by UntouchedGain in all directions but MeanUser's, and UntouchedLevel is
	// added to its score.
	UntouchedGain  float64   `json:"untouched_gain"`
	UntouchedLevel float64   `json:"untouched_level"`
	MeanUser       []float32 `json:"mean_user"`
}

// listWeights are the weights of one kind of list.
type listWeights struct{ counts, related, personal, common float64 }

func (w *TowerWeights) weightsOf(list int) listWeights {
	personal := w.All
	if list == newItems {
		personal = w.NewOnly
	}
	if w.Mix == nil {
		return listWeights{counts: 1, related: 1, personal: personal, common: personal}
	}
	related := cmp.Or(w.Mix.Related, &w.Mix.Counts)
	return listWeights{counts: w.Mix.Counts[list], related: related[list], personal: personal, common: w.Mix.Common[list]}
}

// checkDim returns an error unless the mix suits embeddings with dim elements. m may be nil.
func (m *Mix) checkDim(dim int) error {
	if m != nil && len(m.MeanUser) != dim {
		return fmt.Errorf("mean_user of the learned score has %d elements: want %d, as the embeddings have", len(m.MeanUser), dim)
	}
	return nil
}

// stretch applies UntouchedGain to an embedding.
func (m *Mix) stretch(embedding []float32) {
	gain := float32(m.UntouchedGain)
	along := DotProduct(embedding, m.MeanUser) / max(negligible, DotProduct(m.MeanUser, m.MeanUser))
	for k, mean := range m.MeanUser {
		embedding[k] = gain*embedding[k] - (gain-1)*along*mean
	}
}

// averageVectors returns the mean of the finite vectors among some that lie one after the other.
func averageVectors(vectors []float32, dim int) []float32 {
	sums := make([]float64, dim)
	count := 0.0
	for vector := range slices.Chunk(vectors, dim) {
		if !isFinite(measureLength(vector)) {
			continue
		}
		count++
		for k, x := range vector {
			sums[k] += float64(x)
		}
	}
	for k := range sums {
		sums[k] /= max(1, count)
	}
	return convert[float32](sums)
}
