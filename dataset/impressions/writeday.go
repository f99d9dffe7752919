package impressions

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
)

// partImpressions is the number of impressions after which the next user begins a part. A reader
// decodes a whole file in memory, so wide impressions get shorter parts.
const partImpressions = 1 << 17

// dayWriter writes the files of one day.
type dayWriter struct {
	*writer
	startMS  int64
	old      *oldDay
	day      dataset.Day
	surfaces map[int32]bool
	shown    *tally // by item
	summary  *summarizer

	// the part that is being filled
	users      []string
	user       []int32 // by impression: an index of users
	rows       []Impression
	pieceItems int
}

func nameDayFile(startMS int64, name string) string {
	return dataset.DaysDir + "/" + formatDate(startMS) + "/" + name
}

// writeDay merges a day's old impressions with those of the spool. It returns nil if none remains.
func (w *writer) writeDay(ctx context.Context, startMS int64, old *oldDay) (*dataset.Day, error) {
	d := &dayWriter{
		writer: w, startMS: startMS, old: old, surfaces: map[int32]bool{}, shown: newTally(1 + w.columns.labels), summary: w.newSummarizer(),
		day: dataset.Day{Date: formatDate(startMS), FirstMS: endOfTimes, LastMS: firstTime},
	}
	var src dataset.Source
	if old.Day != nil {
		src = w.Old.Source()
	}
	err := mergeRecords(w.readStoredDay(ctx, src, old.Day), w.spool.readDay(startMS), func(id string, had, added []Impression) error {
		merged := w.mergeImpressions(id, had, added)
		if len(added) > 0 {
			w.sample.addUser(id, merged)
		}
		return d.addUser(ctx, id, merged)
	})
	if err == nil {
		err = d.endPart(ctx)
	}
	if err != nil || d.day.Impressions == 0 {
		return nil, err
	}
	return &d.day, d.endDay()
}

// mergeRecords calls use for each user of two lists of records, which are both in the order of the
// users.
func mergeRecords(first, second func() (*record, error), use func(id string, had, added []Impression) error) (err error) {
	lists := [...]func() (*record, error){first, second}
	var heads [len(lists)]*record
	for i, next := range lists {
		if heads[i], err = next(); err != nil {
			return err
		}
	}
	for heads[0] != nil || heads[1] != nil {
		id := cmp.Or(heads[:]...).id
		if heads[1] != nil && id != heads[1].id && dataset.CompareUsers(heads[1].id, id) < 0 {
			id = heads[1].id
		}
		var had, added []Impression
		for i, next := range lists {
			for heads[i] != nil && heads[i].id == id {
				if heads[i].isOld {
					had = heads[i].shown
				} else {
					added = heads[i].shown
				}
				if heads[i], err = next(); err != nil {
					return err
				}
			}
		}
		if err := use(id, had, added); err != nil {
			return err
		}
	}
	return nil
}

// mergeImpressions returns a user's old and new impressions, each once, in the order of the files.
// An item that comes again in its request adds its labels to the first one.
func (w *writer) mergeImpressions(id string, had, added []Impression) []Impression {
	o, count := &w.outcome, len(had)
	if count > 0 && len(w.merged.erased) > 0 && w.IsErased(id) {
		o.Erased += int64(count)
		return nil
	}
	had = slices.DeleteFunc(had, func(x Impression) bool { return w.isExpired(x.TimeMS) })
	o.Expired += int64(count - len(had))
	adoptKeys(had, added)
	adoptTwins(had, added, w.TwinsBeforeMS)
	slices.SortFunc(added, w.compareRepeats) // so that the order of the rows does not matter
	all := added
	if len(had) > 0 {
		all = append(had, added...)
		slices.SortStableFunc(all, w.compareImpressions)
	}
	kept := all[:0]
	for _, x := range all {
		n := len(kept)
		switch {
		case n == 0 || kept[n-1].Item != x.Item || kept[n-1].TimeMS != x.TimeMS || kept[n-1].Key != x.Key:
			kept = append(kept, x)
		case w.mergeLabels(kept[n-1].Labels, x.Labels) != kept[n-1].Labels:
			kept[n-1].Labels = w.mergeLabels(kept[n-1].Labels, x.Labels)
			o.Relabelled++
		default:
			o.Repeated++
		}
	}
	return kept
}

// adoptKeys gives a request of version 2, which has no key, that of a new request of the same time.
func adoptKeys(old, added []Impression) {
	if !slices.ContainsFunc(old, func(x Impression) bool { return x.Key == 0 }) {
		return
	}
	keys := map[int64]int64{}
	for _, x := range added {
		if key, found := keys[x.TimeMS]; !found || x.Key < key {
			keys[x.TimeMS] = x.Key
		}
	}
	for i := range old {
		old[i].Key = cmp.Or(old[i].Key, keys[old[i].TimeMS])
	}
}

// compareImpressions orders items by their ids, because their numbers change from day to day.
func (w *writer) compareImpressions(a, b Impression) int {
	if a.TimeMS != b.TimeMS {
		return cmp.Compare(a.TimeMS, b.TimeMS)
	}
	if a.Key != b.Key {
		return cmp.Compare(a.Key, b.Key)
	}
	return strings.Compare(w.itemIDs[a.Item], w.itemIDs[b.Item])
}

// compareRepeats is compareImpressions, but also orders the rows of one item in a request.
func (w *writer) compareRepeats(a, b Impression) int {
	if order := w.compareImpressions(a, b); order != 0 {
		return order
	}
	byName := func(x, y int32) int { return strings.Compare(w.Names.nameOf(x), w.Names.nameOf(y)) }
	return cmp.Or(byName(a.Surface, b.Surface), slices.Compare(a.Numbers, b.Numbers),
		slices.CompareFunc(a.Categories, b.Categories, byName), cmp.Compare(b.Labels, a.Labels))
}

// eachRequest yields the impressions of each logged request of a user.
func eachRequest(shown []Impression) iter.Seq[[]Impression] {
	return func(yield func([]Impression) bool) {
		for len(shown) > 0 {
			end := 1
			for end < len(shown) && shown[end].TimeMS == shown[0].TimeMS && shown[end].Key == shown[0].Key {
				end++
			}
			if !yield(shown[:end]) {
				return
			}
			shown = shown[end:]
		}
	}
}

// countRequests returns as how many requests a logged one is read.
func countRequests(request []Impression, ofPart int) int {
	length := findPieceLength(len(request), ofPart)
	return (len(request) + length - 1) / length
}

func (d *dayWriter) addUser(ctx context.Context, id string, shown []Impression) error {
	if len(shown) == 0 {
		return nil
	}
	if len(d.rows) >= partImpressions/(1+(d.columns.numbers+d.columns.categories)/16) {
		if err := d.endPart(ctx); err != nil {
			return err
		}
	}
	isHeldout := d.tables.Meta().HoldsOut(id)
	for request := range eachRequest(shown) {
		d.day.Requests += countRequests(request, pieceItems)
		if len(request) > MaxItems {
			d.pieceItems = pieceItems
			d.outcome.LongRequests++
			d.outcome.LongestRequest = max(d.outcome.LongestRequest, len(request))
		}
		if !isHeldout {
			d.summary.addRequest(request, pieceItems)
		}
		for i := range request {
			request[i].Chunk = request[0].Chunk
			d.surfaces[request[i].Surface] = true
			d.shown.addImpression(request[i].Item, request[i].TimeMS, request[i].Labels)
			d.user = append(d.user, int32(len(d.users)))
		}
	}
	d.day.FirstMS = min(d.day.FirstMS, shown[0].TimeMS)
	d.day.LastMS = max(d.day.LastMS, shown[len(shown)-1].TimeMS)
	d.day.Impressions += int64(len(shown))
	d.users, d.rows = append(d.users, id), append(d.rows, shown...)
	return nil
}

// endPart writes the files of the users so far.
func (d *dayWriter) endPart(ctx context.Context) (err error) {
	if len(d.users) == 0 {
		return nil
	}
	number := len(d.day.Parts)
	p := dataset.DayPart{FirstHash: dataset.HashID(d.users[0]), LastHash: dataset.HashID(d.users[len(d.users)-1])}
	p.PieceItems, d.pieceItems = d.pieceItems, 0
	if p.Impressions, err = d.writeFile(nameDayFile(d.startMS, fmt.Sprintf("part-%05d.parquet", number)), d.writeImpressions); err != nil {
		return err
	}
	counts := newTally(1 + d.columns.labels)
	for i := range d.rows {
		counts.addImpression(d.user[i], d.rows[i].TimeMS, d.rows[i].Labels)
	}
	if p.UserCounts, err = d.writeCounts(fmt.Sprintf("users-%05d.parquet", number), counts, d.users, nil); err != nil {
		return err
	}
	for i := range d.representations {
		if r := &d.representations[i]; d.needsVectors(r, d.startMS) {
			if err := d.writeVectors(ctx, r, d.startMS, number, &p, d.users, d.old); err != nil {
				return err
			}
		}
	}
	d.day.Parts = append(d.day.Parts, p)
	d.users, d.user, d.rows = d.users[:0], d.user[:0], d.rows[:0]
	return ctx.Err()
}

func (d *dayWriter) writeImpressions(path string) error {
	rows := d.rows
	fields := []table.Field{
		table.TextField("user", func(i int) string { return d.users[d.user[i]] }),
		table.Int64Field("time_ms", func(i int) int64 { return rows[i].TimeMS }),
		table.Int64Field("request", func(i int) int64 { return rows[i].Key }),
		table.Int64Field("chunk", func(i int) int64 { return rows[i].Chunk }),
		table.TextField("item", func(i int) string { return d.itemIDs[rows[i].Item] }),
		table.TextField("surface", func(i int) string { return d.Names.nameOf(rows[i].Surface) }),
		table.Int32Field("labels", func(i int) int32 { return rows[i].Labels }),
	}
	for c := range d.columns.numbers {
		fields = append(fields, table.NumberField(numberColumn(c), func(i int) float32 { return rows[i].Numbers[c] }))
	}
	for c := range d.columns.categories {
		fields = append(fields, table.TextField(categoryColumn(c), func(i int) string { return d.Names.nameOf(rows[i].Categories[c]) }))
	}
	return table.WriteFile(path, len(rows), fields...)
}

// writeCounts writes the impressions of each owner and hour. ids has the id of each owner, and
// ranks is as in tally.sortCells.
func (d *dayWriter) writeCounts(name string, counts *tally, ids []string, ranks []int32) (dataset.StoredFile, error) {
	owners := func(of func(int) int32) table.Field {
		return table.TextField("id", func(row int) string { return ids[of(row)] })
	}
	return d.writeFile(nameDayFile(d.startMS, name), func(path string) error {
		return counts.writeFile(path, counts.sortCells(ranks), owners, shownColumns(d.columns.labels))
	})
}

// endDay writes the files that describe the whole day.
func (d *dayWriter) endDay() (err error) {
	d.day.Surfaces = d.listNames(d.surfaces)
	if d.day.ItemCounts, err = d.writeCounts("items.parquet", d.shown, d.itemIDs, d.rankItems()); err != nil {
		return err
	}
	text, err := json.Marshal(d.summary.summarize())
	if err != nil {
		return err
	}
	d.day.Summary, err = d.writeFile(nameDayFile(d.startMS, "summary.json"), func(path string) error { return os.WriteFile(path, text, 0o666) })
	return err
}

// listNames returns the texts of some numbers, sorted.
func (w *writer) listNames(numbers map[int32]bool) (names []string) {
	for number := range maps.Keys(numbers) {
		names = append(names, w.Names.nameOf(number))
	}
	slices.Sort(names)
	return names
}

// rankItems returns the place of each item in the order of the ids.
func (w *writer) rankItems() []int32 {
	if w.itemRanks != nil {
		return w.itemRanks
	}
	order := make([]int32, len(w.itemIDs))
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortFunc(order, func(a, b int32) int { return strings.Compare(w.itemIDs[a], w.itemIDs[b]) })
	w.itemRanks = make([]int32, len(order))
	for rank, item := range order {
		w.itemRanks[item] = int32(rank)
	}
	return w.itemRanks
}
