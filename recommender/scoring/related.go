package scoring

import (
	"fmt"
	"iter"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/mat"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/rowsum"
	"github.com/ringleader-dev/ringleader/recommender/scoring/internal/cholesky"
)

const (
	// MostRelated is the largest number of items in Related. The inverse needs memory for the
	// square of this number, and time for the cube: 2,000 items need 100 MB and one second. With up
	// to 8,000, the recall on three data sets changed by at most .004.
	MostRelated = 2000
	// relatedPenalty (lambda) was chosen among 100, 400 and 1600, on windows before the cuts of
	// three data sets.
	relatedPenalty = 400
)

// Related is EASE (Steck, "Embarrassingly Shallow Autoencoders for Sparse Data", WWW 2019): a
// linear model that predicts each item of a user from the user's other items. X is the matrix of
// the training users' positive items and P = inverse(X'X + lambda I). The weight from item h to
// item j is -P[h,j] / P[j,j], and 0 from an item to itself.
//
// An item of the history counts half after each HalfLifeDays. The paper has no decay.
type Related struct {
	Items   []int32   // the items that most users have, ascending
	Weights []float64 // Items x Items: row h has the weights from item h
	row     []int32   // by item of the catalogue: its row, or -1
}

// FitRelated fits the model to the actions up to a time. All training users must be loaded.
func FitRelated(d *dataset.Dataset, atMS int64) (*Related, error) {
	return FitRelatedFrom(d, d.Meta().HeldoutUsers, atMS)
}

// FitRelatedFrom is FitRelated for the users from a number on. 0 includes the held-out users.
func FitRelatedFrom(d *dataset.Dataset, firstUser int, atMS int64) (*Related, error) {
	r := &Related{}
	if r.Items, r.row = selectItems(d, firstUser, atMS, MostRelated); len(r.Items) == 0 {
		return r, nil
	}
	return r, r.solve(r.countPairs(sampleUsers(d, firstUser), d.Meta().Positive, atMS))
}

// countPairs returns X'X + lambda I for some users.
func (r *Related) countPairs(users iter.Seq[dataset.Sequence], positive []bool, atMS int64) *mat.SymDense {
	size := len(r.Items)
	gram := mat.NewSymDense(size, nil)
	for i := range size {
		gram.SetSym(i, i, relatedPenalty)
	}
	var rows []int32
	var sorter itemSorter
	for q := range users {
		rows = rows[:0]
		for _, item := range positivesOf(&q, positive, 0, atMS) {
			if row := r.row[item]; row >= 0 {
				rows = append(rows, row)
			}
		}
		addPairs(gram, sorter.sortUnique(rows))
	}
	return gram
}

// solve sets the weights from X'X + lambda I, and overwrites it.
func (r *Related) solve(gram *mat.SymDense) error {
	size := len(r.Items)
	factor, err := cholesky.Factorize(gram.RawSymmetric().Data, size)
	if err != nil {
		return fmt.Errorf("related items: %w", err)
	}
	r.Weights = factor.Invert()
	divisors := make([]float64, size)
	for j := range size {
		divisors[j] = -r.Weights[j*size+j]
	}
	for h := range size {
		floats.Div(r.Weights[h*size:][:size], divisors)
		r.Weights[h*size+h] = 0
	}
	return nil
}

// addPairs adds 1 to the upper triangle for each pair of the ascending rows.
func addPairs(gram *mat.SymDense, rows []int32) {
	raw := gram.RawSymmetric()
	for i, a := range rows {
		line := raw.Data[int(a)*raw.Stride:]
		for _, b := range rows[i:] {
			line[b]++
		}
	}
}

// Predict returns r of each item of the catalogue. The history has the user's actions up to atMS.
// The last positive on an item determines its age.
func (r *Related) Predict(history *dataset.Sequence, positive []bool, atMS int64) []float64 {
	return r.predict(selection{all: len(r.row)}, history, positive, atMS)
}

// PredictItems is Predict for each of Items. All other items have 0.
func (r *Related) PredictItems(history *dataset.Sequence, positive []bool, atMS int64) []float64 {
	return r.predict(selection{some: r.Items}, history, positive, atMS)
}

func (r *Related) predict(items selection, history *dataset.Sequence, positive []bool, atMS int64) []float64 {
	size := len(r.Items)
	sum := rowsum.Adder[float64]{Sum: make([]float64, size)}
	seen := make([]bool, size)
	for i, item := range slices.Backward(history.Item) {
		if row := r.row[item]; row >= 0 && !seen[row] && positive[history.Action[i]] {
			seen[row] = true
			sum.Add(Decay(atMS-history.TimeMS[i], HalfLifeDays), r.Weights[int(row)*size:][:size])
		}
	}
	sum.Flush()
	return items.spread(sum.Sum, r.Items, r.row)
}
