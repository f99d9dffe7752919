package scoring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// Apart from the trend, the terms concern only a user's history and a few thousand items, the head.
// These are scored directly. All others are multiplied in the order of their trends, the highest
// first. An item cannot reach or tie the first k places if k earlier ones have a higher product,
// whatever the weights are. So one pass leaves about k ln(items / k) contenders for all weights.
//
// The learned score has its trends inside the product, so the order of the items does not matter.

// productError, times the lengths of two vectors, bounds by how much a device's product, which adds
// in an order of its own, differs from DotProduct.
const productError = 1e-4

// Items in one matrix product. A CPU keeps the products in its cache, and a GPU needs few launches.
const (
	hostBlock   = 2048 + 16 // rows a power of two apart would share the sets of the cache
	deviceBlock = 64 << 10
)

// SearchOptions describe the items of a search.
type SearchOptions struct {
	Device     device.Device
	Embeddings []float32 // items x Dim; the search keeps them
	Dim        int
	Catalogue  *Catalogue            // nil: the towers score alone
	Only       func(item int32) bool // nil: all items
	// Index sorts the items into inverted lists, for Query.Lists. They fit this weight of the trend
	// best.
	Index      bool
	IndexTrend float64
	// Learned takes the place of Catalogue. Each query then needs a Profile.
	Learned *Learned
}

// Search has the items on a device. Each goroutine searches them with a Searcher of its own.
type Search struct {
	o       SearchOptions
	longest float64 // length of an embedding; not finite if an element is not
	head    []int32 // ascending
	columns *Columns
	tail    []int32 // all other items, by descending trend and then ascending

	memory device.F32
	first  []block // searched for each query; no item of a list has a higher trend
	lists  []list
}

// block has the embeddings of some items, in the order of tail: dim x items.
type block struct {
	items   []int32
	columns device.Mat
}

// NewSearch copies the items to the device. Close the search before the device.
func NewSearch(ctx context.Context, o SearchOptions) (*Search, error) {
	if o.Learned != nil {
		if err := o.Learned.Mix.checkDim(o.Dim); err != nil {
			return nil, err
		}
		o.Embeddings, o.Dim = o.Learned.widenItems(o.Embeddings, o.Dim), o.Dim+trendColumns
	}
	s := &Search{o: o}
	s.sortItems()
	if s.longest == 0 || !isFinite(s.longest) || len(s.tail) == 0 {
		return s, nil // no query needs a product
	}
	first := s.tail
	if o.Index && len(s.tail) > 2*hotItems {
		first = s.tail[:hotItems]
		if err := s.buildLists(ctx, s.tail[hotItems:]); err != nil {
			return nil, fmt.Errorf("build index: %w", err)
		}
	}
	if err := s.upload(first); err != nil {
		s.Close()
		return nil, fmt.Errorf("open search of %d items: %w", len(s.tail), err)
	}
	return s, nil
}

func (s *Search) sortItems() {
	c, l := s.o.Catalogue, s.o.Learned
	for item := range int32(len(s.o.Embeddings) / s.o.Dim) {
		s.longest = max(s.longest, measureLength(s.embeddingOf(item)))
		switch {
		case !s.has(item):
		case c != nil && (c.Next.row[item] >= 0 || c.Related.row[item] >= 0), l != nil && l.relations.row[item] >= 0:
			s.head = append(s.head, item)
		default:
			s.tail = append(s.tail, item)
		}
	}
	if c != nil || l != nil {
		slices.SortFunc(s.tail, func(a, b int32) int { return cmp.Or(cmp.Compare(s.trendOf(b), s.trendOf(a)), cmp.Compare(a, b)) })
	}
	s.columns = s.transpose(s.head)
}

func (s *Search) has(item int32) bool { return s.o.Only == nil || s.o.Only(item) }

func (s *Search) embeddingOf(item int32) []float32 {
	return s.o.Embeddings[int(item)*s.o.Dim:][:s.o.Dim]
}

func (s *Search) trendOf(item int32) float64 {
	if l := s.o.Learned; l != nil {
		if l.isUntouched(int(item)) && l.chances[item] >= hotChance {
			return unlimited
		}
		return float64(l.popular[item])
	}
	if s.o.Catalogue == nil {
		return 0
	}
	return s.o.Catalogue.Trends[item]
}

func measureLength(v []float32) float64 { return math.Sqrt(float64(DotProduct(v, v))) }

func isFinite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

func (s *Search) transpose(items []int32) *Columns {
	rows := make([]float32, 0, len(items)*s.o.Dim)
	for _, item := range items {
		rows = append(rows, s.embeddingOf(item)...)
	}
	return NewColumns(rows, s.o.Dim)
}

func blockItems(dev device.Device) int {
	if _, isHosted := device.As[device.Hosted](dev); isHosted {
		return hostBlock
	}
	return deviceBlock
}

// upload makes the blocks of the first items and of all lists.
func (s *Search) upload(first []int32) (err error) {
	dev, dim := s.o.Device, s.o.Dim
	if s.memory, err = device.Alloc[float32](dev, len(s.tail)*dim); err != nil {
		return err
	}
	lane, err := dev.NewLane(nil)
	if err != nil {
		return err
	}
	used := 0
	cut := func(all []int32) (blocks []block) {
		for items := range slices.Chunk(all, blockItems(dev)) {
			b := block{items, device.Matrix(s.memory.Slice(used, used+len(items)*dim), dim, len(items))}
			device.Upload(lane, b.columns.Data, s.transpose(items).Elements())
			blocks, used, err = append(blocks, b), used+len(items)*dim, cmp.Or(err, lane.Sync())
		}
		return blocks
	}
	s.first = cut(first)
	for i := range s.lists {
		s.lists[i].blocks = cut(s.lists[i].items)
	}
	return errors.Join(err, lane.Close())
}

// Lists returns the number of inverted lists. It is 0 without an index, and for few items.
func (s *Search) Lists() int { return len(s.lists) }

// Close releases the device's memory.
func (s *Search) Close() {
	if s.memory.Addr != 0 {
		s.o.Device.Free(s.memory.Addr)
	}
}
