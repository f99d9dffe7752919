package program

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/worker/training"
)

func TestCutSpans(t *testing.T) {
	const million = 1 << 20
	for _, c := range []struct{ lengths, sizes []int }{
		{[]int{5}, []int{1}},
		{[]int{million, 5, 7}, []int{3}},
		{[]int{million, 5, million}, []int{1, 2}},
		{[]int{million, million - 1, 1, 1, 3 * million}, []int{1, 3, 1}},
		{slices.Repeat([]int{million}, 32), slices.Repeat([]int{2}, 16)},
	} {
		var tensors []training.Tensor
		for _, n := range c.lengths {
			tensors = append(tensors, training.Tensor{Shape: []int{n}, Offset: training.SizeOf(tensors)})
		}
		spans, sizes := cutSpans(tensors)
		hi := training.SizeOf(tensors)
		for _, s := range spans {
			if s.Hi != hi || s.Lo >= s.Hi {
				t.Errorf("%v: spans %v; want neighbours, from the end", c.lengths, spans)
			}
			hi = s.Lo
		}
		if hi != 0 || !slices.Equal(sizes, c.sizes) {
			t.Errorf("%v: %v tensors in spans %v, want %v", c.lengths, sizes, spans, c.sizes)
		}
	}
}

// TestSpansAreComplete: when the program says that a span is complete, the gradient has its final
// values there.
func TestSpansAreComplete(t *testing.T) {
	wide := strings.Replace(classifier, "nn.Linear(4, 8), nn.Dropout(0.5), nn.Linear(8, 2)",
		"nn.Linear(4, 1200), nn.ReLU(), nn.Linear(1200, 1200), nn.Dropout(0.5), nn.Linear(1200, 1200), nn.Linear(1200, 2)", 1)
	p := open(t, optionsFor(pythontest.Torch(t), wide))
	spans, _ := cutSpans(p.ModelTensors())
	l, _, grad := openLane(t, p)
	var early [][]float32
	if _, err := l.Gradient(t.Context(), 0, 0, []int{1, 2, 3}, func(span int) {
		if span != len(early) {
			t.Errorf("span %d is complete after %d others", span, len(early))
		}
		early = append(early, slices.Clone(grad[spans[span].Lo:spans[span].Hi]))
	}); err != nil {
		t.Fatal(err)
	}
	if len(spans) != 2 || len(early) != 1 {
		t.Fatalf("%d of %d spans were complete before the answer; want 1 of 2", len(early), len(spans))
	}
	for i, s := range spans[:1] {
		if !slices.Equal(early[i], grad[s.Lo:s.Hi]) || !slices.ContainsFunc(early[i], func(x float32) bool { return x != 0 }) {
			t.Errorf("span %d has changed after it was complete, or is zero", i)
		}
	}
	clear(grad)
	twice := strings.Replace(wide, "    x, y = batch", "    x, y = batch\n    x = torch.utils.checkpoint.checkpoint(lambda x: x * model[5].weight.sum(), x.requires_grad_(), use_reentrant=True)", 1)
	p = open(t, optionsFor(pythontest.Torch(t), strings.Replace(twice, "import torch\n", "import torch, torch.utils.checkpoint\n", 1)))
	l, _, _ = openLane(t, p)
	if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, func(int) {}); err == nil || !strings.Contains(err.Error(), "loss adds to the gradient of 5.weight twice") {
		t.Errorf("a gradient that changes after its span was complete gives the error %v", err)
	}
}
