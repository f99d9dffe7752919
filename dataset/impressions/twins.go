package impressions

import (
	"cmp"
	"slices"
)

// TwinMS is the most by which the times of two logs differ for one page.
const TwinMS = 5 * 60 * 1000

// adoptTwins recognizes one user's pages that both a server and the shop's own pipeline have
// logged, under other ids and at slightly other times. A new impression before a time becomes a
// repetition of an old one with its item within TwinMS.
//
// An old impression has at most one twin, and none if it comes again itself. So a user who reloads
// a page still has two impressions.
func adoptTwins(old, added []Impression, beforeMS int64) {
	if len(old) == 0 || beforeMS == 0 || old[0].TimeMS >= beforeMS {
		return
	}
	type identity struct {
		item        int32
		timeMS, key int64
	}
	identify := func(x *Impression) identity { return identity{x.Item, x.TimeMS, x.Key} }
	isRepeated := make(map[identity]bool, len(old))
	for i := range old {
		isRepeated[identify(&old[i])] = false
	}
	var fresh []*Impression
	for i := range added {
		x := &added[i]
		if _, isOld := isRepeated[identify(x)]; isOld {
			isRepeated[identify(x)] = true
		} else if x.TimeMS < beforeMS {
			fresh = append(fresh, x)
		}
	}
	if len(fresh) == 0 {
		return
	}
	single := map[int32][]*Impression{} // by item, in the order of time
	for i := range old {
		if x := &old[i]; !isRepeated[identify(x)] {
			single[x.Item] = append(single[x.Item], x)
		}
	}
	slices.SortFunc(fresh, func(a, b *Impression) int { return cmp.Or(cmp.Compare(a.TimeMS, b.TimeMS), cmp.Compare(a.Key, b.Key)) })
	twins := map[identity]*Impression{} // a request may have an item twice
	for _, x := range fresh {
		rest := single[x.Item]
		for len(rest) > 0 && rest[0].TimeMS < x.TimeMS-TwinMS {
			rest = rest[1:]
		}
		if twins[identify(x)] == nil && len(rest) > 0 && rest[0].TimeMS <= x.TimeMS+TwinMS {
			twins[identify(x)], rest = rest[0], rest[1:]
		}
		single[x.Item] = rest
		if twin := twins[identify(x)]; twin != nil {
			x.TimeMS, x.Key, x.Chunk = twin.TimeMS, twin.Key, twin.Chunk
		}
	}
}
