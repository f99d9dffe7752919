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
func (b *rankingBuilder) listItems(ctx context.Context) (err error) {
	if b.late, err = b.data.ReadLate(ctx); err != nil {
		return err
	}
	items := &b.items
	items.catalogue = b.meta.Items
	items.numbers = map[string]int32{}
	for i := range b.meta.Items {
		id, _, _ := b.data.Item(i)
		items.numbers[id] = int32(i)
		items.spelling.Add(id)
	}
	addOther := func(id string) {
		items.numbers[id] = -1
		items.spelling.Add(id)
		items.others = append(items.others, Item{ID: id})
	}
	for _, x := range b.late.Items {
		addOther(x.ID)
	}
	// An id such as 17.0 is the item 17, even if that entered the log after it was first shown.
	var shown []string
	for i := 0; b.old != nil && i < b.old.data.meta.Items; i++ {
		id, _, _ := b.old.data.Item(i)
		shown = append(shown, id)
	}
	for _, id := range append(shown, b.Items...) {
		if _, found := items.lookUp(id); !found {
			addOther(id)
		}
	}
	slices.SortFunc(items.others, func(x, y Item) int { return strings.Compare(x.ID, y.ID) })
	for i, x := range items.others {
		items.numbers[x.ID] = int32(items.catalogue + i)
	}
	for _, x := range b.late.Items {
		items.late.Add(items.numbers[x.ID])
	}
	b.meta.Ranking.Tables.Items = items.catalogue + len(items.others)
	if b.old != nil {
		b.old.mapNames(items, &b.surface)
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

// isInLog tells whether the catalogue or a late action has an item.
func (r *rankerItems) isInLog(item int32) bool { return int(item) < r.catalogue || r.late.Has(item) }

func listIDs(items []Item) (ids []string) {
	for _, x := range items {
		ids = append(ids, x.ID)
	}
	return ids
}

// writeItems writes the items of the ranker's tables, their vectors and their features, and opens
// the tables.
func (b *rankingBuilder) writeItems(ctx context.Context) error {
	own, err := b.describeOwnItems()
	if err != nil {
		return err
	}
	dir, t := filepath.Join(b.dir, tablesDir), b.meta.Ranking.Tables
	vectors := b.data.Vectors()
	vectors.Rows = t.Items
	vectors.Replaced = map[int32][]float32{}
	for item, x := range own {
		vectors.Replaced[item] = x.Vector
	}
	b.chooseLengths(vectors)
	if err := errors.Join(b.writeTexts(dir, own), writeReplacedVectors(filepath.Join(dir, VectorsName), vectors)); err != nil {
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
	if b.features.hasColumns() {
		features, err := b.features.writeFile(dir, t.Items)
		if err != nil {
			return err
		}
		t.Files = append(t.Files, features)
	}
	whole := &Dataset{meta: b.meta, src: b.data.src, cacheDir: b.data.cacheDir}
	b.rankers = whole.openRankerTables()
	if err := b.rankers.LoadAll(ctx); err != nil {
		return err
	}
	_, interests, err := b.rankers.Interests(ctx)
	b.meta.Ranking.Interests = len(interests)
	return err
}

// describeOwnItems returns the items for which a ranker must not read the data set's row, by their
// numbers. An item keeps the first vector that it gets, and has zeros until then.
func (b *rankingBuilder) describeOwnItems() (map[int32]*Item, error) {
	fitted := cmp.Or(b.meta.Fitted, b.meta.Items)
	hasOldRows := b.old != nil && b.old.data.meta.isRankers
	hasUnchosen := b.meta.Ranking.Tables.HasUnchosenItems
	earlier := map[int32]int{} // the items that the old data set has described itself
	before, now := make([]float32, b.meta.VectorDim), make([]float32, b.meta.VectorDim)
	isDifferent := func(item int) bool {
		_, _, oldInterest := b.old.data.Item(item)
		_, _, interest := b.data.Item(item)
		return oldInterest != interest || !slices.Equal(b.old.data.Vectors().ReadRow(item, before), b.data.Vectors().ReadRow(item, now))
	}
	for i := 0; hasOldRows && i < len(b.old.items); i++ {
		if i >= fitted || hasUnchosen && isDifferent(i) {
			earlier[b.old.items[i]] = i
		}
	}
	var numbers []int32
	var items []Item
	for item := range int32(b.meta.Ranking.Tables.Items) {
		old, isOld := earlier[item]
		isUnchosen := hasUnchosen && !hasOldRows && !b.items.chosen.Has(item)
		if int(item) < fitted && !isOld && !isUnchosen {
			continue
		}
		var x Item
		if int(item) < b.meta.Items {
			x.ID, _, _ = b.data.Item(int(item))
		} else {
			x.ID = b.items.others[int(item)-b.meta.Items].ID
		}
		if isOld {
			_, x.Text, x.Interest = b.old.data.Item(old)
			x.Vector = slices.Clone(b.old.data.Vectors().ReadRow(old, make([]float32, b.meta.VectorDim)))
			if !slices.ContainsFunc(x.Vector, func(v float32) bool { return v != 0 }) {
				x.Vector = nil
			}
		}
		numbers = append(numbers, item)
		items = append(items, x)
	}
	if err := b.DescribeItems(items); err != nil {
		return nil, err
	}
	own := make(map[int32]*Item, len(items))
	for k := range items {
		if items[k].Vector == nil {
			items[k].Vector = make([]float32, b.meta.VectorDim)
		}
		own[numbers[k]] = &items[k]
	}
	return own, nil
}

// chooseLengths makes sure that the ranker reads no vector that is far longer or shorter than 1.
// The first impressions decide whether it scales all vectors. Later days must keep that choice for
// the rankers that exist, so they scale an unusual new vector itself.
func (b *rankingBuilder) chooseLengths(v Vectors) {
	t := b.meta.Ranking.Tables
	if b.old == nil {
		scratch := make([]float32, v.Cols)
		for i := 0; i < v.Rows && b.HasOwnVectors && !t.UnitVectors; i++ {
			t.UnitVectors = !hasUsualLength(v.ReadRow(i, scratch))
		}
		return
	}
	if t.UnitVectors || !b.HasOwnVectors || !hasUsualLength(v.ReadRow(0, make([]float32, v.Cols))) {
		return
	}
	for item, row := range v.Replaced {
		if !hasUsualLength(row) {
			copy(row, unitVector(v, int(item)))
		}
	}
}

func (b *rankingBuilder) writeTexts(dir string, own map[int32]*Item) error {
	w, err := NewWriter(dir, b.meta)
	if err != nil {
		return err
	}
	for item := 0; item < b.meta.Ranking.Tables.Items && err == nil; item++ {
		if x := own[int32(item)]; x != nil {
			err = w.Item(x.ID, x.Text, x.Interest)
		} else {
			err = w.Item(b.data.Item(item))
		}
	}
	return errors.Join(err, w.Abort())
}

// writeReplacedVectors is writeVectorsFile for a matrix with Replaced rows. It copies one row at a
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

// collectItemFeatures reads the features that the catalogue supplies. An item that the table of
// items does not list keeps its features from the old data set.
func (b *rankingBuilder) collectItemFeatures(ctx context.Context) error {
	r := b.meta.Ranking
	features := newItemFeatures(r.Features, r.Tables.Items)
	if b.features = features; !features.hasColumns() {
		return nil
	}
	if b.old != nil {
		earlier, err := b.old.data.ReadItemFeatures(ctx)
		if err != nil {
			return err
		}
		for old, item := range b.old.items {
			numbers, categories := features.rowOf(item)
			oldNumbers, oldCategories := earlier.rowOf(int32(old))
			copy(numbers, oldNumbers)
			copy(categories, oldCategories)
		}
	}
	if b.EachItemFeatures == nil {
		return nil
	}
	return b.EachItemFeatures(func(id string, numbers []float32, categories []int32) error {
		if item, found := b.items.lookUp(id); found {
			features.setItem(item, numbers, categories)
		}
		return nil
	})
}
