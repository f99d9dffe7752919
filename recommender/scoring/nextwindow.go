package scoring

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"

	"gonum.org/v1/gonum/mat"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/rowsum"
	"github.com/ringleader-dev/ringleader/recommender/scoring/internal/cholesky"
)

const (
	// mostItems is the largest number of items in NextWindow. The matrix needs memory for the
	// square of this number, and time for the cube.
	mostItems = 1000
	// mostUsers limits the number of training users that are read.
	mostUsers = 100_000
	// fitWindows is the number of windows whose positives are predicted.
	fitWindows = 2
	// shrinkage is the weight of the penalty, in units of the trace of x'x over the whole
	// catalogue, divided by the number of items in the matrix.
	shrinkage = 50
)

// NextWindow is a ridge regression that predicts the positives of a user in the next window from
// the user's past. The length of a window is the data set's EvalDays.
//
// x[h] is log(1 + c) for the count c of item h in the user's history, where a positive counts half
// as much after each half-life. The model predicts x B. B minimizes the squared error on the
// windows before a time, plus a penalty for the distance to Repeat * I. So an item with little data
// gets the prediction "users buy the same items again".
type NextWindow struct {
	Items   []int32   // the most popular items, ascending
	Weights []float64 // B, Items x Items: row h has the weights from item h
	Repeat  float64   // weight from an item outside of Items to itself
	row     []int32   // by item of the catalogue: its row, or -1
}

// fitNextWindow fits the model to the actions up to a time. All training users must be loaded.
func fitNextWindow(d *dataset.Dataset, atMS int64) (*NextWindow, error) {
	n := &NextWindow{}
	n.Items, n.row = selectItems(d, d.Meta().HeldoutUsers, atMS, mostItems)
	size := len(n.Items)
	if size == 0 {
		return n, nil
	}
	f := &windowFit{model: n, targets: make([]float64, len(n.row))}
	f.gram, f.cross = mat.NewSymDense(size, nil), mat.NewDense(size, size, nil)
	m := d.Meta()
	windowMS := m.EvalEndMS() - m.CutMS
	for range fitWindows {
		atMS -= windowMS
		f.addWindow(d, atMS, atMS+windowMS)
	}
	return n, f.solve()
}

// selectItems returns the items that most users have up to a time, at most most of them, ascending,
// and for each item of the catalogue its place among them, or -1.
func selectItems(d *dataset.Dataset, firstUser int, atMS int64, most int) (items, row []int32) {
	positive, count := d.Meta().Positive, make([]int, d.Meta().Items)
	user, lastUser := 0, make([]int, len(count)) // by item: the last user who has the item
	for q := range sampleUsers(d, firstUser) {
		user++
		for _, item := range positivesOf(&q, positive, 0, atMS) {
			if lastUser[item] != user {
				lastUser[item] = user
				count[item]++
			}
		}
	}
	row = make([]int32, len(count))
	for i, c := range count {
		if row[i] = -1; c > 0 {
			items = append(items, int32(i))
		}
	}
	slices.SortStableFunc(items, func(a, b int32) int { return cmp.Compare(count[b], count[a]) })
	items = slices.Clip(items[:min(most, len(items))])
	slices.Sort(items)
	for r, item := range items {
		row[item] = int32(r)
	}
	return items, row
}

// positivesOf yields the index and the item of a user's positives from an index on, up to a time.
func positivesOf(q *dataset.Sequence, positive []bool, from int, untilMS int64) iter.Seq2[int, int32] {
	return func(yield func(int, int32) bool) {
		for i := from; i < len(q.Item) && q.TimeMS[i] <= untilMS; i++ {
			if positive[q.Action[i]] && !yield(i, q.Item[i]) {
				return
			}
		}
	}
}

// trainingUsers yields the actions of the training users, or of a regular sample of them.
func trainingUsers(d *dataset.Dataset) iter.Seq[dataset.Sequence] {
	return sampleUsers(d, d.Meta().HeldoutUsers)
}

func sampleUsers(d *dataset.Dataset, first int) iter.Seq[dataset.Sequence] {
	return usersFrom(d, first, 1+d.Users()/mostUsers)
}

// usersFrom yields the users from a number on whose numbers are multiples of step.
func usersFrom(d *dataset.Dataset, first, step int) iter.Seq[dataset.Sequence] {
	return func(yield func(dataset.Sequence) bool) {
		for u := 0; u < d.Users(); u += step {
			if u >= first && !yield(d.User(u)) {
				return
			}
		}
	}
}

// windowFit collects the sums of the regression. The weight of a user is 1 / (number of positives
// in the window), as in Recall@10.
type windowFit struct {
	model   *NextWindow
	gram    *mat.SymDense // x'x
	cross   *mat.Dense    // x'y
	targets []float64     // y of one user, by item of the catalogue
	again   float64       // trace of x'y over the whole catalogue
	past    float64       // trace of x'x over the whole catalogue
}

// addWindow adds all users with positives after fromMS and up to untilMS.
func (f *windowFit) addWindow(d *dataset.Dataset, fromMS, untilMS int64) {
	positive := d.Meta().Positive
	var later []int32
	for q := range trainingUsers(d) {
		later = later[:0]
		for _, item := range positivesOf(&q, positive, q.Past(fromMS+1), untilMS) {
			later = append(later, item)
		}
		if len(later) > 0 {
			f.addUser(summarizeHistory(&q, positive, fromMS), later)
		}
	}
}

// addUser adds a user's past and later positives to the sums.
func (f *windowFit) addUser(past []pastItem, later []int32) {
	weight := 1 / float64(len(later))
	for _, item := range later {
		f.targets[item]++
	}
	slices.Sort(later)
	distinct := slices.Compact(later)
	rowOf := f.model.row
	var known []pastItem // the past items of the matrix, with the row in place of the item
	for _, x := range past {
		f.past += weight * x.value * x.value
		f.again += weight * x.value * f.targets[x.item]
		if row := rowOf[x.item]; row >= 0 {
			known = append(known, pastItem{row, x.value})
		}
	}
	gram := f.gram.RawSymmetric()
	for i, x := range known {
		weighted := weight * x.value
		line := gram.Data[int(x.item)*gram.Stride:]
		for _, y := range known[i:] {
			line[y.item] += weighted * y.value
		}
		line = f.cross.RawRowView(int(x.item))
		for _, item := range distinct {
			if row := rowOf[item]; row >= 0 {
				line[row] += weighted * f.targets[item]
			}
		}
	}
	for _, item := range distinct {
		f.targets[item] = 0
	}
}

// solve sets the weights to inverse(x'x + p I) (x'y + p Repeat I) for the penalty p.
func (f *windowFit) solve() error {
	n, size := f.model, len(f.model.Items)
	n.Weights = make([]float64, size*size)
	if f.past == 0 {
		return nil // no user has a history and later positives
	}
	n.Repeat = f.again / f.past
	penalty := shrinkage * f.past / float64(size)
	for i := range size {
		f.gram.SetSym(i, i, f.gram.At(i, i)+penalty)
		f.cross.Set(i, i, f.cross.At(i, i)+penalty*n.Repeat)
	}
	factor, err := cholesky.Factorize(f.gram.RawSymmetric().Data, size)
	if err != nil {
		return fmt.Errorf("fit next window: %w", err)
	}
	copy(n.Weights, f.cross.RawMatrix().Data)
	factor.Solve(n.Weights)
	return nil
}

// pastItem is an item of a user's history.
type pastItem struct {
	item  int32
	value float64 // log(1 + c)
}

// summarizeHistory returns the distinct items of a user's positives up to a time, ascending.
func summarizeHistory(q *dataset.Sequence, positive []bool, atMS int64) []pastItem {
	var actions []uint64 // pairs of item and index, to sort by item and then by time
	for i, item := range positivesOf(q, positive, 0, atMS) {
		actions = append(actions, uint64(item)<<32|uint64(i))
	}
	slices.Sort(actions)
	var distinct []pastItem
	for _, a := range actions {
		item, weight := int32(a>>32), Decay(atMS-q.TimeMS[uint32(a)], HalfLifeDays)
		if last := len(distinct) - 1; last >= 0 && distinct[last].item == item {
			distinct[last].value += weight
		} else {
			distinct = append(distinct, pastItem{item, weight})
		}
	}
	for i := range distinct {
		distinct[i].value = math.Log1p(distinct[i].value)
	}
	return distinct
}

// predict returns the predicted number of positives of each item.
func (n *NextWindow) predict(items selection, past []pastItem) []float64 {
	sum := rowsum.Adder[float64]{Sum: make([]float64, len(n.Items))}
	for _, x := range past {
		if r := int(n.row[x.item]); r >= 0 {
			sum.Add(x.value, n.Weights[r*len(n.Items):])
		}
	}
	sum.Flush()
	all := items.spread(sum.Sum, n.Items, n.row)
	for _, x := range past {
		if n.row[x.item] >= 0 {
			continue
		}
		if place, found := items.findPlace(x.item); found {
			all[place] = n.Repeat * x.value
		}
	}
	return all
}

// Decay returns the weight of an action of the given age. A half-life of 0 means that all actions
// weigh 1.
func Decay(ageMS int64, halfLifeDays float64) float64 {
	if halfLifeDays == 0 {
		return 1
	}
	return math.Exp2(-float64(ageMS) / (halfLifeDays * dayMS))
}
