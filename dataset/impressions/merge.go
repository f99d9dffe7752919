package impressions

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// never is the time of the last request of a user who has none.
const never = firstTime

// mergedUsers is what the pass over the users finds out.
type mergedUsers struct {
	newItems     []int32 // the number of each of Source.Items
	oldLastShown []int64 // by the user's number in the old tables; nil before version 5
	formerRows   map[*part]*rowReader

	actions   *actionTally
	lastShown []int64 // by the user's new number
	oldNumber []int32 // the same; -1 for a user without earlier impressions
	erased    []erasedUser
}

// erasedUser is a user whose impressions must leave the days of the old data set.
type erasedUser struct {
	id          string
	hash        uint64
	lastShownMS int64
}

// Strangers counts impressions, and has the id of one of their users or items.
type Strangers struct {
	Impressions int64
	Example     string
}

func (s *Strangers) add(id string) {
	s.Impressions++
	s.Example = cmp.Or(s.Example, id)
}

// mergeUsers writes the sequences of the ranker's tables. It gives the spool the new impressions,
// and all of a data set of version 2 or 4.
func (w *writer) mergeUsers(ctx context.Context) (err error) {
	m := &w.merged
	for _, id := range w.Items {
		item, _ := w.tables.FindItem(id) // the tables have all of them
		m.newItems = append(m.newItems, item)
	}
	m.actions = newActionTally(w.tables.Meta(), w.StartMS)
	m.lastShown = make([]int64, w.tables.Meta().Users)
	m.oldNumber = make([]int32, w.tables.Meta().Users)
	if err := w.readLastShown(ctx); err != nil {
		return err
	}
	mergeUsersBefore := func(isBefore func(id string) bool) error {
		for id, found := w.tables.PeekUser(); found && isBefore(id); id, found = w.tables.PeekUser() {
			if err := w.mergeUser(ctx, id, nil); err != nil {
				return err
			}
		}
		return nil
	}
	if w.EachUser != nil {
		err = w.EachUser(func(id string, shown []Impression) error {
			if err := mergeUsersBefore(func(other string) bool { return dataset.CompareUsers(other, id) < 0 }); err != nil {
				return err
			}
			return w.mergeUser(ctx, id, shown)
		})
	}
	if err != nil {
		return err
	}
	return mergeUsersBefore(func(string) bool { return true })
}

const lastShownColumn = "last_shown_ms"

func (w *writer) readLastShown(ctx context.Context) error {
	f := w.oldArchive().LastShown
	if f.Name == "" {
		return nil
	}
	t, err := fetchTable(ctx, w.Old.Source(), f)
	if err != nil {
		return err
	}
	w.merged.oldLastShown, err = table.ReadIntegers[int64](ctx, t, lastShownColumn)
	if users := w.old.meta.Users; err == nil && len(w.merged.oldLastShown) != users {
		return fmt.Errorf("%s has %d rows: want one for each of %d users", f.Name, len(w.merged.oldLastShown), users)
	}
	return err
}

func (w *writer) mergeUser(ctx context.Context, id string, added []Impression) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m, u := &w.merged, w.tables.TakeUser(id)
	lastMS, err := w.takeOldImpressions(ctx, &u)
	if err != nil {
		return err
	}
	oldNumber := int32(u.Old)
	if lastMS == never {
		oldNumber = -1
	}
	added = w.prepareAdded(&u.Sequence, added)
	for i := range added {
		lastMS = max(lastMS, added[i].TimeMS)
	}
	if len(u.Item) == 0 && lastMS == never {
		return nil
	}
	number, err := w.tables.WriteUser(&u)
	if err != nil {
		return err
	}
	if number < w.tables.Meta().Users {
		progress.Report(ctx, "merging the impressions: users", number+1, w.tables.Meta().Users)
	} else { // a visitor
		m.lastShown, m.oldNumber = append(m.lastShown, 0), append(m.oldNumber, 0)
	}
	m.lastShown[number], m.oldNumber[number] = lastMS, oldNumber
	m.actions.addUser(&u.Sequence)
	return w.spool.writeUser(id, added, false)
}

// takeOldImpressions returns the time of a user's last request that remains of the old data set.
func (w *writer) takeOldImpressions(ctx context.Context, u *dataset.TableUser) (lastMS int64, _ error) {
	if u.Old < 0 {
		return never, nil
	}
	m := &w.merged
	isErased := len(u.Item) == 0 && w.IsErased != nil && w.IsErased(u.ID)
	if f, isFormer := w.old.form.(former); isFormer {
		return w.convertImpressions(ctx, f, u, isErased)
	}
	if lastMS = m.oldLastShown[u.Old]; lastMS != never && isErased {
		m.erased = append(m.erased, erasedUser{u.ID, dataset.HashID(u.ID), lastMS})
	}
	if isErased || w.isExpired(lastMS) {
		return never, nil
	}
	return lastMS, nil
}

// convertImpressions gives the spool a user's impressions from a data set of version 2 or 4.
func (w *writer) convertImpressions(ctx context.Context, f former, u *dataset.TableUser, isErased bool) (lastMS int64, _ error) {
	requests, err := f.loadAll(ctx, dataset.UserRange{From: u.Old, To: u.Old + 1})
	if err != nil {
		return never, err
	}
	m, lastMS := &w.merged, int64(never)
	var shown []Impression
	for _, r := range requests {
		switch n := int64(len(r.Labels())); {
		case isErased:
			w.outcome.Erased += n
			continue
		case w.isExpired(r.TimeMS()):
			w.outcome.Expired += n
			continue
		}
		if m.formerRows == nil {
			m.formerRows = map[*part]*rowReader{}
		}
		if m.formerRows[r.part] == nil {
			m.formerRows[r.part] = w.newPartReader(r.part, w.old.columns, w.tables.OldItems())
		}
		shown = m.formerRows[r.part].appendRequest(shown, r.index)
		lastMS = max(lastMS, r.TimeMS())
	}
	return lastMS, w.spool.writeUser(u.ID, shown, true)
}

// prepareAdded gives a user's new impressions the numbers of the tables and the features of the
// catalogue, and drops the expired ones.
func (w *writer) prepareAdded(q *dataset.Sequence, added []Impression) []Impression {
	if len(added) == 0 {
		return nil
	}
	o, all := &w.outcome, len(added)
	added = slices.DeleteFunc(added, func(x Impression) bool { return w.isExpired(x.TimeMS) })
	o.New += int64(all)
	o.NewExpired += int64(all - len(added))
	for i := range added {
		x := &added[i]
		x.Item = w.merged.newItems[x.Item]
		w.features.FillIn(x.Item, w.FromCatalogue, x.Numbers, x.Categories)
		for k, f := range w.OrFromCatalogue {
			if f < len(x.Numbers) && math.IsInf(float64(x.Numbers[f]), 0) || f >= len(x.Numbers) && x.Categories[f-len(x.Numbers)] == UnsentCategory {
				w.features.FillIn(x.Item, w.OrFromCatalogue[k:k+1], x.Numbers, x.Categories)
			}
		}
		if len(q.Item) == 0 {
			if o.UnknownUsers.add(q.ID); x.Labels&setBits != 0 {
				o.UnknownClickers.add(q.ID)
			}
		}
		if !w.tables.IsInLog(x.Item) {
			o.UnknownItems.add(w.itemIDs[x.Item])
		}
	}
	o.Leak.addUser(q, added)
	return added
}

// writeMergedUsers writes the counts of the actions, and the time of each user's last request.
func (w *writer) writeMergedUsers() (err error) {
	m, a, t := &w.merged, w.ranking.Archive, w.ranking.Tables
	t.LastShownMS = max(t.LastShownMS, slices.Max(m.lastShown))
	a.CountedUntilMS = findCountedUntil(m.actions.traffic.Span().LastMS, t.LastShownMS)
	a.Actions, err = w.writeFile(dataset.RequestsDir+"/actions.parquet", func(path string) error {
		items := func(of func(int) int32) table.Field { return table.Int32Field("item", of) }
		return m.actions.writeFile(path, m.actions.sortCells(nil), items, actedColumns)
	})
	if m.actions = nil; err != nil {
		return err
	}
	a.LastShown, err = w.writeFile(dataset.RequestsDir+"/last_shown.parquet", func(path string) error {
		return table.WriteFile(path, len(m.lastShown), table.Int64Field(lastShownColumn, func(u int) int64 { return m.lastShown[u] }))
	})
	return err
}

// rowReader turns decoded rows into impressions with the writer's numbers and columns.
type rowReader struct {
	raw      *features
	from, to columns
	values   [][]int32 // the number of each value of each category

	part            *part
	items, surfaces []int32
}

func (w *writer) newRowReader(raw *features, from columns) *rowReader {
	r := &rowReader{raw: raw, from: from, to: w.columns}
	for _, values := range raw.values {
		r.values = append(r.values, w.Names.AddAll(values))
	}
	return r
}

// newPartReader takes the new number of each item, by the values in the part's column.
func (w *writer) newPartReader(p *part, from columns, items []int32) *rowReader {
	r := w.newRowReader(&p.features, from)
	r.part, r.items, r.surfaces = p, items, w.Names.AddAll(p.surfaces)
	return r
}

// readFeatures gives an impression the features of a row. The columns that the row lacks are
// missing.
func (r *rowReader) readFeatures(x *Impression, row int) {
	x.Numbers = r.raw.numbers[row*r.from.numbers:][:r.from.numbers:r.from.numbers]
	for len(x.Numbers) < r.to.numbers {
		x.Numbers = append(x.Numbers, dataset.MissingNumber())
	}
	x.Categories = make([]int32, r.to.categories)
	for c, value := range r.raw.categories[row*r.from.categories:][:r.from.categories] {
		x.Categories[c] = r.values[c][value]
	}
}

func (r *rowReader) appendRequest(shown []Impression, request int32) []Impression {
	p := r.part
	for i := p.offset[request]; i < p.offset[request+1]; i++ {
		x := Impression{
			TimeMS: p.timeMS[request], Key: p.key[request], Chunk: p.chunk[request],
			Item: r.items[p.item[i]], Surface: r.surfaces[p.surface[i]], Labels: p.labels[i],
		}
		r.readFeatures(&x, int(i))
		shown = append(shown, x)
	}
	return shown
}
