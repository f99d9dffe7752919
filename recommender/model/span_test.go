package model

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/training"
)

// TestSpans: the spans divide the flat vector, and each has its final values when Final is called.
func TestSpans(t *testing.T) {
	s := newSetup(t, tinyWhat(), tinyMeta())
	spans := s.m.Spans()
	sorted := slices.SortedFunc(slices.Values(spans), func(a, b training.Span) int { return a.Lo - b.Lo })
	at := 0
	for _, span := range sorted {
		if span.Lo != at || span.Hi <= at {
			t.Fatalf("spans %v do not follow one another", sorted)
		}
		at = span.Hi
	}
	if at != s.m.Size() {
		t.Fatalf("spans end at %d of %d", at, s.m.Size())
	}

	params, grad := s.upload(t, "params", s.params), s.upload(t, "grad", make([]float32, s.m.Size()))
	var told [][]float32
	final := func(span int) {
		if span != len(told) {
			t.Fatalf("Final was called for span %d after %d other spans", span, len(told))
		}
		told = append(told, s.download(t, grad.Slice(spans[span].Lo, spans[span].Hi)))
	}
	if _, err := s.run.Gradient(t.Context(), params, grad, randomBatch(rand.New(rand.NewPCG(3, 3)), s.m, 5, 3, 6), final); err != nil {
		t.Fatal(err)
	}
	whole := s.download(t, grad)
	for i, span := range spans {
		if i >= len(told) || !slices.Equal(told[i], whole[span.Lo:span.Hi]) {
			t.Errorf("span %d, %v, changed after the call of Final, or had no call", i, span)
		}
	}
	if len(told) != len(spans) {
		t.Errorf("Final was called for %d spans, want %d", len(told), len(spans))
	}
}
