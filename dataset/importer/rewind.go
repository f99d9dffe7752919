package importer

import (
	"context"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
)

// RewindVectors returns rows for dataset.Vectors.Replaced that know no action after asOfMS. Add
// places an item among those that its users chose, so its stored vector betrays who chose it later.
//
// earlierCutMS is the cut of a data set from which data has grown, and at most asOfMS. Items that
// were settled there keep their vectors. All users of data must be loaded.
func RewindVectors(ctx context.Context, data *dataset.Dataset, earlierCutMS, asOfMS int64) (map[int32][]float32, error) {
	m := data.Meta()
	if m.Origin == "" || asOfMS >= m.CutMS {
		return nil, nil
	}
	options, err := readStored(&m)
	if err != nil {
		return nil, fmt.Errorf("rewind item vectors: %w", err)
	}
	items, err := data.Items(ctx)
	if err != nil {
		return nil, fmt.Errorf("rewind item vectors: %w", err)
	}
	space, err := readSpace(ctx, data, items)
	if err != nil {
		return nil, fmt.Errorf("rewind item vectors: %w", err)
	}
	open := space.unsettled // the user's own vectors stay
	if standin.Made(&m) {
		open = listOpenAt(data, earlierCutMS, options.leastUsers())
	}
	m.CutMS = asOfMS
	extension := standin.NewExtension(&m, space.vectors, open)
	for u := m.HeldoutUsers; u < m.Users; u++ {
		s := data.User(u)
		extension.Add(&s)
	}
	return extension.Place(items, space.words), nil
}

// listOpenAt lists the added items that a data set with an earlier cut may not have settled: too
// few users had chosen them for its catalogue, or their first action was too recent.
func listOpenAt(data *dataset.Dataset, cutMS int64, leastUsers int) (open []int32) {
	type history struct {
		firstMS         int64
		users, lastUser int
	}
	m := data.Meta()
	added := make([]history, m.Items-m.Fitted)
	for i := range added {
		added[i] = history{firstMS: math.MaxInt64, lastUser: -1}
	}
	for u := m.HeldoutUsers; u < m.Users; u++ {
		s := data.User(u)
		for i, item := range s.Item[:s.Past(cutMS+1)] {
			if int(item) < m.Fitted {
				continue
			}
			h := &added[int(item)-m.Fitted]
			h.firstMS = min(h.firstMS, s.TimeMS[i])
			if m.Positive[s.Action[i]] && h.lastUser != u {
				h.users, h.lastUser = h.users+1, u
			}
		}
	}
	for i, h := range added {
		if h.users < leastUsers || !standin.Settles(h.firstMS, cutMS) {
			open = append(open, int32(m.Fitted+i))
		}
	}
	return open
}
