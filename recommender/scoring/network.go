package scoring

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

const (
	trendColumns = 4                // what the network makes of an item's counts
	gateColumns  = trendColumns + 2 // a user's weights of these, and of the two relations
	ownGain      = 3

	// The features of the three kinds, one after the other, are the input of ownNet.
	firstItemFeature = ownFeatures
	firstUserFeature = firstItemFeature + itemFeatures
	allFeatures      = firstUserFeature + userFeatures
)

// The two kinds of lists have their own gates, and their own weight of the towers.
const (
	allItems = iota
	newItems
	listKinds
)

// The parts of a network, in the order of its parameters.
var (
	trendLine = layer{"trend_linear", 0, itemFeatures, trendColumns}
	trendNet  = newPerceptron("trend", trendLine.end(), itemFeatures, 16, trendColumns)
	gateNet   = newPerceptron("gate", trendNet.output.end(), userFeatures, 16, listKinds*gateColumns)
	ownNet    = newPerceptron("own", gateNet.output.end(), allFeatures, 32, 1)
	layers    = []layer{trendLine, trendNet.hidden, trendNet.output, gateNet.hidden, gateNet.output, ownNet.hidden, ownNet.output}
)

// Network weighs the counts of the learned score. It depends only on a data set; see FitNetwork.
type Network struct {
	Params []float64 `json:"params"`
	// A feature x enters as (x - mean) / 2, after it is limited to the range from low to high.
	Means []float64 `json:"means"`
	Lows  []float64 `json:"lows"`
	Highs []float64 `json:"highs"`
	// Scale is the index of the first half-life that covers the predicted window.
	Scale    int      `json:"scale"`
	LeaveOut bool     `json:"leave_out_history"` // no user has ever returned to an item
	Notes    []string `json:"notes"`             // name the fallbacks
	// Version 1 has neither of these.
	Types  *ActionTypes `json:"types,omitempty"`
	Debuts Debuts       `json:"debuts,omitzero"`
}

// unlimited is above the logarithm of any count.
const unlimited = 64

func newZeroNetwork(scale int, types *ActionTypes) *Network {
	return &Network{
		Params: make([]float64, types.markLayer().end()), Scale: scale, Types: types,
		Means: make([]float64, allFeatures), Lows: make([]float64, allFeatures), Highs: slices.Repeat([]float64{unlimited}, allFeatures),
	}
}

// newRandomNetwork returns the start of a fit, which roughly ranks by recent popularity.
func newRandomNetwork(scale int, types *ActionTypes, random *rand.Rand) *Network {
	n := newZeroNetwork(scale, types)
	for _, l := range layers {
		bound := 1 / math.Sqrt(float64(l.inputs))
		if l == gateNet.output {
			bound /= 10
		}
		for i := l.first; i < l.end(); i++ {
			n.Params[i] = bound * (2*random.Float64() - 1)
		}
	}
	n.rankByPopularity([gateColumns]float64{1})
	// A trend and its gates that all begin at 0 never get a gradient.
	clear(trendLine.rowOf(n.Params, untouchedColumn))
	clear(trendNet.output.rowOf(n.Params, untouchedColumn))
	for list := range listKinds {
		clear(gateNet.output.rowOf(n.Params, list*gateColumns+untouchedColumn))
	}
	return n
}

// newFixedNetwork returns the fallback for logs from which nothing can be learned. It adds recent
// and overall popularity, the relations, and the user's own count of the item.
func newFixedNetwork(scale int, types *ActionTypes) *Network {
	n := newZeroNetwork(scale, types)
	n.rankByPopularity([gateColumns]float64{.75, .25, 0, 0, .5, .5})
	trendLine.rowOf(n.Params, 1)[scales-1] = 2
	ownNet.hidden.rowOf(n.Params, 0)[scales-1] = 2
	ownNet.output.rowOf(n.Params, 0)[0] = 1
	return n
}

// rankByPopularity makes the first trend the logarithm of a recent count, and sets the gates' bias.
func (n *Network) rankByPopularity(gates [gateColumns]float64) {
	first := trendLine.rowOf(n.Params, 0)
	clear(first)
	first[max(0, n.Scale-1)] = 2
	for j := range gateNet.output.outputs {
		gateNet.output.rowOf(n.Params, j)[gateNet.output.inputs] = gates[j%gateColumns]
	}
}

// Check returns an error unless the network can score.
func (n *Network) Check() error {
	if err := n.Types.check(); err != nil {
		return err
	}
	params := n.Types.markLayer().end()
	if len(n.Params) != params || len(n.Means) != allFeatures || len(n.Lows) != allFeatures || len(n.Highs) != allFeatures {
		return fmt.Errorf("%d parameters, and %d, %d and %d means and limits: want %d, and %d each",
			len(n.Params), len(n.Means), len(n.Lows), len(n.Highs), params, allFeatures)
	}
	if n.Scale < 0 || n.Scale > scales-2 {
		return fmt.Errorf("scale %d: want 0 to %d", n.Scale, scales-2)
	}
	for _, x := range slices.Concat(n.Params, n.Means, n.Lows, n.Highs) {
		if !isFinite(x) {
			return fmt.Errorf("parameter %g: want a finite number", x)
		}
	}
	return nil
}

// normalize writes rows of features to the first columns of t. They are the features from the
// number first on.
func (n *Network) normalize(t *table, features []float32, first, width int) {
	for k := range width {
		column, mean, low, high := t.column(k), n.Means[first+k], n.Lows[first+k], n.Highs[first+k]
		for row := range column {
			column[row] = (min(max(float64(features[row*width+k]), low), high) - mean) / 2
		}
	}
}

// inputs has the features of some items and users, and of pairs in which the user had the item.
type inputs struct {
	items, users, own []float32
	pairs             []pair    // by row of own
	itemSlots         []float32 // by row of items; without them, the trends lack the slots' part
	marks             []pairMark
	skipsTrends       bool // only the pairs read the items
}

type pair struct {
	user, item int32 // rows
	hasCore    bool  // otherwise ownNet has no say
}

// addPair adds a row of a user's counts. user and item are rows of the inputs.
func (in *inputs) addPair(u *userCounts, row int, user, item int32) {
	for i := u.extras[row].mark; i != noMark; i = u.marks[i].next {
		m := &u.marks[i]
		in.marks = append(in.marks, pairMark{pair: int32(len(in.pairs)), slot: int32(m.slot), features: m.describe()})
	}
	in.own = append(in.own, u.logsOf(row)...)
	in.pairs = append(in.pairs, pair{user, item, u.extras[row].hasCore})
}

// pass is the memory in which one goroutine runs a network.
type pass struct {
	trends, gates, own activations
	itemSlots          table
	scores             []float64
}

func (p *pass) forward(n *Network, in *inputs) {
	p.trends.in.resize(len(in.items)/itemFeatures, itemFeatures)
	n.normalize(&p.trends.in, in.items, firstItemFeature, itemFeatures)
	if !in.skipsTrends {
		trendNet.forward(n.Params, &p.trends)
		trendLine.addOutput(n.Params, &p.trends.in, &p.trends.out)
	}

	p.gates.in.reset(len(in.users)/userFeatures, userFeatures)
	n.normalize(&p.gates.in, in.users, firstUserFeature, userFeatures)
	gateNet.forward(n.Params, &p.gates)

	p.own.in.resize(len(in.pairs), allFeatures)
	n.normalize(&p.own.in, in.own, 0, ownFeatures)
	for k := range itemFeatures {
		to, from := p.own.in.column(firstItemFeature+k), p.trends.in.column(k)
		for row, x := range in.pairs {
			to[row] = from[x.item]
		}
	}
	for k := range userFeatures {
		to, from := p.own.in.column(firstUserFeature+k), p.gates.in.column(k)
		for row, x := range in.pairs {
			to[row] = from[x.user]
		}
	}
	ownNet.forward(n.Params, &p.own)
	p.forwardSlots(n, in)
}

func (p *pass) backward(n *Network, in *inputs, gradient []float64) {
	p.backwardSlots(n, in, gradient)
	trendLine.addGradient(gradient, &p.trends.in, &p.trends.dOut)
	trendNet.backward(n.Params, gradient, &p.trends)
	gateNet.backward(n.Params, gradient, &p.gates)
	ownNet.backward(n.Params, gradient, &p.own)
}

func (p *pass) gatesOf(user, list int) (gates [gateColumns]float64) {
	for k := range gates {
		gates[k] = *p.gates.out.at(user, list*gateColumns+k)
	}
	return gates
}
