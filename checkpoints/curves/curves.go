// Package curves keeps the curves of a run: its loss, its learning rate, the score of its
// evaluations and others, by step. They lie beside the run's checkpoints, in files that TensorBoard
// reads. Every member of a gang remembers the newest steps, and rank 0 stores them. So a member
// that is killed takes no part of a curve with it. If the whole gang is lost, the curves still
// reach its newest checkpoint: see Recorder.StoreUpTo.
//
// Curves have times, and so they are never part of a digest. A store that fails costs at most a
// part of the curves, never a step.
package curves

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
)

// Names of the curves that each run has.
const (
	Loss           = "loss"           // mean over the users of a step
	LearningRate   = "learning_rate"  // of the update that led to the step
	GradientNorm   = "gradient_norm"  // before clipping
	UsersPerSecond = "users_per_s"    // of the whole gang
	WorkerSeconds  = "worker_seconds" // cost of the step: its time, times its workers
)

// Names of the curves of evaluations. They have points only at the steps of how.evaluate.
const (
	Recall        = "recall@10"
	RecallNewOnly = "recall@10_new_only"
	// Low and High follow the name of a curve whose points have 95 % intervals.
	Low  = "_low"
	High = "_high"
	// AUC comes before the name of a label, in jobs with what.task rank.
	AUC = "auc_"
)

// IsScore reports whether a curve has the results of evaluations. Ends of intervals are no results.
func IsScore(name string) bool {
	ofSteps := []string{Loss, LearningRate, GradientNorm, UsersPerSecond, WorkerSeconds}
	return !slices.Contains(ofSteps, name) && !strings.HasSuffix(name, Low) && !strings.HasSuffix(name, High)
}

// SumPrefix begins the names of the curves of a loss's named sums.
const SumPrefix = "train/"

// isEvaluated reports whether only evaluations add points to a curve.
func isEvaluated(name string) bool { return IsScore(name) && !strings.HasPrefix(name, SumPrefix) }

// FindUnevaluated returns the last step of a run and that of its last evaluation. found is false if
// they are equal, or if the run has no evaluation.
func FindUnevaluated(all []Series) (last, evaluated ringleader.Step, found bool) {
	for _, s := range all {
		if len(s.Steps) == 0 {
			continue
		}
		if end := slices.Max(s.Steps); s.Name == Loss {
			last = end
		} else if isEvaluated(s.Name) {
			evaluated = max(evaluated, end)
		}
	}
	return last, evaluated, 0 < evaluated && evaluated < last
}

// NameEvaluated returns the name of the curve of a number that an evaluation returns. It differs
// from the number's name if each run has another curve of that name.
func NameEvaluated(number string) string {
	if IsScore(number) {
		return number
	}
	return evaluatedPrefix + number
}

const evaluatedPrefix = "evaluated "

// FindEvaluated returns the finite numbers that the evaluation of a step has returned, by name.
func FindEvaluated(all []Series, step ringleader.Step) map[string]float64 {
	numbers := map[string]float64{}
	for _, s := range all {
		number, isRenamed := strings.CutPrefix(s.Name, evaluatedPrefix)
		i, found := slices.BinarySearch(s.Steps, step)
		if found && (isRenamed || isEvaluated(s.Name)) && !math.IsNaN(s.Values[i]) && !math.IsInf(s.Values[i], 0) {
			numbers[number] = s.Values[i]
		}
	}
	return numbers
}

// Entry has the values of several curves at one step.
type Entry struct {
	Step   ringleader.Step
	Time   time.Time
	Values []Value
	Score  *Score // of an evaluation; nil for a step
}

// Value is a point of the curve with this name.
type Value struct {
	Name  string
	Value float64
}

// Series is one curve. The three lists have the same length, and steps increase.
type Series struct {
	Name   string            `json:"name"`
	Steps  []ringleader.Step `json:"steps"`
	Times  []float64         `json:"times"` // unix seconds
	Values []float64         `json:"values"`
}

// addPoint adds a point. It replaces a point of the same step: the run has made the step again.
func (s *Series) addPoint(step ringleader.Step, at, value float64) {
	i, found := len(s.Steps), false
	if i > 0 && s.Steps[i-1] >= step {
		i, found = slices.BinarySearch(s.Steps, step)
	}
	if found {
		s.Times[i], s.Values[i] = at, value
		return
	}
	s.Steps, s.Times, s.Values = slices.Insert(s.Steps, i, step), slices.Insert(s.Times, i, at), slices.Insert(s.Values, i, value)
}

// cutFrom removes the points from a step on.
func (s *Series) cutFrom(step ringleader.Step) {
	if n := len(s.Steps); n == 0 || s.Steps[n-1] < step {
		return
	}
	i, _ := slices.BinarySearch(s.Steps, step)
	s.Steps, s.Times, s.Values = s.Steps[:i], s.Times[:i], s.Values[:i]
}

// Reduce returns at most n points of a longer curve, see Outline.
func (s Series) Reduce(n int) Series {
	if len(s.Steps) <= n {
		return s
	}
	small := Series{Name: s.Name}
	for _, i := range Outline(s.Values, n) {
		small.Steps, small.Times, small.Values = append(small.Steps, s.Steps[i]), append(small.Times, s.Times[i]), append(small.Values, s.Values[i])
	}
	return small
}

// Outline returns the places of at most n of more than n values, for a plot: the first, the last,
// and the lowest and the highest of each part between them. So no peak disappears. n is at least 4.
func Outline(values []float64, n int) []int {
	places, last, parts := []int{0}, len(values)-1, (n-2)/2
	for p := range parts {
		from, to := 1+p*(last-1)/parts, 1+(p+1)*(last-1)/parts
		low, high := from, from
		for i := from; i < to; i++ {
			if values[i] < values[low] {
				low = i
			}
			if values[i] > values[high] {
				high = i
			}
		}
		places = append(places, min(low, high))
		if low != high {
			places = append(places, max(low, high))
		}
	}
	return append(places, last)
}
