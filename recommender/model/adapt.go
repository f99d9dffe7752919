package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// Rows says how the reader of a checkpoint finds the row of an action type, a surface or an
// interest in the model's tables.
type Rows int

const (
	RowsByName Rows = iota // see Adapt
	MoreRows               // by its number; new names may follow the old ones
	SameRows               // by its number, like a fork, which also takes the optimizer's rows
)

// ErrRows is the cause if a reader would take the row of another name, or find none.
var ErrRows = errors.New("the model's tables have other rows")

// FitInputs is Adapt for any way to find rows. Only RowsByName changes the parameters.
func FitInputs(
	w job.What, params []checkpoints.Tensor, was, now *dataset.Inputs, rows Rows,
) (fitted []checkpoints.Tensor, notes []string, err error) {
	if rows == RowsByName || w.HasProgram() {
		return Adapt(w, params, was, now)
	}
	if notes, err = compareInputs(w, was, now); err != nil {
		return nil, nil, err
	}
	if n := countNewItems(was, now); n > 0 && rows == SameRows {
		return nil, nil, fmt.Errorf("%w: it has learned the vectors of %d items (what.model.item_ids), and the data set has %d more",
			ErrRows, was.Catalogue.Items, n)
	}
	for _, v := range listVocabularies(w, was, now) {
		if slices.Equal(v.was, v.now) || rows == MoreRows && v.unnamed == 0 && beginsWith(v.now, v.was) {
			continue
		}
		var added string
		if _, unknown := v.findRows(); len(unknown) > 0 {
			added = " (new: " + listNames(unknown) + ")"
		}
		return nil, nil, fmt.Errorf("%w: it was trained on the %s %s, and the data set has %s%s",
			ErrRows, v.noun, listNames(v.was), listNames(v.now), added)
	}
	return params, notes, nil
}

func beginsWith(names, first []string) bool {
	return len(first) <= len(names) && slices.Equal(first, names[:len(first)])
}

// Adapt returns the parameters of a model that was trained on one data set, for reading another.
// Tables get the rows of the new vocabularies by name, and a new name gets the mean of the old
// rows. A new item gets a learned vector of zeros. The other tensors share the memory of params.
// notes name the differences. If the model would misread the data set, the error names the cause.
//
// A program gets its parameters as they are, because only it knows what their rows mean.
func Adapt(
	w job.What, params []checkpoints.Tensor, was, now *dataset.Inputs,
) (adapted []checkpoints.Tensor, notes []string, err error) {
	if w.HasProgram() {
		return params, compareNumbers(was, now), nil
	}
	if notes, err = compareInputs(w, was, now); err != nil {
		return nil, nil, err
	}
	adapted = slices.Clone(params)
	if n := countNewItems(was, now); n > 0 {
		appendItemRows(adapted, n)
		notes = append(notes, fmt.Sprintf("%d items are new to the model: they have no learned vector yet, only their frozen one", n))
	}
	for _, v := range listVocabularies(w, was, now) {
		i := slices.IndexFunc(adapted, func(t checkpoints.Tensor) bool { return t.Name == v.tensor })
		if i < 0 || slices.Equal(v.was, v.now) {
			continue
		}
		if shape := adapted[i].Shape; len(shape) != 2 || shape[0] != len(v.was)+v.unnamed {
			return nil, nil, fmt.Errorf("tensor %s has the shape %v: want a row for each of %d %s",
				v.tensor, shape, len(v.was), v.noun)
		}
		var unknown []string
		if adapted[i], unknown = v.mapRows(adapted[i]); len(unknown) > 0 {
			notes = append(notes, fmt.Sprintf("the model was not trained on the %s %s: they get the mean embedding of %s",
				v.noun, listNames(unknown), listNames(v.was)))
		}
	}
	return adapted, notes, nil
}

// compareNumbers notes that the numbers which a program reads may have another meaning now.
func compareNumbers(was, now *dataset.Inputs) (notes []string) {
	if was.Origin != now.Origin {
		notes = append(notes, "the program was trained on another import, which may have other item vectors "+
			"and number the items in another way; `ringleader data add` keeps both")
	}
	for _, v := range []vocabulary{
		{noun: "action types", was: was.Types, now: now.Types}, {noun: "surfaces", was: was.Surfaces, now: now.Surfaces},
	} {
		if !beginsWith(v.now, v.was) {
			notes = append(notes, fmt.Sprintf("the program was trained with the %s %s, and reads %s by their numbers",
				v.noun, listNames(v.was), listNames(v.now)))
		}
	}
	return notes
}

// compareInputs refuses the differences that no mapping of names can mend.
func compareInputs(w job.What, was, now *dataset.Inputs) (notes []string, err error) {
	const advice = "`ringleader data add` keeps the vectors of a data set, while each import fits new ones"
	if err := compareCatalogues(was.Catalogue, now.Catalogue); err != nil {
		return nil, err
	}
	same, known := was.Space.Compare(now.Space)
	drop := w.Model.Drop
	switch {
	case was.VectorDim != now.VectorDim:
		return nil, fmt.Errorf("it has other item vectors, of %d numbers; the model was trained on %d; %s",
			now.VectorDim, was.VectorDim, advice)
	case known && !same:
		return nil, errors.New("it has other item vectors than those on which the model was trained; " + advice)
	case was.Durations != now.Durations && !drop.Duration:
		return nil, errors.New("only one of it and the model's training data has durations; want the same option --duration")
	case (len(was.Surfaces) == 0) != (len(now.Surfaces) == 0) && !drop.Surface && w.Task != recspec.TaskRank:
		return nil, errors.New("only one of it and the model's training data has surfaces; want the same option --surface")
	case !known:
		notes = append(notes, "the item vectors cannot be compared with those on which the model was trained, "+
			"because the catalogues have few items in common")
	}
	if was.Ranker != nil && now.Ranker != nil {
		err = compareRankerInputs(w.Ranker.User, was.Ranker, now.Ranker)
	}
	return notes, err
}

func compareRankerInputs(user string, was, now *dataset.RankerInputs) error {
	switch same, _ := was.UserSpace.Compare(now.UserSpace); {
	case !slices.Equal(was.Labels, now.Labels):
		return fmt.Errorf("it has the labels %s, the ranker was trained on %s", listNames(now.Labels), listNames(was.Labels))
	case was.UnitVectors != now.UnitVectors:
		return errors.New("only one of it and the ranker's training data scales the item vectors to length 1; " +
			"want a ranker that was trained on this import")
	case !same && was.UserSpace != now.UserSpace:
		return fmt.Errorf("its user vectors %q are embeddings by another model than those on which the ranker was trained; "+
			"want `ringleader data add-vectors` with that model, or a ranker that was trained on these", user)
	}
	_, err := now.FindEncoding(was)
	return err
}

// vocabulary has the names of a table's rows in two data sets.
type vocabulary struct {
	tensor, noun string
	was, now     []string
	unnamed      int // rows behind those with a name
}

// listVocabularies returns the vocabularies that have a table in the model of a job.
func listVocabularies(w job.What, was, now *dataset.Inputs) (list []vocabulary) {
	if was.Ranker != nil && now.Ranker != nil {
		return []vocabulary{
			{"tower.action.weight", "action types", was.Types, now.Types, 0},
			{"surface.weight", "surfaces", was.Ranker.Surfaces, now.Ranker.Surfaces, 0},
			{"interest.weight", "interests", was.Ranker.Interests, now.Ranker.Interests, countNewItemRows(was.Ranker.Encoding)},
		}
	}
	if !w.Model.Drop.Action {
		list = append(list, vocabulary{"embeddings.action.weight", "action types", was.Types, now.Types, 0})
	}
	if !w.Model.Drop.Surface {
		list = append(list, vocabulary{"embeddings.surface.weight", "surfaces", was.Surfaces, now.Surfaces, 0})
	}
	return list
}

// findRows returns the old row of each present name, or -1, and the names that had none.
func (v *vocabulary) findRows() (rows []int, unknown []string) {
	old := make(map[string]int, len(v.was))
	for r, name := range v.was {
		old[name] = r
	}
	for _, name := range v.now {
		r, ok := old[name]
		if !ok {
			r, unknown = -1, append(unknown, name)
		}
		rows = append(rows, r)
	}
	return rows, unknown
}

// mapRows returns the table with a row for each present name, and the names that had none.
func (v *vocabulary) mapRows(table checkpoints.Tensor) (_ checkpoints.Tensor, unknown []string) {
	cols := table.Shape[1]
	mean := make([]float32, cols)
	for i, x := range table.Data[:len(v.was)*cols] {
		mean[i%cols] += x / float32(len(v.was))
	}
	mapped := checkpoints.Tensor{Name: table.Name, Shape: []int{len(v.now) + v.unnamed, cols}}
	rows, unknown := v.findRows()
	for _, r := range rows {
		row := mean
		if r >= 0 {
			row = table.Data[r*cols:][:cols]
		}
		mapped.Data = append(mapped.Data, row...)
	}
	mapped.Data = append(mapped.Data, table.Data[len(v.was)*cols:]...)
	return mapped, unknown
}

// listNames quotes the first names of a list, for people.
func listNames(names []string) string {
	const most = 10
	var quoted []string
	for _, name := range names[:min(len(names), most)] {
		quoted = append(quoted, fmt.Sprintf("%.60q", name))
	}
	if more := len(names) - most; more > 0 {
		quoted = append(quoted, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(quoted, ", ")
}
