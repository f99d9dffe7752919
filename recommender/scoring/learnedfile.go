package scoring

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// These tensors list items. All others have floats.
const (
	relatedItemsName = "related_items"
	retiredItemsName = "retired_items"
)

// listLayers returns the layers that a network has parameters for, in their order.
func (n *Network) listLayers() []layer {
	if n.Types.countSlots() == 0 {
		return layers
	}
	return slices.Concat(layers, []layer{n.Types.slotLine(), n.Types.markLayer()})
}

// listTensors returns the tensors of the file. DESIGN.md describes them.
func (l *Learned) listTensors() []safetensors.Tensor {
	items, related := len(l.popular), len(l.relations.items)
	all := []safetensors.Tensor{{Name: relatedItemsName, Shape: []int{related}, Data: safetensors.Int64s(convert[int64](l.relations.items))}}
	if len(l.retired) > 0 {
		all = append(all, safetensors.Tensor{Name: retiredItemsName, Shape: []int{len(l.retired)}, Data: safetensors.Int64s(convert[int64](l.retired))})
	}
	add := func(name string, data []float32, shape ...int) {
		all = append(all, safetensors.Tensor{Name: name, Shape: shape, Data: safetensors.Float32s(data)})
	}
	add("related_weights", l.relations.weights, related, 2, related)
	add("item_features", l.features, items, itemFeatures)
	add("popular", l.popular, items)
	add("means", convert[float32](l.network.Means), allFeatures)
	add("lows", convert[float32](l.network.Lows), allFeatures)
	add("highs", convert[float32](l.network.Highs), allFeatures)
	for _, x := range l.network.listLayers() {
		add(x.name, convert[float32](l.network.Params[x.first:x.end()]), x.outputs, x.inputs+1)
	}
	if l.Version > 1 {
		add("trends", l.trends, items, trendColumns)
		add("chances", l.chances, items)
	}
	return all
}

// WriteTensors writes all but the summary as a safetensors file.
func (l *Learned) WriteTensors(w io.Writer) error {
	f, err := safetensors.NewFile(map[string]string{"format": "pt"}, l.listTensors()...)
	if err == nil {
		_, err = f.WriteTo(w)
	}
	return err
}

// ReadLearned reads the file of WriteTensors, for a catalogue with a number of items.
func ReadLearned(file *bytes.Reader, s Summary, items int) (*Learned, error) {
	if s.Version < 1 || s.Version > learnedVersion {
		return nil, fmt.Errorf("version %d of the learned score: want 1 to %d", s.Version, learnedVersion)
	}
	numbers, lists, err := readTensors(file)
	if err != nil {
		return nil, err
	}
	n := &Network{Means: convert[float64](numbers["means"]), Lows: convert[float64](numbers["lows"]), Highs: convert[float64](numbers["highs"])}
	n.Types = s.Types
	for _, x := range n.listLayers() {
		n.Params = append(n.Params, convert[float64](numbers[x.name])...)
	}
	if err := n.Check(); err != nil {
		return nil, err
	}
	r := &relations{items: lists[relatedItemsName], weights: numbers["related_weights"]}
	l := &Learned{Summary: s, network: n, features: numbers["item_features"], popular: numbers["popular"], relations: r}
	if len(l.features) != items*itemFeatures || len(l.popular) != items {
		return nil, fmt.Errorf("item_features and popular have %d and %d numbers: want %d and %d", len(l.features), len(l.popular), items*itemFeatures, items)
	}
	if r.row, err = findRows(r.items, len(r.weights)/2, items); err != nil {
		return nil, err
	}
	if s.Version == 1 {
		l.computeTrends(nil)
		return l, nil
	}
	l.trends = numbers["trends"]
	l.chances = numbers["chances"]
	l.retired = lists[retiredItemsName]
	if len(l.trends) != items*trendColumns || len(l.chances) != items {
		return nil, fmt.Errorf("trends and chances have %d and %d numbers: want %d and %d", len(l.trends), len(l.chances), items*trendColumns, items)
	}
	return l, nil
}

func readTensors(file *bytes.Reader) (numbers map[string][]float32, lists map[string][]int32, _ error) {
	r, err := safetensors.NewReader(file, file.Size())
	if err != nil {
		return nil, nil, err
	}
	numbers = map[string][]float32{}
	lists = map[string][]int32{}
	for _, e := range r.Entries() {
		if e.Name == relatedItemsName || e.Name == retiredItemsName {
			x := make(safetensors.Int64s, e.Len())
			err = r.Read(x)
			lists[e.Name] = convert[int32](x)
		} else {
			numbers[e.Name] = make([]float32, e.Len())
			err = r.Read(safetensors.Float32s(numbers[e.Name]))
		}
		if err != nil {
			return nil, nil, err
		}
		if slices.ContainsFunc(numbers[e.Name], func(x float32) bool { return !isFinite(float64(x)) }) {
			return nil, nil, fmt.Errorf("tensor %q: want finite numbers", e.Name)
		}
	}
	return numbers, lists, nil
}

func convert[To, From int32 | int64 | float32 | float64](x []From) []To {
	y := make([]To, len(x))
	for i := range x {
		y[i] = To(x[i])
	}
	return y
}
