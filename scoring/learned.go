package scoring

import (
	"fmt"
	"math"
	"slices"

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
}

// Summary is the part of a learned score that manifests and reports show.
type Summary struct {
	Version int `json:"version"` // of the formula and its file
	TowerWeights
	AtMS     int64    `json:"at_ms"`    // of the counts
	Positive []bool   `json:"positive"` // by action type
	LeaveOut bool     `json:"leave_out_history"`
	Notes    []string `json:"notes,omitempty"` // name the fallbacks
}

const learnedVersion = 1

// NewLearned counts the actions of d.Whole() up to a time. The towers have no weight until
// WithTowers gives them one.
func NewLearned(d *dataset.Dataset, n *Network, atMS int64) (_ *Learned, err error) {
	m, counts := d.Meta(), newItemCounts(d.Whole())
	counts.advance(FindPresent(d, min(atMS, m.LastMS)))
	l := &Learned{
		Summary: Summary{Version: learnedVersion, AtMS: counts.atMS, Positive: m.Positive, LeaveOut: n.LeaveOut, Notes: n.Notes},
		network: n, features: make([]float32, 0, m.Items*itemFeatures), popular: convert[float32](CountPopular(d.Whole(), counts.atMS)),
	}
	for item := range int32(m.Items) {
		l.features = counts.appendFeatures(l.features, item)
	}
	l.computeTrends()
	l.relations, err = fitRelations(d, counts, n.Scale+1)
	return l, err
}

func (l *Learned) computeTrends() {
	var p pass
	for some := range slices.Chunk(l.features, itemsAtATime*itemFeatures) {
		p.forward(l.network, &inputs{items: some})
		for row := range p.trends.out.rows {
			for k := range trendColumns {
				l.trends = append(l.trends, float32(*p.trends.out.at(row, k)))
			}
		}
	}
}

// Network returns the network of the score.
func (l *Learned) Network() *Network { return l.network }

// WithTowers returns the score for a model. It shares the counts with l.
func (l *Learned) WithTowers(w TowerWeights) *Learned {
	with := *l
	if with.TowerWeights, with.Notes = w, slices.Clone(l.network.Notes); w.Users < fewestUsers {
		with.Notes = append(with.Notes, fmt.Sprintf("the towers' weight falls back to the default of %d: %d held-out users have %d actions "+
			"and a later positive before the cut; want %d, from a larger --holdout", defaultWeight, w.Users, fewestActions, fewestUsers))
	}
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
	wide, unit := make([]float32, 0, len(embeddings)+len(l.trends)), l.trendUnit()
	for item := range len(embeddings) / dim {
		wide = append(wide, embeddings[item*dim:][:dim]...)
		for _, trend := range l.trends[item*trendColumns:][:trendColumns] {
			wide = append(wide, unit*trend)
		}
	}
	return wide
}

// Profile is what the learned score makes of a user's history, for one kind of list.
type Profile struct {
	learned *Learned
	towers  float32
	gates   [gateColumns]float64
	related []float64 // by row of the relations
	own     map[int32]float64
}

// Profile describes a user as of l.AtMS, or of the last action if that is later. newOnly asks for
// the score of a list of new items, which ranks the history last.
func (l *Learned) Profile(history *dataset.Sequence, newOnly bool) *Profile {
	atMS, list, towers := l.AtMS, allItems, l.All
	if n := len(history.TimeMS); n > 0 {
		atMS = max(atMS, history.TimeMS[n-1])
	}
	if newOnly {
		list, towers = newItems, l.NewOnly
	}
	u := countUser(history, l.Positive, atMS)
	p := &Profile{learned: l, towers: float32(towers), own: make(map[int32]float64, len(u.items))}
	in := &inputs{users: appendLogs(nil, u.total[:]...)}
	for row, item := range u.items {
		if p.own[item] = -leftOut; !newOnly && !l.LeaveOut {
			in.items = append(in.items, l.features[int(item)*itemFeatures:][:itemFeatures]...)
			in.own, in.pairs = appendLogs(in.own, u.own[row][:]...), append(in.pairs, pair{item: int32(row)})
		}
	}
	var run pass
	run.forward(l.network, in)
	for row, score := range run.own.out.data {
		p.own[u.items[row]] = ownGain * score
	}
	p.gates, p.related = run.gatesOf(0, list), make([]float64, len(l.relations.items))
	related := l.relations.relate(u)
	for row, item := range l.relations.items {
		x := related.featuresOf(item)
		p.related[row] = p.gates[trendColumns]*float64(x[0]) + p.gates[trendColumns+1]*float64(x[1])
	}
	return p
}

// Widen returns the vector with which a search of the learned score multiplies its items.
func (p *Profile) Widen(user []float32) []float32 {
	wide := make([]float32, 0, len(user)+trendColumns)
	for _, x := range user {
		wide = append(wide, p.towers*x)
	}
	for _, gate := range p.gates[:trendColumns] {
		wide = append(wide, float32(gate)/p.learned.trendUnit())
	}
	return wide
}

// Bonus returns what an item's score has beyond the product.
func (p *Profile) Bonus(item int32) float64 {
	if row := p.learned.relations.row[item]; row >= 0 {
		return p.own[item] + p.related[row]
	}
	return p.own[item]
}

// AddBonuses turns the products of a shortlist into whole scores.
func (p *Profile) AddBonuses(l *Shortlist) {
	for place, item := range l.Items {
		l.Products[place] += p.Bonus(item)
	}
}
