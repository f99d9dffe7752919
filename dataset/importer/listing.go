package importer

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// planEntries continues the old data set's entry times for a catalogue of some items. A new item
// enters at the end of the data, unless backdateEntries finds an earlier action.
func (g *growth) planEntries(items int, lastMS int64) {
	if g.imported != nil {
		g.imported.EndMS = min(g.imported.EndMS, g.endMS) // the import may have ended with a stray
	}
	for _, ms := range g.old.Listing().EnteredMS {
		g.listing.EnteredMS = append(g.listing.EnteredMS, min(ms, lastMS))
	}
	for range items - g.old.Meta().Items {
		g.listing.EnteredMS = append(g.listing.EnteredMS, g.endMS)
	}
}

// markUsed remembers the items of actions that are removed, which may look untouched afterwards.
func (g *growth) markUsed(items []int32) {
	if g.imported == nil {
		return
	}
	for _, item := range items {
		g.imported.Used.Add(item)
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

// planRetirements continues the old data set's retirements, and applies the lists of items to
// restore and to retire. An id outside the catalogue is kept, so that it enters as a retired item.
func (g *growth) planRetirements(catalogue *pool) error {
	var numbers spelling.Numbers
	for _, x := range catalogue.items {
		numbers.Add(x.ID)
	}
	findName := func(id string) (stored string, found bool) {
		return spelling.Find(&numbers, id, func(name string) (string, bool) {
			_, found := catalogue.number[name]
			return name, found
		})
	}
	sinceMS := map[string]int64{} // by stored id
	retire := func(id string, ms int64) {
		if earlier, retired := sinceMS[id]; retired {
			ms = min(ms, earlier)
		}
		sinceMS[id] = min(ms, g.endMS) // an erasure can move the end back
	}
	old := g.old.Listing()
	for item, ms := range old.RetiredMS {
		retire(catalogue.items[item].ID, ms)
	}
	for id, ms := range old.RetiredOutsideMS {
		name, _ := findName(id)
		retire(name, ms)
	}

	restored := map[string]bool{}
	var notRetired, unknown []string
	for _, id := range g.restore {
		name, _ := findName(id)
		if _, retired := sinceMS[name]; !retired {
			notRetired = append(notRetired, id)
		}
		restored[name] = true
		g.restored[spelling.Canonical(name)]++
		delete(sinceMS, name)
	}
	for _, id := range g.retire {
		name, found := findName(id)
		if restored[name] {
			return fmt.Errorf("retire-items and restore-items both list %q: want it in only one of the files", id)
		}
		if !found {
			unknown = append(unknown, id)
		}
		retire(name, g.endMS)
	}

	g.listing.RetiredMS = map[int32]int64{}
	g.listing.RetiredOutsideMS = map[string]int64{}
	for id, ms := range sinceMS {
		if item, found := catalogue.number[id]; found {
			g.listing.RetiredMS[item] = ms
		} else {
			g.listing.RetiredOutsideMS[id] = ms
		}
	}
	if len(g.listing.RetiredMS) == len(catalogue.items) {
		return fmt.Errorf("retire-items: all %d items of the catalogue would be retired: want at least one to recommend", len(catalogue.items))
	}
	if g.retire != nil || g.restore != nil || len(sinceMS) > 0 {
		g.say("retired", "%d of %d items, before: %d", len(g.listing.RetiredMS), len(catalogue.items), len(old.RetiredMS))
	}
	if len(unknown) > 0 {
		g.say("unknown", "%d of %d ids of the option retire-items are not in the catalogue, such as %q; they will be retired if they enter it",
			len(unknown), len(g.retire), unknown[0])
	}
	if len(notRetired) > 0 {
		g.say("unknown", "%d of %d ids of the option restore-items were not retired, such as %q", len(notRetired), len(g.restore), notRetired[0])
	}
	return nil
}
