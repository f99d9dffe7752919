package impressions

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// former is the form of data sets of versions 2 and 4. Their files have all requests of some users,
// a row for each, with the numbers of users and items, and with the categories already encoded. A
// request in the ranker's window also has its scaled counters and its user vectors.
//
// This file turns them into the parts and the counts that a dataset.Archive has.
type former struct{ *Log }

// rareValue stands for the values of a category that had no row of their own. Their names are lost.
const rareValue = "(rare before 0.14)"

// formerPart is what only a part of that form has.
type formerPart struct {
	counters []float32 // impressions x Ranking.Counters; nil outside the window
	vectors  []float32 // by request: those of all representations, one behind the other
}

// formerList is the list of the files inside the window, or of those outside.
type formerList struct {
	files    []dataset.RequestFile
	surfaces []string
	isBare   bool // the requests have neither counters nor user vectors
}

func (f former) listFiles() []formerList {
	r := f.ranking
	lists := []formerList{{r.Files, r.Surfaces, f.meta.KeepsRequests()}}
	if r.Tables != nil {
		lists = append(lists, formerList{r.Tables.Outside.Files, r.Tables.Outside.Surfaces, true})
	}
	return lists
}

// appendRequests appends a list's requests of some users.
func (f former) appendRequests(ctx context.Context, requests []Request, list formerList, users dataset.UserRange) ([]Request, error) {
	first := 0
	for i, file := range list.files {
		first += file.Requests
		if file.FirstUser >= users.To || i+1 < len(list.files) && list.files[i+1].FirstUser <= users.From {
			continue
		}
		p, err := f.loadPart(file.Name, func() (*part, error) { return f.openPart(ctx, list, file, first-file.Requests) })
		if err != nil {
			return nil, err
		}
		from, _ := slices.BinarySearch(p.user, int32(users.From))
		for r := from; r < len(p.user) && int(p.user[r]) < users.To; r++ {
			requests = append(requests, Request{p, int32(r), p.user[r]})
		}
	}
	return requests, nil
}

// loadAll returns the requests of some users, also those outside the window.
func (f former) loadAll(ctx context.Context, users dataset.UserRange) (requests []Request, err error) {
	for _, list := range f.listFiles() {
		if requests, err = f.appendRequests(ctx, requests, list, users); err != nil {
			return nil, err
		}
	}
	return requests, nil
}

func (f former) loadRequests(ctx context.Context, users dataset.UserRange, fromMS, untilMS int64) ([]Request, error) {
	inside := f.listFiles()[0]
	if inside.isBare {
		return nil, errors.New("they are kept only for serving; want a data set from `ringleader data add`")
	}
	requests, err := f.appendRequests(ctx, nil, inside, users)
	return slices.DeleteFunc(requests, func(r Request) bool { return r.TimeMS() < fromMS || r.TimeMS() >= untilMS }), err
}

// openPart decodes a file whose first request has a number. These numbers are the serials, because
// the draws of a run that has begun depend on them.
func (f former) openPart(ctx context.Context, list formerList, file dataset.RequestFile, first int) (*part, error) {
	// The checks of the decoding depend on the data set.
	name := fmt.Sprintf("%.16s-%d", f.meta.Digest, first)
	decoded, err := f.data.Decode(ctx, file.Stored(), name, partSections+2, func(raw []byte) ([][]byte, error) {
		p, err := f.decodePart(ctx, list, file, raw)
		if err != nil {
			return nil, err
		}
		for r := range p.user {
			p.serial = append(p.serial, uint64(first+r))
		}
		return append(p.listSections(), littleendian.Bytes(p.former.counters), littleendian.Bytes(p.former.vectors)), nil
	})
	if err != nil {
		return nil, err
	}
	p, more := mapPart(decoded), decoded.Sections[partSections:]
	p.former = &formerPart{dataset.NumbersOf[float32](more[0]), dataset.NumbersOf[float32](more[1])}
	p.surfaces, p.values = list.surfaces, f.listValues()
	return p, nil
}

// listValues returns the value of each row of each category.
func (f former) listValues() (values [][]string) {
	for i := range f.columns.categories {
		values = append(values, append(slices.Clip(f.ranking.Features.Categories[i].Values), rareValue))
	}
	return values
}

// findVector returns where a representation begins among a request's vectors, and their length.
func (f former) findVector(name string) (at, length int) {
	for _, v := range f.ranking.Users {
		if v.Name == name {
			at = length
		}
		if !v.Absent {
			length += v.Dim
		}
	}
	return at, length
}

// formerColumn is a list with some values for each impression of a request, and for the request.
type formerColumn struct {
	table.Column
	perImpression, perRequest int
}

func (f former) decodePart(ctx context.Context, list formerList, file dataset.RequestFile, raw []byte) (*part, error) {
	t, err := table.Open(file.Name, raw)
	if err != nil {
		return nil, err
	}
	p := &part{former: &formerPart{}}
	var errs [4]error
	p.user, errs[0] = table.ReadIntegers[int32](ctx, t, "user")
	p.timeMS, errs[1] = table.ReadIntegers[int64](ctx, t, "time_ms")
	p.chunk, errs[2] = table.ReadIntegers[int64](ctx, t, "chunk")
	if p.key = make([]int64, len(p.user)); f.ranking.Tables != nil {
		p.key, errs[3] = table.ReadIntegers[int64](ctx, t, "request")
	}
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	n := len(p.user)
	if n != file.Requests || !slices.IsSorted(p.user) || int(p.user[0]) < file.FirstUser || int(p.user[n-1]) >= f.meta.Users {
		return nil, fmt.Errorf("%s holds %d requests: want %d, in the order of the users from %d to %d",
			file.Name, n, file.Requests, file.FirstUser, f.meta.Users-1)
	}
	items, err := t.ReadColumn(ctx, table.ListOf("item", table.Index, table.PutIndex(&p.item, f.meta.Items, "items")))
	if err != nil {
		return nil, err
	}
	for _, c := range f.listColumns(p, list) {
		starts, err := t.ReadColumn(ctx, c.Column)
		if err != nil {
			return nil, err
		}
		for row := range n {
			if want := int64(c.perImpression)*items.Length(row) + int64(c.perRequest); starts.Length(row) != want || items.Length(row) == 0 {
				return nil, fmt.Errorf("%s: row %d has %d items, and %s has %d values: want some items, and %d values",
					file.Name, row, items.Length(row), c.Name, starts.Length(row), want)
			}
		}
	}
	for _, start := range items {
		p.offset = append(p.offset, int32(start))
	}
	return p, nil
}

func (f former) listColumns(p *part, list formerList) []formerColumn {
	all := []formerColumn{
		{table.ListOf("surface", table.Index, table.PutIndex(&p.surface, len(list.surfaces), "surfaces")), 1, 0},
		{table.ListOf("labels", table.Index, table.PutIndex(&p.labels, 1<<f.columns.labels, "combinations of labels")), 1, 0},
	}
	if !list.isBare {
		_, length := f.findVector("")
		all = append(all,
			formerColumn{table.ListOf("counters", table.Float32, putFloat(&p.former.counters)), len(f.ranking.Counters), 0},
			formerColumn{table.ListOf("user_vectors", table.Float32, putFloat(&p.former.vectors)), 0, length})
	}
	if f.ranking.Tables != nil {
		all = append(all,
			formerColumn{table.ListOf("numbers", table.Float32, putFloat(&p.numbers)), f.columns.numbers, 0},
			formerColumn{table.ListOf("categories", table.Index, putRows(&p.categories, f.listValues())), f.columns.categories, 0})
	}
	return all
}

func putFloat(to *[]float32) table.PutFunc {
	return func(_ int, v *parquet.Value) error {
		if math.IsInf(float64(v.Float()), 0) {
			return fmt.Errorf("value %g: want a finite number", v.Float())
		}
		*to = append(*to, v.Float())
		return nil
	}
}

// putRows appends rows of categories, which take turns.
func putRows(to *[]int32, values [][]string) table.PutFunc {
	return func(row int, v *parquet.Value) error {
		x := table.Integer(v)
		if len(values) == 0 || x < 0 || x >= int64(len(values[len(*to)%len(values)])) {
			return fmt.Errorf("row %d has the category %d, which %s does not list", row, x, dataset.MetaName)
		}
		*to = append(*to, int32(x))
		return nil
	}
}

func (f former) loadVectors(_ context.Context, p *part, v dataset.UserVector) (func(int32) []float32, error) {
	at, length := f.findVector(v.Name)
	return func(request int32) []float32 { return p.former.vectors[int(request)*length+at:][:v.Dim] }, nil
}

// tallyShown counts the impressions of some users by hour. byItem says who owns the counts.
func (f former) tallyShown(ctx context.Context, users dataset.UserRange, byItem bool) (_ *tally, lastMS int64, _ error) {
	requests, err := f.loadAll(ctx, users)
	t, lastMS := newTally(1+f.columns.labels), int64(firstTime)
	for _, r := range requests {
		lastMS = max(lastMS, r.TimeMS())
		first, end := r.span()
		for i := first; i < end; i++ {
			owner := r.User
			if byItem {
				owner = r.part.itemAt(i)
			}
			t.addImpression(owner, r.TimeMS(), r.part.labels[i])
		}
	}
	return t, lastMS, err
}

func (f former) countItems(ctx context.Context, c *ItemCounts) error {
	if err := f.data.Load(ctx, 0, f.meta.Users); err != nil {
		return err
	}
	shown, lastShownMS, err := f.tallyShown(ctx, dataset.UserRange{To: f.meta.Users}, true)
	if err != nil {
		return err
	}
	c.shown.addTally(shown)
	acted := newActionTally(&f.meta, f.meta.WindowStartMS())
	for u := range f.meta.Users {
		acted.addUser(new(f.data.User(u)))
	}
	c.acted.addTally(acted.tally)
	c.untilMS = findCountedUntil(acted.traffic.Span().LastMS, lastShownMS)
	return nil
}

func (f former) countUsers(ctx context.Context, users dataset.UserRange, shown *timelines) error {
	t, _, err := f.tallyShown(ctx, users, false)
	shown.addTally(t)
	return err
}

// readItemFeatures reads a file that has lists with only the catalogue's columns.
func (f former) readItemFeatures(ctx context.Context) (features, error) {
	numbers, categories := f.ranking.ListColumns()
	numberColumns, categoryColumns := listCatalogueColumns(numbers), listCatalogueColumns(categories)
	if len(numberColumns)+len(categoryColumns) == 0 {
		return features{}, nil
	}
	t, err := fetchTable(ctx, f.data.Source(), f.ranking.Tables.FindFile(dataset.FormerItemFeaturesName))
	if err != nil {
		return features{}, err
	}
	all, listed := features{values: f.listValues()}, features{}
	for _, column := range categoryColumns {
		listed.values = append(listed.values, all.values[column])
	}
	_, numbersErr := t.ReadColumn(ctx, table.ListOf("numbers", table.Float32, putFloat(&listed.numbers)))
	_, categoriesErr := t.ReadColumn(ctx, table.ListOf("categories", table.Index, putRows(&listed.categories, listed.values)))
	if err := errors.Join(numbersErr, categoriesErr); err != nil {
		return all, err
	}
	items := f.meta.Items
	if len(listed.numbers) != items*len(numberColumns) || len(listed.categories) != items*len(categoryColumns) {
		return all, fmt.Errorf("%s has %d numbers and %d categories: want %d and %d for each of %d items",
			t.Name, len(listed.numbers), len(listed.categories), len(numberColumns), len(categoryColumns), items)
	}
	all.numbers = make([]float32, items*len(numbers))
	all.categories = make([]int32, items*len(categories))
	for item := range items {
		for k, column := range numberColumns {
			all.numbers[item*len(numbers)+column] = listed.numbers[item*len(numberColumns)+k]
		}
		for k, column := range categoryColumns {
			all.categories[item*len(categories)+column] = listed.categories[item*len(categoryColumns)+k]
		}
	}
	return all, nil
}

// FindSpan returns a time from which a ranker may train on a data set's requests, and the time of
// the last one, even if that only feeds the counters. It needs UseKeptRequests.
func FindSpan(ctx context.Context, d *dataset.Dataset) (firstMS, lastMS int64, err error) {
	if r := d.Meta().Ranking; r.Tables != nil {
		return r.StartMS, r.Tables.LastShownMS, nil
	}
	l, err := Open(ctx, d)
	if err != nil {
		return 0, 0, err
	}
	requests, err := former{l}.loadAll(ctx, dataset.UserRange{To: l.meta.Users})
	firstMS, lastMS = l.ranking.CutMS, l.meta.FirstMS
	for _, r := range requests {
		firstMS = min(firstMS, r.TimeMS())
		lastMS = max(lastMS, r.TimeMS())
	}
	return firstMS, lastMS, errors.Join(err, l.Close())
}
