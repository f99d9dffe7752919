package model

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// With what.model.item_ids, each item has a learned vector, which is added to its frozen one. The
// input and the item tower both read the sum. Learned vectors begin at 0, so an item that was never
// trained has its frozen vector alone.

// itemTable is the name of the learned vectors: [items, V].
const itemTable = "embeddings.item.weight"

// learnedItems has the indices between a pass's itemList and the learned vectors. Buffers are
// reused.
type learnedItems struct {
	row, item []int32 // the rows of the list that get a gradient, and their items

	dev struct{ list, row, item device.I32 }
}

// SetPopularity gives the runner Dataset.Popularity, which Gradient needs for what.model.item_ids.
// The learned vector of an item without popularity gets no gradient. Such an item is never a
// target, so as a random negative it would only be pushed away from all users.
func (r *Runner) SetPopularity(popularity []float32) { r.popularity = popularity }

// chooseRows finds the rows of the list that get a gradient.
func (l *learnedItems) chooseRows(list *itemList, popularity []float32) {
	l.row, l.item = l.row[:0], l.item[:0]
	for row, item := range list.item {
		if popularity[item] > 0 {
			l.row, l.item = append(l.row, int32(row)), append(l.item, item)
		}
	}
}

// learnedTransfers lists the indices that a pass needs for the learned vectors.
func (r *Runner) learnedTransfers() []transfer {
	if !r.m.what.Model.ItemIDs {
		return nil
	}
	l := &r.learned
	return []transfer{copyTo(&l.dev.list, r.items.item), copyTo(&l.dev.row, l.row), copyTo(&l.dev.item, l.item)}
}

// addLearnedVectors adds the learned vectors of the pass's items to the frozen ones.
func (p *pass) addLearnedVectors() {
	if p.m.what.Model.ItemIDs && len(p.items.item) > 0 {
		p.on.GatherAdd(p.act.vectors, p.m.net.item.mat(p.params), p.learned.dev.list) // [J, V]
	}
}

// clearVectorGradient clears a.dvectors, if vectors are learned.
func (p *pass) clearVectorGradient() {
	if p.m.what.Model.ItemIDs {
		device.Zero(p.on, p.act.dvectors.Data)
	}
}

// addLearnedVectorsBackward adds a.dvectors to the gradient of the learned vectors.
func (p *pass) addLearnedVectorsBackward() {
	if a, l := &p.act, &p.learned; len(l.row) > 0 {
		p.on.Gather(a.dlearned, a.dvectors, l.dev.row)
		p.on.ScatterAdd(p.m.net.item.mat(p.grad), a.dlearned, l.dev.item)
	}
}

// compareCatalogues refuses a data set whose items would get the learned vectors of other items.
func compareCatalogues(was, now *dataset.Catalogue) error {
	if was == nil || now == nil || now.BeginsWith(was) {
		return nil
	}
	return fmt.Errorf("it has other items: the model has learned a vector for each of %d items (what.model.item_ids), "+
		"and the %d items of the data set do not begin with these; want the model's data set, "+
		"or one that `ringleader data add` has made of it", was.Items, now.Items)
}

// countNewItems returns the number of items that have no learned vector yet.
func countNewItems(was, now *dataset.Inputs) int {
	if was.Catalogue == nil || now.Catalogue == nil {
		return 0
	}
	return now.Catalogue.Items - was.Catalogue.Items
}

// appendItemRows gives the learned vectors among params n more rows of zeros.
func appendItemRows(params []checkpoints.Tensor, n int) {
	for i, t := range params {
		if t.Name == itemTable && len(t.Shape) == 2 {
			params[i].Shape = []int{t.Shape[0] + n, t.Shape[1]}
			params[i].Data = slices.Concat(t.Data, make([]float32, n*t.Shape[1]))
		}
	}
}

const (
	// bytesPerParameter is about what a worker holds: values, moments, gradients and their sums.
	bytesPerParameter = 32
	largeTable        = 2e9 // bytes
)

// noteItemTable names the cost of a large table. A job does not know its workers' memory.
func (m *Model) noteItemTable(items, columns int) {
	if size := bytesPerParameter * float64(items) * float64(columns); m.what.Model.ItemIDs && size > largeTable {
		m.notes = append(m.notes, fmt.Sprintf("what.model.item_ids: the table of %d items needs about %.0f GB on each worker, and each step sums all of it; "+
			"if that does not fit, train without it, or write a program with sparse tables", items, size/1e9))
	}
}
