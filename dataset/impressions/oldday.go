package impressions

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// readStoredDay returns a function that gives the next user of a stored day, or nil at the end. It
// has one part in memory at a time. day may be nil.
func (w *writer) readStoredDay(ctx context.Context, src dataset.Source, day *dataset.Day) func() (*record, error) {
	var parts []dataset.DayPart
	if day != nil {
		parts = day.Parts
	}
	rows, next := &rowReader{part: &part{}}, int32(0)
	ofPart := 0
	return func() (*record, error) {
		for int(next) == len(rows.part.user) {
			if len(parts) == 0 {
				return nil, nil
			}
			f := parts[0].Impressions
			raw, err := dataset.Fetch(ctx, src, f)
			if err != nil {
				return nil, err
			}
			ofPart = parts[0].PieceItems
			p, err := decodePart(ctx, f.Name, raw, w.columns, ofPart)
			if err == nil {
				err = p.resolveItems(f.Name, w.items)
			}
			if err != nil {
				return nil, err
			}
			rows, next, parts = w.newPartReader(p, w.columns, p.items), 0, parts[1:]
		}
		p := rows.part
		user := p.user[next]
		r := &record{id: p.userIDs[user], isOld: true, pieceItems: ofPart}
		for ; int(next) < len(p.user) && p.user[next] == user; next++ {
			r.shown = rows.appendRequest(r.shown, next)
		}
		return r, nil
	}
}

// oldDay finds users and their vectors in a day of the old data set. It keeps what it has read of
// one part, so it is fastest if it is asked in the order of the users.
type oldDay struct {
	*dataset.Day // nil: the old data set lacks the day
	w            *writer

	part    *dataset.DayPart
	users   []string
	rows    map[string]int // by id
	vectors map[string]dataset.Vectors
}

// listUsers returns the ids in a part, in order.
func (d *oldDay) listUsers(ctx context.Context, p *dataset.DayPart) ([]string, error) {
	if p == d.part {
		return d.users, nil
	}
	t, err := fetchTable(ctx, d.w.Old.Source(), p.UserCounts)
	if err != nil {
		return nil, err
	}
	_, ids, err := t.ReadNames(ctx, "id")
	if err != nil {
		return nil, err
	}
	d.part, d.users = p, ids[1:]
	d.rows, d.vectors = make(map[string]int, len(ids)), map[string]dataset.Vectors{}
	for row, id := range d.users {
		d.rows[id] = row
	}
	return d.users, nil
}

// findUser makes d.part the part that has a user, and returns the user's row in it.
func (d *oldDay) findUser(ctx context.Context, id string, hash uint64) (row int, found bool, _ error) {
	if d.Day == nil {
		return 0, false, nil
	}
	first, _ := slices.BinarySearchFunc(d.Parts, hash, func(p dataset.DayPart, hash uint64) int { return cmp.Compare(p.LastHash, hash) })
	for i := first; i < len(d.Parts) && d.Parts[i].FirstHash <= hash; i++ {
		if _, err := d.listUsers(ctx, &d.Parts[i]); err != nil {
			return 0, false, err
		}
		if row, found := d.rows[id]; found {
			return row, true, nil
		}
	}
	return 0, false, nil
}

func (d *oldDay) hasErasedUser(ctx context.Context) (bool, error) {
	for _, u := range d.w.merged.erased {
		if u.lastShownMS < d.FirstMS {
			continue
		}
		if _, found, err := d.findUser(ctx, u.id, u.hash); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// findVector returns a user's stored vector, or nil.
func (d *oldDay) findVector(ctx context.Context, v *dataset.UserVector, id string) ([]float32, error) {
	row, found, err := d.findUser(ctx, id, dataset.HashID(id))
	if !found {
		return nil, err
	}
	f, isStored := d.part.Vectors[v.Name]
	if !isStored {
		return nil, nil
	}
	if _, isRead := d.vectors[v.Name]; !isRead {
		raw, err := dataset.Fetch(ctx, d.w.Old.Source(), f)
		if err != nil {
			return nil, err
		}
		if d.vectors[v.Name], err = parseUserVectors(f.Name, raw, len(d.users), v.Dim); err != nil {
			return nil, err
		}
	}
	return d.vectors[v.Name].Row(row), nil
}
