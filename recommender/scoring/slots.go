package scoring

import "slices"

// The weights of the slots (see ActionTypes) follow the network's other parameters. They are linear
// and their features are never negative. So if no user goes back to an item after some type of
// action, that type lowers the score in every history, however unusual.

// slotLine adds the counts of all users' actions, by slot, to the trends of an item.
func (t *ActionTypes) slotLine() layer {
	l := layer{name: "trend_slots", first: ownNet.output.end(), inputs: itemSlotFeatures * t.countSlots()}
	if l.inputs > 0 {
		l.outputs = trendColumns
	}
	return l
}

// markLayer has a row for each slot, which weighs the marks of a user's own items. The last feature
// of a mark is always 1, so its weight is the row's bias.
func (t *ActionTypes) markLayer() layer {
	return layer{name: "own_slots", first: t.slotLine().end(), inputs: markFeatures - 1, outputs: t.countSlots()}
}

// pairMark is a mark among the inputs.
type pairMark struct {
	pair, slot int32
	features   [markFeatures]float32
}

// forwardSlots completes the outputs of trendNet and ownNet.
func (p *pass) forwardSlots(n *Network, in *inputs) {
	if len(in.itemSlots) > 0 {
		line := n.Types.slotLine()
		p.itemSlots.reset(p.trends.in.rows, line.inputs)
		for i, x := range in.itemSlots {
			*p.itemSlots.at(i/line.inputs, i%line.inputs) = float64(x) / 2
		}
		line.addOutput(n.Params, &p.itemSlots, &p.trends.out)
	}

	in.clearWithoutCore(p.own.out.data)
	weights := n.Types.markLayer()
	for _, m := range in.marks {
		for k, w := range weights.rowOf(n.Params, int(m.slot)) {
			p.own.out.data[m.pair] += w * float64(m.features[k])
		}
	}
}

// backwardSlots adds the gradient of the slots' weights. It must run before ownNet's.
func (p *pass) backwardSlots(n *Network, in *inputs, gradient []float64) {
	n.Types.slotLine().addGradient(gradient, &p.itemSlots, &p.trends.dOut)

	weights := n.Types.markLayer()
	for _, m := range in.marks {
		sums := weights.rowOf(gradient, int(m.slot))
		for k, x := range m.features {
			sums[k] += p.own.dOut.data[m.pair] * float64(x)
		}
	}
	in.clearWithoutCore(p.own.dOut.data)
}

func (in *inputs) clearWithoutCore(byPair []float64) {
	for row, x := range in.pairs {
		if !x.hasCore {
			byPair[row] = 0
		}
	}
}

const (
	// deadEndWeight is the bias of a dead end's slot. It makes an item 20 times less likely.
	deadEndWeight = -3.0 / ownGain
	// deadEndShare is the largest share of its actions that a positive on the item follows.
	deadEndShare = .01
)

// lowerDeadEnds gives a weight to the slots that the fit has hardly seen. The fit sees only users
// who come back, so it misses an action after which they leave, such as a dislike. The towers would
// then lift that item like any other of the history.
func (t *timeline) lowerDeadEnds(n *Network, groups []*group) {
	seen := make([]int, n.Types.countSlots())
	for _, g := range groups {
		for _, m := range g.marks {
			seen[m.slot]++
		}
	}
	for slot, marks := range seen {
		if marks < fewestUsers && t.isDeadEnd(n.Types, slot) {
			bias := &n.Types.markLayer().rowOf(n.Params, slot)[markFeatures-1]
			*bias = min(*bias, deadEndWeight)
		}
	}
}

// isDeadEnd tells whether users almost never choose an item with or after an action of a slot.
// A few actions do not show that.
func (t *timeline) isDeadEnd(types *ActionTypes, slot int) bool {
	var actions, followed float64
	chosenBy := slices.Repeat([]int{-1}, len(t.firstMS))
	for u := range t.data.Users() {
		q := t.data.User(u)
		for i, item := range slices.Backward(q.Item[:q.Past(t.endMS+1)]) {
			if t.positive[q.Action[i]] {
				chosenBy[item] = u
			}
			if types.slotOf(q.Action[i]) != slot {
				continue
			}
			actions++
			if chosenBy[item] == u {
				followed++
			}
		}
	}
	return actions >= fewestUsers && followed <= deadEndShare*actions
}
