package importer

import (
	"maps"

	"github.com/ringleader-dev/ringleader/dataset"
)

// planListing continues the old data set's listing for the new catalogue. A new item enters at the
// end of the data, unless backdateEntries finds an earlier action.
func (g *growth) planListing(items []dataset.Item, lastMS int64) {
	g.listing = dataset.Listing{RetiredMS: map[int32]int64{}, RetiredOutsideMS: map[string]int64{}}
	for _, ms := range g.old.Listing().EnteredMS {
		g.listing.EnteredMS = append(g.listing.EnteredMS, min(ms, lastMS))
	}
	for range items[g.old.Meta().Items:] {
		g.listing.EnteredMS = append(g.listing.EnteredMS, g.endMS)
	}
	for id, ms := range g.retiredMS {
		g.listing.RetiredOutsideMS[id] = min(ms, g.endMS)
	}
	for i, x := range items {
		if ms, retired := g.listing.RetiredOutsideMS[x.ID]; retired {
			g.listing.RetiredMS[int32(i)] = ms
			delete(g.listing.RetiredOutsideMS, x.ID)
		}
	}
}

// backdateEntries makes sure that no item enters the catalogue after one of a user's actions on it.
func (g *growth) backdateEntries(s *dataset.Sequence) {
	entered := g.listing.EnteredMS
	firstKnown := g.old.Meta().Items - len(g.old.Listing().EnteredMS)
	for i, item := range s.Item {
		if k := int(item) - firstKnown; k >= 0 {
			entered[k] = min(entered[k], s.TimeMS[i])
		}
	}
}

// retirementsByID returns the times of all retirements of a listing.
func retirementsByID(l dataset.Listing, items []dataset.Item) map[string]int64 {
	byID := map[string]int64{}
	maps.Copy(byID, l.RetiredOutsideMS)
	for item, ms := range l.RetiredMS {
		byID[items[item].ID] = ms
	}
	return byID
}
