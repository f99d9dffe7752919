package dataset

import "github.com/cespare/xxhash/v2"

// Catalogue is a fingerprint of the items' ids in their order. Inputs.Origin cannot take its place:
// two data sets that have grown from one import may give the same number to different new items.
type Catalogue struct {
	Items int    `json:"items"`
	Hash  uint64 `json:"hash,string"`
	// prefixes[i] is the hash of the items 0 to i. Checkpoints do not keep it.
	prefixes []uint64
}

func newCatalogue(items *texts) *Catalogue {
	c := &Catalogue{Items: items.count(), prefixes: make([]uint64, items.count())}
	var h xxhash.Digest
	for i := range c.prefixes {
		h.ResetWithSeed(c.Hash)
		_, _ = h.Write(items.column(i, 0)) // never fails
		c.Hash = h.Sum64()
		c.prefixes[i] = c.Hash
	}
	return c
}

// BeginsWith tells whether the first items of c are those of first, in the same order. If c comes
// from ParseInputs and not from Dataset.Inputs, it begins only with an equal catalogue.
func (c *Catalogue) BeginsWith(first *Catalogue) bool {
	if first.Items == c.Items {
		return first.Hash == c.Hash
	}
	return first.Items > 0 && first.Items < len(c.prefixes) && first.Hash == c.prefixes[first.Items-1]
}
