package dataset

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// rankerItems numbers the items of a ranker's tables: the catalogue, and then the others by id.
type rankerItems struct {
	catalogue int
	others    []Item
	numbers   map[string]int32
	spelling  spelling.Numbers
	late      bitset.Set // items with late actions
	chosen    bitset.Set // items with a positive action before the window
}

// listItems numbers all items that occur in an action or an impression.
func (w *TablesWriter) listItems(ctx context.Context) (err error) {
	if w.late, err = w.data.ReadLate(ctx); err != nil {
		return err
	}
	items := &w.items
	items.catalogue = w.meta.Items
	items.numbers = map[string]int32{}
	for i := range w.meta.Items {
		id, _, _ := w.data.Item(i)
		items.numbers[id] = int32(i)
		items.spelling.Add(id)
	}
	addOther := func(id string) {
		items.numbers[id] = -1
		items.spelling.Add(id)
		items.others = append(items.others, Item{ID: id})
	}
	for _, x := range w.late.Items {
		addOther(x.ID)
	}
	// An id such as 17.0 is the item 17, even if that entered the log after it was first shown.
	var shown []string
	for i := 0; w.old != nil && i < w.old.meta.Items; i++ {
		id, _, _ := w.old.Item(i)
		shown = append(shown, id)
	}
	for _, id := range append(shown, w.Shown...) {
		if _, found := items.lookUp(id); !found {
			addOther(id)
		}
	}
	slices.SortFunc(items.others, func(x, y Item) int { return strings.Compare(x.ID, y.ID) })
	for i, x := range items.others {
		items.numbers[x.ID] = int32(items.catalogue + i)
	}
	for _, x := range w.late.Items {
		items.late.Add(items.numbers[x.ID])
	}
	w.tables.Items = items.catalogue + len(items.others)
	for _, id := range shown {
		w.oldItems = append(w.oldItems, items.findItem(id))
	}
	return nil
}

func (r *rankerItems) lookUp(id string) (item int32, found bool) {
	return spelling.Find(&r.spelling, id, func(id string) (int32, bool) {
		item, found := r.numbers[id]
		return item, found
	})
}

// findItem returns the number of an id that listItems has seen.
func (r *rankerItems) findItem(id string) int32 {
	item, _ := r.lookUp(id)
	return item
}

func (r *rankerItems) findAll(ids []string) (items []int32) {
	for _, id := range ids {
		items = append(items, r.findItem(id))
	}
	return items
}

// FindItem returns the number of an item, whose id may be spelled as in any log.
func (w *TablesWriter) FindItem(id string) (item int32, found bool) { return w.items.lookUp(id) }

// ListItems returns the ids of all items, by their numbers.
func (w *TablesWriter) ListItems() []string {
	ids := make([]string, w.tables.Items)
	for id, item := range w.items.numbers {
		ids[item] = id
	}
	return ids
}

// OldItems returns the new number of each item of the old data set.
func (w *TablesWriter) OldItems() []int32 { return w.oldItems }

// IsInLog tells whether the catalogue or a late action has an item.
func (w *TablesWriter) IsInLog(item int32) bool {
	return int(item) < w.items.catalogue || w.items.late.Has(item)
}

func listIDs(items []Item) (ids []string) {
	for _, x := range items {
		ids = append(ids, x.ID)
	}
	return ids
}

// writeItems writes the items of the ranker's tables, and their vectors.
func (w *TablesWriter) writeItems(ctx context.Context) error {
	own, err := w.describeOwnItems()
	if err != nil {
		return err
	}
	dir, t := filepath.Join(w.dir, tablesDir), w.tables
	vectors := w.data.Vectors()
	vectors.Rows = t.Items
	vectors.Replaced = map[int32][]float32{}
	for item, x := range own {
		vectors.Replaced[item] = x.Vector
	}
	w.chooseLengths(vectors)
	if err := errors.Join(w.writeTexts(dir, own), writeReplacedVectors(filepath.Join(dir, VectorsName), vectors)); err != nil {
		return err
	}
	_, texts, err := readFolderItems(ctx, dir)
	if err != nil {
		return err
	}
	matrix, err := describeFile(dir, VectorsName)
	if err != nil {
		return err
	}
	t.Files = append(t.Files, texts, vectors.describe(matrix))
	return nil
}

// describeOwnItems returns the items for which a ranker must not read the data set's row, by their
// numbers. An item keeps the first vector that it gets, and has zeros until then.
func (w *TablesWriter) describeOwnItems() (map[int32]*Item, error) {
	fitted := cmp.Or(w.meta.Fitted, w.meta.Items)
	hasOldRows := w.old != nil && w.old.meta.isRankers
	hasUnchosen := w.tables.HasUnchosenItems
	earlier := map[int32]int{} // the items that the old data set has described itself
	before, now := make([]float32, w.meta.VectorDim), make([]float32, w.meta.VectorDim)
	isDifferent := func(item int) bool {
		_, _, oldInterest := w.old.Item(item)
		_, _, interest := w.data.Item(item)
		return oldInterest != interest || !slices.Equal(w.old.Vectors().ReadRow(item, before), w.data.Vectors().ReadRow(item, now))
	}
	for i := 0; hasOldRows && i < len(w.oldItems); i++ {
		if i >= fitted || hasUnchosen && isDifferent(i) {
			earlier[w.oldItems[i]] = i
		}
	}
	var numbers []int32
	var items []Item
	for item := range int32(w.tables.Items) {
		old, isOld := earlier[item]
		isUnchosen := hasUnchosen && !hasOldRows && !w.items.chosen.Has(item)
		if int(item) < fitted && !isOld && !isUnchosen {
			continue
		}
		var x Item
		if int(item) < w.meta.Items {
			x.ID, _, _ = w.data.Item(int(item))
		} else {
			x.ID = w.items.others[int(item)-w.meta.Items].ID
		}
		if isOld {
			_, x.Text, x.Interest = w.old.Item(old)
			x.Vector = slices.Clone(w.old.Vectors().ReadRow(old, make([]float32, w.meta.VectorDim)))
			if !slices.ContainsFunc(x.Vector, func(v float32) bool { return v != 0 }) {
				x.Vector = nil
			}
		}
		numbers = append(numbers, item)
		items = append(items, x)
	}
	if w.DescribeItems != nil {
		if err := w.DescribeItems(items); err != nil {
			return nil, err
		}
	}
	own := make(map[int32]*Item, len(items))
	for k := range items {
		if items[k].Vector == nil {
			items[k].Vector = make([]float32, w.meta.VectorDim)
		}
		own[numbers[k]] = &items[k]
	}
	return own, nil
}

// chooseLengths makes sure that the ranker reads no vector that is far longer or shorter than 1.
// The first impressions decide whether it scales all vectors. Later days must keep that choice for
// the rankers that exist, so they scale an unusual new vector itself.
func (w *TablesWriter) chooseLengths(v Vectors) {
	t := w.tables
	if w.old == nil {
		scratch := make([]float32, v.Cols)
		for i := 0; i < v.Rows && w.HasOwnVectors && !t.UnitVectors; i++ {
			t.UnitVectors = !hasUsualLength(v.ReadRow(i, scratch))
		}
		return
	}
	if t.UnitVectors || !w.HasOwnVectors || !hasUsualLength(v.ReadRow(0, make([]float32, v.Cols))) {
		return
	}
	for item, row := range v.Replaced {
		if !hasUsualLength(row) {
			copy(row, unitVector(v, int(item)))
		}
	}
}

func (w *TablesWriter) writeTexts(dir string, own map[int32]*Item) error {
	out, err := NewWriter(dir, w.meta)
	if err != nil {
		return err
	}
	for item := 0; item < w.tables.Items && err == nil; item++ {
		if x := own[int32(item)]; x != nil {
			err = out.Item(x.ID, x.Text, x.Interest)
		} else {
			err = out.Item(w.data.Item(item))
		}
	}
	return errors.Join(err, out.Abort())
}

// writeReplacedVectors is WriteVectorsFile for a matrix with Replaced rows. It copies one row at a
// time, and keeps half precision if that changes no number.
func writeReplacedVectors(path string, v Vectors) error {
	kind := safetensors.F32
	if v.Half != nil {
		kind = safetensors.F16
	}
	for _, row := range v.Replaced {
		if (Vectors{Data: row}).inHalfPrecision().Half == nil {
			kind = safetensors.F32
			break
		}
	}
	header, err := safetensors.Header(nil, VectorsTensor, kind, v.Rows, v.Cols)
	if err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	rows := &rowReader{ReadCloser: io.NopCloser(strings.NewReader("")), known: v, kind: kind, pending: header, row: make([]float32, v.Cols)}
	_, err = io.Copy(f, rows)
	return errors.Join(err, f.Close())
}
