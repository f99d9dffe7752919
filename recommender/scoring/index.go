package scoring

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// The index is an inverted file (Jégou et al., "Product Quantization for Nearest Neighbor Search",
// 2011) without quantization: k-means sorts the items into lists, by their embeddings with the
// weighted trend as one more column. A query searches the lists whose means score highest.
const (
	// hotItems have the highest trends. They lie far from all means, so each query searches them.
	hotItems = 2048
	// hotChance makes an untouched item one of the hotItems.
	hotChance    = 1.0 / (4 * hotItems)
	samplesAList = 40
	meansRounds  = 10
	// itemsAPlace are searched at least for each item that a query wants or may remove.
	itemsAPlace = 32
)

type list struct {
	items  []int32 // in the order of Search.tail
	blocks []block
	mean   []float32 // of the embeddings
	trend  float64   // mean
}

// buildLists sorts items into as many lists as a list has items.
func (s *Search) buildLists(ctx context.Context, items []int32) (err error) {
	count := int(math.Sqrt(float64(len(items))))
	m, err := newMultiplier(s.o.Device, 4*MaxQueries, s.o.Dim+2, count)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.close()) }()
	means, err := device.Alloc[float32](s.o.Device, (s.o.Dim+2)*count)
	if err != nil {
		return err
	}
	defer s.o.Device.Free(means.Addr)
	for _, item := range takeEvenly(items, count) {
		s.lists = append(s.lists, list{items: []int32{item}})
	}
	sample := takeEvenly(items, min(len(items), samplesAList*count))
	for round := range meansRounds + 1 {
		if s.averageLists(); round == meansRounds {
			sample = items
		}
		if err := s.fillLists(ctx, m, means, sample); err != nil {
			return err
		}
	}
	s.averageLists()
	return nil
}

func takeEvenly(items []int32, n int) (some []int32) {
	for i := range n {
		some = append(some, items[i*len(items)/n])
	}
	return some
}

// averageLists sets the means, and drops empty lists.
func (s *Search) averageLists() {
	s.lists = slices.DeleteFunc(s.lists, func(l list) bool { return len(l.items) == 0 })
	for i := range s.lists {
		l := &s.lists[i]
		l.mean, l.trend = make([]float32, s.o.Dim), 0
		share := 1 / float32(len(l.items))
		for _, item := range l.items {
			l.trend += float64(share) * s.trendOf(item)
			for k, x := range s.embeddingOf(item) {
				l.mean[k] += share * x
			}
		}
	}
}

// fillLists gives each item to the list with the nearest mean m, which has the highest
// <item, m> - <m, m> / 2.
func (s *Search) fillLists(ctx context.Context, m *multiplier, memory device.F32, items []int32) error {
	var rows []float32
	for i := range s.lists {
		l := &s.lists[i]
		trend := float32(s.o.IndexTrend * l.trend)
		l.items, rows = nil, append(append(rows, l.mean...), trend, -(DotProduct(l.mean, l.mean)+trend*trend)/2)
	}
	count := len(s.lists)
	means := device.Matrix(memory.Slice(0, len(rows)), s.o.Dim+2, count)
	device.Upload(m.lane, means.Data, NewColumns(rows, means.Rows).Elements())
	for some := range slices.Chunk(items, 4*MaxQueries) {
		rows = rows[:0]
		for _, item := range some {
			rows = append(append(rows, s.embeddingOf(item)...), float32(s.o.IndexTrend*s.trendOf(item)), 1)
		}
		m.setRows(rows)
		products, err := m.multiply(0, len(some), means)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		for j, item := range some {
			row, nearest := products[j*count:][:count], 0
			for i := 0; i < count; i += 1 + countBelow(row[i+1:], row[i]) {
				nearest = i
			}
			s.lists[nearest].items = append(s.lists[nearest].items, item)
		}
	}
	return nil
}

// scanLists continues the race of query j in the lists. Each begins where the first blocks have
// ended, since the lists are in no order of trends among themselves.
func (x *Searcher) scanLists(j int, q Query) error {
	r := &x.races[j]
	if !r.isOpen || len(x.lists) == 0 {
		return nil
	}
	order, scores := make([]int, len(x.lists)), make([]float64, len(x.lists))
	for i := range x.lists {
		order[i], scores[i] = i, float64(DotProduct(q.User, x.lists[i].mean))+q.Trend*x.lists[i].trend
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(scores[b], scores[a]) })
	start, items := slices.Clone(r.best), 0
	for n, i := range order {
		if q.Lists > 0 && n >= q.Lists && items >= itemsAPlace*(q.Count+len(r.own)) {
			break
		}
		if q.Profile == nil { // otherwise a product is the whole score
			copy(r.best, start)
		}
		if err := x.scan(j, j+1, x.lists[i].blocks); err != nil {
			return err
		}
		items += countUnblocked(x.lists[i].items, q.Blocked)
	}
	return nil
}

func countUnblocked(items []int32, blocked bitset.Set) int {
	count := len(items)
	if blocked == nil {
		return count
	}
	for _, item := range items {
		if blocked.Has(item) {
			count--
		}
	}
	return count
}
