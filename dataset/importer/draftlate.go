package importer

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// lateAction is a row of the folder late of DraftImpressions.
type lateAction struct {
	user, item, action, surface string
	timeMS                      int64
	duration                    float32
}

func (a lateAction) compareTo(b lateAction) int {
	if a.user != b.user {
		return dataset.CompareUsers(a.user, b.user)
	}
	return cmp.Or(cmp.Compare(a.timeMS, b.timeMS), cmp.Compare(a.item, b.item), cmp.Compare(a.action, b.action),
		cmp.Compare(a.surface, b.surface), cmp.Compare(a.duration, b.duration))
}

// readLate reads the actions on items outside the catalogue, which may be in any order.
func (d *draftImpressions) readLate(ctx context.Context, m *dataset.Meta) (*dataset.Log, error) {
	var all []lateAction
	err := d.eachFile(ctx, "late", func(c *columnReader) error {
		users, times, items := c.readIDs("user"), c.readIntegers("time_ms"), c.readIDs("item")
		actions, surfaces := c.readIDs("action"), c.readTextsOrEmpty("surface")
		durations := make([]float32, c.Rows())
		if m.Durations {
			durations = c.readNumbers("duration", 0)
		}
		for i := 0; i < c.Rows() && c.err == nil; i++ {
			all = append(all, lateAction{users[i], items[i], actions[i], surfaces[i], times[i], durations[i]})
		}
		return c.err
	})
	slices.SortFunc(all, lateAction.compareTo)
	all = slices.Compact(all)

	log := &dataset.Log{Types: listDistinct(all, func(a lateAction) string { return a.action })}
	if len(m.Surfaces) > 0 {
		log.Surfaces = listDistinct(all, func(a lateAction) string { return a.surface })
	}
	items := listDistinct(all, func(a lateAction) string { return a.item })
	for _, id := range items {
		x := d.catalogue[spelling.Canonical(id)]
		x.ID = id
		log.Items = append(log.Items, x)
	}
	for i, a := range all {
		if i == 0 || a.user != all[i-1].user {
			log.Users = append(log.Users, dataset.Sequence{ID: a.user})
		}
		s := &log.Users[len(log.Users)-1]
		s.TimeMS = append(s.TimeMS, a.timeMS)
		s.Item = append(s.Item, findSorted(items, a.item))
		s.Action = append(s.Action, findSorted(log.Types, a.action))
		if log.Surfaces != nil {
			s.Surface = append(s.Surface, findSorted(log.Surfaces, a.surface))
		}
		if m.Durations {
			s.Duration = append(s.Duration, a.duration)
		}
	}
	return log, err
}

func listDistinct(all []lateAction, name func(lateAction) string) []string {
	seen := map[string]bool{}
	for _, a := range all {
		seen[name(a)] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

func findSorted(names []string, name string) int32 {
	i, _ := slices.BinarySearch(names, name)
	return int32(i)
}
