package dataset

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/bitset"
)

// Coverage says which inputs occur in the impressions on which a ranker trains. The ranker has
// learned nothing about other inputs, so its answer to them would be arbitrary. A Packer therefore
// keeps every input within the coverage: it limits counters to their range, and replaces a
// category without training by the commonest one, and a number that was never missing by the
// median.
//
// A data set has the coverage of its own training impressions, and a checkpoint keeps it. An older
// ranker is so protected on later days too, when the data set covers more than the ranker has seen.
type Coverage struct {
	// Counters has the least and the greatest value of each scaled counter, after softenCounter.
	Counters [][2]float32 `json:"counters"`
	// a bit for each number that was missing
	Missing []byte `json:"missing_numbers,omitempty"`
	// a bit for each row of Encoding.RowOffsets
	Rows []byte `json:"category_rows,omitempty"`

	isOfVersion2 bool // the ranker has trained on counters that softenCounter has not changed
}

// counterKnee is the scaled counter, in standard deviations, beyond which softenCounter acts.
const counterKnee = 8

// softenCounter lets a scaled counter grow beyond the knee only as a square root. The first
// impressions fix the scales, so the counts of later weeks can be dozens of deviations away. They
// must not swamp the network, and a ranker that trains on them must still tell them apart.
func softenCounter(x float32) float32 {
	beyond := math.Abs(float64(x)) - counterKnee
	if beyond <= 0 {
		return x
	}
	softened := counterKnee + math.Sqrt(beyond+.25) - .5 // with a slope of 1 at the knee
	return float32(math.Copysign(softened, float64(x)))
}

// coverageTally collects the Coverage of requests.
type coverageTally struct {
	counters      [][2]float32 // nil before the first request
	missing, rows bitset.Set
	offsets       []int32
}

// addRequest takes note of the inputs of a training request.
func (t *coverageTally) addRequest(r *Request) {
	n := len(r.Counters) / len(r.Item)
	if t.counters == nil {
		t.counters = slices.Repeat([][2]float32{{math.MaxFloat32, -math.MaxFloat32}}, n)
	}
	for i, x := range r.Counters {
		x = softenCounter(x)
		span := &t.counters[i%n]
		span[0] = min(span[0], x)
		span[1] = max(span[1], x)
	}
	n = len(r.Numbers) / len(r.Item)
	for i, x := range r.Numbers {
		if isMissingNumber(x) {
			t.missing.Add(int32(i % n))
		}
	}
	n = len(r.Categories) / len(r.Item)
	for i, row := range r.Categories {
		t.rows.Add(t.offsets[i%n] + row)
	}
}

// coverage returns nil if there was no request.
func (t *coverageTally) coverage() *Coverage {
	if t.counters == nil {
		return nil
	}
	return &Coverage{Counters: t.counters, Missing: t.missing, Rows: t.rows}
}

// Packer appends requests to a batch. Training, evaluation and the server all pass through it, so
// they give a ranker the same inputs for the same request.
type Packer struct {
	ranking  *Ranking
	coverage *Coverage
	past     int
	offsets  []int32
}

// NewPacker returns a packer for a ranker that reads a number of past actions. coverage may be nil.
func NewPacker(r *Ranking, coverage *Coverage, past int) *Packer {
	return &Packer{ranking: r, coverage: coverage, past: past, offsets: r.Features.RowOffsets()}
}

// Add is RequestBatch.Add, but hides the actions that the request cannot know yet, and keeps the
// inputs within the coverage. It returns the features in which it has replaced a value, as indices
// of Encoding.ListFeatures.
func (p *Packer) Add(b *RequestBatch, number int, r *Request, q *Sequence, maskMS int64) (replaced []int) {
	if p.ranking.Tables != nil {
		q = hideUndated(q, r.TimeMS, p.past)
	}
	b.Add(number, r, q, p.past, maskMS)
	if p.coverage == nil {
		return nil
	}
	counters := b.Counters[len(b.Counters)-len(r.Counters):]
	for i, x := range counters {
		if !p.coverage.isOfVersion2 {
			x = softenCounter(x)
		}
		span := p.coverage.Counters[i%len(p.coverage.Counters)]
		counters[i] = max(span[0], min(x, span[1]))
	}
	numbers, categories := p.ranking.Features.CountFeatures()
	for f := range numbers {
		if p.replaceMissing(f, b.Numbers[len(b.Numbers)-len(r.Numbers):]) {
			replaced = append(replaced, f)
		}
	}
	for f := range categories {
		if p.replaceUntrained(f, b.Categories[len(b.Categories)-len(r.Categories):]) {
			replaced = append(replaced, numbers+f)
		}
	}
	return replaced
}

// replaceMissing gives number f its median in all impressions that lack it, unless the training had
// such impressions too.
func (p *Packer) replaceMissing(f int, numbers []float32) (hasReplaced bool) {
	if bitset.Set(p.coverage.Missing).Has(int32(f)) {
		return false
	}
	features := p.ranking.Features.Numbers
	for i := f; i < len(numbers); i += len(features) {
		if isMissingNumber(numbers[i]) {
			numbers[i] = features[f].Median
			hasReplaced = true
		}
	}
	return hasReplaced
}

// replaceUntrained gives category f its commonest row in all impressions whose row the training did
// not have.
func (p *Packer) replaceUntrained(f int, rows []int32) (hasReplaced bool) {
	features := p.ranking.Features.Categories
	for i := f; i < len(rows); i += len(features) {
		if !bitset.Set(p.coverage.Rows).Has(p.offsets[f] + rows[i]) {
			rows[i] = features[f].Commonest
			hasReplaced = true
		}
	}
	return hasReplaced
}

// hideUndated returns a user's actions without those at the very start of the day (UTC) of a
// request. That is the time of an action of which the log has only the date. It may have happened
// after the request, and may be the click that the ranker is to predict. Hiding an action that did
// happen at midnight does no harm, so the rule needs no guess about the log.
//
// The result has at least the last past actions before the request.
func hideUndated(q *Sequence, requestMS int64, past int) *Sequence {
	midnight := requestMS / dayMS * dayMS
	first, end := q.Past(midnight), q.Past(midnight+1)
	if first == end {
		return q
	}
	known := max(end, q.Past(requestMS))
	visible := q.Slice(max(0, first-past), first)
	visible.appendActions(q.Slice(max(end, known-past), known))
	return &visible
}

// appendActions appends the actions of another sequence with the same columns.
func (q *Sequence) appendActions(more Sequence) {
	q.Item = append(q.Item, more.Item...)
	q.TimeMS = append(q.TimeMS, more.TimeMS...)
	q.Action = append(q.Action, more.Action...)
	q.Surface = append(q.Surface, more.Surface...)
	q.Duration = append(q.Duration, more.Duration...)
}

// leastDeviation is the deviation that an import of version 2 gave to a constant counter.
const leastDeviation = 1e-4

// FindCoverage returns the coverage of a ranker's training, or nil if it needs none. trained is
// what the ranker's checkpoint has recorded, or nil if it has trained on this data set.
//
// An import of version 2 did not record a coverage, and divided a counter that was constant in
// training by almost nothing. Its coverage sets these counters to 0, and leaves all others alone.
// The function counters is only called for such an import, and returns what ReadCounters does.
func (d *Dataset) FindCoverage(ctx context.Context, trained *RankerInputs, counters func() (*Counters, error)) (*Coverage, error) {
	r := d.meta.Ranking
	isSuspect := func(s Scale) bool { return s.Deviation < 1.001*leastDeviation }
	switch {
	case trained != nil && trained.Coverage != nil:
		return trained.Coverage, nil
	case r.Tables != nil && (trained == nil || r.Features != nil):
		return r.Coverage, nil
	case !slices.ContainsFunc(r.Scales, isSuspect):
		return nil, nil
	}
	d = d.ForRanker()
	c, err := counters()
	if err != nil {
		return nil, err
	}
	// The rate of a rare label can have such a small deviation too, so look at the values.
	varies := make([]bool, len(r.Counters))
	var values []float32
	cutMS := cmp.Or(r.FittedUntilMS, r.CutMS)
	err = d.eachRequest(ctx, *r, func(request *Request) error {
		if request.TimeMS >= cutMS {
			return nil
		}
		values = c.AppendRequest(values[:0], int32(request.User), request.Item, request.TimeMS)
		for i, x := range values {
			varies[i%len(varies)] = varies[i%len(varies)] || math.Abs(float64(x)) > 1e-3
		}
		return nil
	})
	coverage := &Coverage{Counters: make([][2]float32, len(r.Counters)), isOfVersion2: true}
	for i, s := range r.Scales {
		if varies[i] || !isSuspect(s) {
			coverage.Counters[i] = [2]float32{-math.MaxFloat32, math.MaxFloat32}
		}
	}
	return coverage, err
}
