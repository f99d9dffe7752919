package scoring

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
