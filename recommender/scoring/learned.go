package scoring

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Learned is the learned score as of a time. Goroutines may share it.
//
// The score of an item is one product, of the item's embedding and trends with Profile.Widen of the
// user's embedding, plus Profile.Bonus. Only related items and those of the history have a bonus.
type Learned struct {
	Summary
	network   *Network
	features  []float32 // items x itemFeatures
	trends    []float32 // items x trendColumns
	popular   []float32 // see CountPopular
	relations *relations
	chances   []float32 // see Debuts.listChances; nil in version 1
	retired   []int32   // for readers of the file; a search leaves them out through its options
}

// Summary is the part of a learned score that manifests and reports show.
type Summary struct {
	Version int `json:"version"` // of the formula and its file
	TowerWeights
	AtMS     int64        `json:"at_ms"`    // of the counts
	Positive []bool       `json:"positive"` // by action type
	LeaveOut bool         `json:"leave_out_history"`
	Notes    []string     `json:"notes,omitempty"` // name the fallbacks
	Types    *ActionTypes `json:"types,omitempty"` // nil in version 1
}

const learnedVersion = 2

// NewLearned counts the actions of d.Whole() up to a time. The towers have no weight until
// WithTowers gives them one.
func NewLearned(d *dataset.Dataset, n *Network, atMS int64) (*Learned, error) {
	counts := newItemCounts(d.Whole(), n.Types, n.Scale)
	counts.advance(findCountingTime(d, atMS))
	l, err := describeItems(d, n, counts, atMS)
	if err != nil {
		return nil, err
	}
	l.popular = convert[float32](CountPopular(d.Whole(), counts.atMS))
	l.retired = d.RetiredItems()
	return l, nil
}

// describeItems returns what a score needs to rank for users with a history. The catalogue has the
// items that have entered it up to listedMS.
func describeItems(d *dataset.Dataset, n *Network, counts *itemCounts, listedMS int64) (_ *Learned, err error) {
	m := d.Meta()
	l := &Learned{
		Summary: Summary{Version: learnedVersion, AtMS: counts.atMS, Positive: m.Positive, LeaveOut: n.LeaveOut, Notes: n.Notes, Types: n.Types},
		network: n, features: make([]float32, 0, m.Items*itemFeatures), chances: make([]float32, m.Items),
	}
	for item := range int32(m.Items) {
		l.features = counts.appendFeatures(l.features, item)
	}
	l.computeTrends(counts)
	if n.Types != nil {
		l.chances = n.Debuts.listChances(counts, listedMS)
		l.placeUntouched()
	}
	l.relations, err = fitRelations(d, counts, n.Scale+1)
	return l, err
}

// computeTrends runs the network on all items. counts is nil for a file of version 1.
func (l *Learned) computeTrends(counts *itemCounts) {
	var p pass
	var in inputs
	for in.items = range slices.Chunk(l.features, itemsAtATime*itemFeatures) {
		in.itemSlots = in.itemSlots[:0]
		if counts != nil {
			first := len(l.trends) / trendColumns
			for row := range len(in.items) / itemFeatures {
				in.itemSlots = counts.appendSlotFeatures(in.itemSlots, int32(first+row))
			}
		}
		p.forward(l.network, &in)
		for row := range p.trends.out.rows {
			for k := range trendColumns {
				l.trends = append(l.trends, float32(*p.trends.out.at(row, k)))
			}
		}
	}
}

// Network returns the network of the score.
func (l *Learned) Network() *Network { return l.network }

// Popular returns each item's score for a user without a history, as the score's file has it.
func (l *Learned) Popular() []float64 { return convert[float64](l.popular) }

// WithTowers returns the score for a model. It shares the counts with l.
func (l *Learned) WithTowers(w TowerWeights) *Learned {
	with := *l
	with.TowerWeights = w
	with.Notes = slices.Clone(l.network.Notes)
	if w.Users >= fewestUsers {
		return &with
	}
	note := fmt.Sprintf("the towers' weight falls back to the default of %d: %d held-out users have %d actions before a moment of the fit "+
		"and a positive soon after it; want %d", defaultWeight, w.Users, fewestActions, fewestUsers)
	// If the training users are too few as well, holding more of them out cannot help.
	if !slices.ContainsFunc(with.Notes, func(text string) bool { return strings.HasPrefix(text, fixedWeights) }) {
		note += ", from a larger --holdout"
	}
	with.Notes = append(with.Notes, note)
	return &with
}

// trendUnit shrinks the trends beside the embeddings as the towers' weight grows, so that distances
// in an index follow the score. The gates grow by as much, and a power of two changes no product.
func (l *Learned) trendUnit() float32 {
	_, exponent := math.Frexp(max(l.All, l.NewOnly, .5))
	return float32(math.Ldexp(1, -exponent))
}

// widenItems appends each item's trends to its embedding.
func (l *Learned) widenItems(embeddings []float32, dim int) []float32 {
	wide := make([]float32, 0, len(embeddings)+len(l.trends))
	for item := range len(embeddings) / dim {
		wide = l.appendWide(wide, item, embeddings[item*dim:][:dim])
	}
	return wide
}

func (l *Learned) appendWide(to []float32, item int, embedding []float32) []float32 {
	to = append(to, embedding...)
	trends := [trendColumns]float32(l.trendsOf(item))
	if l.Mix != nil && l.isUntouched(item) {
		l.Mix.stretch(to[len(to)-len(embedding):])
		trends[untouchedColumn] += float32(l.Mix.UntouchedLevel)
	}
	unit := l.trendUnit()
	for _, trend := range trends {
		to = append(to, unit*trend)
	}
	return to
}
