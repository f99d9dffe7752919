package impressions

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// MaxItems is the largest number of items in a request. A longer one is read as several, which have
// one chunk.
const MaxItems = 1000

// pieceItems is the length of these. Such a request is a crawler's visit, which may fill a whole
// step with its pieces. They are as short as an ordinary page, so that the step needs no more
// memory than the others.
const pieceItems = 50

// findPieceLength returns the items of each request as which a logged one is read. ofPart is
// dataset.DayPart.PieceItems.
func findPieceLength(items, ofPart int) int {
	if items > MaxItems && ofPart > 0 {
		return ofPart
	}
	return MaxItems
}

// part is a decoded file of impressions, in the order of (user, time, key). The impressions of
// request r are offset[r] .. offset[r+1]-1.
type part struct {
	// by request
	user               []int32 // an index of userIDs
	timeMS, key, chunk []int64
	serial             []uint64 // see Page.Serial
	offset             []int32

	// by impression; the texts are indices of itemIDs, surfaces and values
	item, surface, labels []int32
	features

	userIDs, itemIDs, surfaces []string
	items                      []int32 // the ranker's number of each of itemIDs

	decoded *dataset.Decoded // that has the slices; nil: they are on the heap
	files   *dataset.DayPart
	// vectors has the loaded files of user vectors, by name.
	vectors map[string]*dataset.Decoded

	// former is nil, unless the data set is of version 2 or 4. Then user and item have the ranker's
	// numbers themselves.
	former *formerPart
}

// features has the raw features of some rows.
type features struct {
	numbers    []float32  // rows x columns
	categories []int32    // rows x columns: indices of the column's values
	values     [][]string // by column
}

func (p *part) itemAt(impression int32) int32 {
	if p.former != nil {
		return p.item[impression]
	}
	return p.items[p.item[impression]]
}

func (p *part) close() (err error) {
	for _, d := range p.vectors {
		err = errors.Join(err, d.Close())
	}
	if p.decoded != nil {
		err = errors.Join(err, p.decoded.Close())
	}
	return err
}

// columns counts the columns of a data set's impressions.
type columns struct{ labels, numbers, categories int }

func countColumns(r *dataset.Ranking) columns {
	numbers, categories := r.ListColumns()
	return columns{len(r.Labels), len(numbers), len(categories)}
}

func numberColumn(i int) string   { return fmt.Sprint("number", i) }
func categoryColumn(i int) string { return fmt.Sprint("category", i) }

// readFeatures reads the features of a file's rows. A column that the file lacks is missing in all.
func readFeatures(ctx context.Context, t *table.Table, rows int, c columns) (f features, err error) {
	f.numbers = make([]float32, rows*c.numbers)
	f.categories = make([]int32, rows*c.categories)
	for i := range c.numbers {
		var values []float32
		if t.Has(numberColumn(i)) {
			if values, err = t.ReadNumbers(ctx, numberColumn(i), dataset.MissingNumber()); err != nil {
				return f, err
			}
		}
		for row := range rows {
			if f.numbers[row*c.numbers+i] = dataset.MissingNumber(); values != nil {
				f.numbers[row*c.numbers+i] = values[row]
			}
		}
	}
	for i := range c.categories {
		values, names := []int32(nil), []string{""}
		if t.Has(categoryColumn(i)) {
			if values, names, err = t.ReadNames(ctx, categoryColumn(i)); err != nil {
				return f, err
			}
		}
		for row, value := range values {
			f.categories[row*c.categories+i] = value
		}
		f.values = append(f.values, names)
	}
	return f, nil
}

// decodePart decodes the impressions of a dataset.DayPart. The result has no items yet.
func decodePart(ctx context.Context, name string, raw []byte, c columns, ofPart int) (*part, error) {
	t, err := table.Open(name, raw)
	if err != nil {
		return nil, err
	}
	p := &part{}
	var users []int32
	var times, keys, chunks []int64
	var errs [7]error
	users, p.userIDs, errs[0] = t.ReadNames(ctx, "user")
	p.item, p.itemIDs, errs[1] = t.ReadNames(ctx, "item")
	p.surface, p.surfaces, errs[2] = t.ReadNames(ctx, "surface")
	p.labels, errs[3] = table.ReadIntegers[int32](ctx, t, "labels")
	times, errs[4] = table.ReadIntegers[int64](ctx, t, "time_ms")
	keys, errs[5] = table.ReadIntegers[int64](ctx, t, "request")
	chunks, errs[6] = table.ReadIntegers[int64](ctx, t, "chunk")
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	if p.features, err = readFeatures(ctx, t, len(users), c); err != nil {
		return nil, err
	}
	var hash uint64
	var begin, end, length int // of the logged request, and of its pieces
	for i, user := range users {
		if user == 0 || p.item[i] == 0 {
			return nil, fmt.Errorf("%s: row %d: want a user and an item", name, i)
		}
		if i == 0 || user != users[i-1] {
			hash = dataset.HashID(p.userIDs[user])
		}
		if i == end {
			for begin = i; end < len(users) && users[end] == user && times[end] == times[i] && keys[end] == keys[i]; {
				end++
			}
			length = findPieceLength(end-begin, ofPart)
		}
		if (i-begin)%length != 0 {
			continue
		}
		p.user = append(p.user, user)
		p.timeMS = append(p.timeMS, times[i])
		p.key = append(p.key, keys[i])
		p.chunk = append(p.chunk, chunks[i])
		p.serial = append(p.serial, counter.Key(hash, counter.Order, uint64(times[i]), uint64(keys[i]), uint64(i-begin)))
		p.offset = append(p.offset, int32(i))
	}
	p.offset = append(p.offset, int32(len(users)))
	return p, nil
}

const partSections = 12

func (p *part) listSections() [][]byte {
	return [][]byte{
		littleendian.Bytes(p.user), littleendian.Bytes(p.timeMS), littleendian.Bytes(p.key),
		littleendian.Bytes(p.chunk), littleendian.Bytes(p.serial), littleendian.Bytes(p.offset),
		littleendian.Bytes(p.item), littleendian.Bytes(p.surface), littleendian.Bytes(p.labels),
		littleendian.Bytes(p.numbers), littleendian.Bytes(p.categories),
		joinNames(append([][]string{p.userIDs, p.itemIDs, p.surfaces}, p.values...)...),
	}
}

// mapPart reverses listSections.
func mapPart(d *dataset.Decoded) *part {
	s := d.Sections
	names := splitNames(s[11])
	return &part{
		user: dataset.NumbersOf[int32](s[0]), timeMS: dataset.NumbersOf[int64](s[1]), key: dataset.NumbersOf[int64](s[2]),
		chunk: dataset.NumbersOf[int64](s[3]), serial: dataset.NumbersOf[uint64](s[4]), offset: dataset.NumbersOf[int32](s[5]),
		item: dataset.NumbersOf[int32](s[6]), surface: dataset.NumbersOf[int32](s[7]), labels: dataset.NumbersOf[int32](s[8]),
		features: features{dataset.NumbersOf[float32](s[9]), dataset.NumbersOf[int32](s[10]), names[3:]},
		userIDs:  names[0], itemIDs: names[1], surfaces: names[2], decoded: d,
	}
}

// resolveItems gives the part the ranker's numbers of its items.
func (p *part) resolveItems(name string, numbers itemNumbers) error {
	var unknown string
	if p.items, unknown = numbers.findAll(p.itemIDs); unknown != "" {
		return fmt.Errorf("%s has the item %q, which the ranker's tables lack", name, unknown)
	}
	p.itemIDs = nil
	return nil
}

// Request is a stored request. It is valid while its Log has its file loaded.
type Request struct {
	part  *part
	index int32
	User  int32 // the number in the ranker's tables
}

// TimeMS returns the time of the ranking. A ranker sees only earlier actions.
func (r Request) TimeMS() int64 { return r.part.timeMS[r.index] }

// Chunk numbers the impressions that the evaluation sorts together: those of a request or, in a log
// that shows one item at a time, of several requests of the user.
func (r Request) Chunk() int64 { return r.part.chunk[r.index] }

func (r Request) span() (first, end int32) { return r.part.offset[r.index], r.part.offset[r.index+1] }

// Labels returns the bits of each impression's labels. Do not write to the slice.
func (r Request) Labels() []int32 {
	first, end := r.span()
	return r.part.labels[first:end:end]
}

// AppendItems appends the number of each impression's item.
func (r Request) AppendItems(items []int32) []int32 {
	first, end := r.span()
	for i := first; i < end; i++ {
		items = append(items, r.part.itemAt(i))
	}
	return items
}

// Surface returns where impression i of the request was shown.
func (r Request) Surface(i int) string {
	first, _ := r.span()
	return r.part.surfaces[r.part.surface[int(first)+i]]
}

// Number returns the value of a column of numbers in impression i of the request.
func (r Request) Number(i, column int) float32 {
	first, _ := r.span()
	return r.part.numbers[(int(first)+i)*(len(r.part.numbers)/len(r.part.labels))+column]
}

// Category returns the value of a column of categories in impression i of the request.
func (r Request) Category(i, column int) string {
	first, _ := r.span()
	return r.part.values[column][r.part.categories[(int(first)+i)*len(r.part.values)+column]]
}
