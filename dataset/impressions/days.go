package impressions

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// days is the form of a dataset.Archive.
type days struct{ *Log }

// eachPart calls use for the parts that may have some loaded users, on the days from fromMS to
// before untilMS, in the order of time.
func (d days) eachPart(users dataset.UserRange, fromMS, untilMS int64, use func(*dataset.DayPart) error) error {
	least, most := d.data.UserHash(users.From), d.data.UserHash(users.To-1)
	for _, day := range d.ranking.Archive.Days {
		if day.LastMS < fromMS || day.FirstMS >= untilMS {
			continue
		}
		for i := range day.Parts {
			if p := &day.Parts[i]; p.FirstHash <= most && p.LastHash >= least {
				if err := use(p); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// userNumbers finds some users by their ids.
type userNumbers map[string]int32

func (d days) numberUsers(users dataset.UserRange) userNumbers {
	numbers := make(userNumbers, users.To-users.From)
	for u := users.From; u < users.To; u++ {
		numbers[d.data.User(u).ID] = int32(u)
	}
	return numbers
}

// findAll returns the number of each id, or -1 for another user.
func (n userNumbers) findAll(ids []string) []int32 {
	users := make([]int32, len(ids))
	for i, id := range ids {
		var found bool
		if users[i], found = n[id]; !found {
			users[i] = -1
		}
	}
	return users
}

func (d days) loadRequests(ctx context.Context, users dataset.UserRange, fromMS, untilMS int64) (requests []Request, err error) {
	numbers := d.numberUsers(users)
	err = d.eachPart(users, fromMS, untilMS, func(files *dataset.DayPart) error {
		p, err := d.loadPart(files.Impressions.Name, func() (*part, error) { return d.openPart(ctx, files) })
		if err != nil {
			return err
		}
		userOf := numbers.findAll(p.userIDs)
		for r, timeMS := range p.timeMS {
			if user := userOf[p.user[r]]; user >= 0 && timeMS >= fromMS && timeMS < untilMS {
				requests = append(requests, Request{p, int32(r), user})
			}
		}
		return nil
	})
	return requests, err
}

func (d days) openPart(ctx context.Context, files *dataset.DayPart) (*part, error) {
	f, c := files.Impressions, d.columns
	form := fmt.Sprintf("day%dx%d", c.numbers, c.categories)
	if files.PieceItems > 0 {
		form += fmt.Sprint("x", files.PieceItems)
	}
	decoded, err := d.data.Decode(ctx, f, form, partSections, func(raw []byte) ([][]byte, error) {
		p, err := decodePart(ctx, f.Name, raw, c, files.PieceItems)
		if err != nil {
			return nil, err
		}
		return p.listSections(), nil
	})
	if err != nil {
		return nil, err
	}
	p := mapPart(decoded)
	p.files, p.vectors = files, map[string]*dataset.Decoded{}
	if err := p.resolveItems(f.Name, d.items()); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

func (d days) loadVectors(ctx context.Context, p *part, v dataset.UserVector) (_ func(int32) []float32, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	decoded := p.vectors[v.Name]
	if decoded == nil {
		f, found := p.files.Vectors[v.Name]
		if !found {
			return nil, fmt.Errorf("%s has no user vectors %q", p.files.Impressions.Name, v.Name)
		}
		decoded, err = d.data.Decode(ctx, f, "users", 1, func(raw []byte) ([][]byte, error) {
			matrix, err := parseUserVectors(f.Name, raw, len(p.userIDs)-1, v.Dim)
			return [][]byte{littleendian.Bytes(matrix.Data)}, err
		})
		if err != nil {
			return nil, err
		}
		p.vectors[v.Name] = decoded
	}
	matrix := dataset.Vectors{Cols: v.Dim, Data: dataset.NumbersOf[float32](decoded.Sections[0])}
	return func(request int32) []float32 { return matrix.Row(int(p.user[request]) - 1) }, nil
}

func parseUserVectors(name string, raw []byte, users, dim int) (dataset.Vectors, error) {
	matrix, err := dataset.ReadVectors(bytes.NewReader(raw))
	if err != nil {
		return matrix, fmt.Errorf("%s: %w", name, err)
	}
	if matrix.Rows != users || matrix.Cols != dim {
		return matrix, fmt.Errorf("%s has %d vectors of %d: want %d of %d", name, matrix.Rows, matrix.Cols, users, dim)
	}
	return matrix, nil
}

func fetchTable(ctx context.Context, src dataset.Source, f dataset.StoredFile) (*table.Table, error) {
	raw, err := dataset.Fetch(ctx, src, f)
	if err != nil {
		return nil, err
	}
	return table.Open(f.Name, raw)
}

// addCounts adds the rows of a file of counts to timelines. find returns the owner of each id, or
// -1 for one that is left out.
func (d days) addCounts(ctx context.Context, f dataset.StoredFile, to *timelines, find func(ids []string) ([]int32, error)) error {
	t, err := fetchTable(ctx, d.data.Source(), f)
	if err != nil {
		return err
	}
	rows, ids, err := t.ReadNames(ctx, "id")
	if err != nil {
		return err
	}
	owners, err := find(ids)
	if err != nil {
		return err
	}
	for i, id := range rows {
		rows[i] = owners[id]
	}
	return to.addTable(ctx, t, rows, shownColumns(d.columns.labels))
}

func (d days) countItems(ctx context.Context, c *ItemCounts) error {
	a := d.ranking.Archive
	c.untilMS = a.CountedUntilMS
	for _, day := range a.Days {
		err := d.addCounts(ctx, day.ItemCounts, c.shown, func(ids []string) ([]int32, error) {
			items, unknown := d.items().findAll(ids)
			if unknown != "" {
				return nil, fmt.Errorf("%s has the item %q, which the ranker's tables lack", day.ItemCounts.Name, unknown)
			}
			return items, nil
		})
		if err != nil {
			return err
		}
	}
	t, err := fetchTable(ctx, d.data.Source(), a.Actions)
	if err != nil {
		return err
	}
	items, err := table.ReadIntegers[int32](ctx, t, "item")
	if err != nil {
		return err
	}
	return c.acted.addTable(ctx, t, items, actedColumns)
}

func (d days) countUsers(ctx context.Context, users dataset.UserRange, shown *timelines) error {
	numbers := d.numberUsers(users)
	return d.eachPart(users, firstTime, endOfTimes, func(p *dataset.DayPart) error {
		return d.addCounts(ctx, p.UserCounts, shown, func(ids []string) ([]int32, error) { return numbers.findAll(ids), nil })
	})
}

func (d days) readItemFeatures(ctx context.Context) (features, error) {
	f := d.ranking.Archive.ItemFeatures
	if f == nil {
		return features{}, nil
	}
	t, err := fetchTable(ctx, d.data.Source(), *f)
	if err != nil {
		return features{}, err
	}
	if t.Rows() != d.meta.Items {
		return features{}, fmt.Errorf("%s has %d rows: want one for each of %d items", f.Name, t.Rows(), d.meta.Items)
	}
	return readFeatures(ctx, t, d.meta.Items, countColumns(d.ranking))
}
