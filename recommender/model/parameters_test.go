package model

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// preset returns the job of a preset.
func preset(t testing.TB, name string) job.What {
	t.Helper()
	s, err := job.Default(name)
	if err != nil {
		t.Fatal(err)
	}
	return s.What
}

// TestParameterCount checks the size of the published network, for item vectors of 256, 5 action
// types and 4 surfaces.
func TestParameterCount(t *testing.T) {
	meta := tinyMeta()
	meta.Items, meta.VectorDim, meta.Types, meta.Positive, meta.Surfaces = 8192, 256, []string{"a", "b", "c", "d", "e"}, make([]bool, 5), []string{"w", "x", "y", "z"}
	// model inputs: 256+1+25+65+65 = 412, action 32, surface 16
	const h, d, v, in = 768, 256, 256, 412 + 32 + 16
	parts := []struct {
		prefix string
		want   int
	}{
		{"embeddings.", 5*32 + 4*16},
		{"encodings.", 24 + 64 + 64},
		{"input.", in*h + h},
		{"position.", 256 * h},
		// attention, FFN; biases 4H and 5H, two norms
		{"blocks.", 6 * (4*h*h + 2*h*4*h + 4*h + 5*h + 4*h)},
		{"norm.", 2 * h},
		{"output.", h*4*h + 4*h + 4*h*d + d},
		{"items.", v*1024 + 1024 + 1024*d + d},
		{"log_temperature", 1},
	}
	m, err := New(preset(t, "pinnerformer"), meta)
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	for _, p := range parts {
		got := 0
		for _, x := range m.Tensors() {
			if strings.HasPrefix(x.Name, p.prefix) {
				got += x.Len()
			}
		}
		if got != p.want {
			t.Errorf("%s: %d parameters, want %d", p.prefix, got, p.want)
		}
		total += p.want
	}
	if m.Size() != total || total != 46_754_425 {
		t.Errorf("%d parameters, want %d", m.Size(), total)
	}
}

// TestTensors: tensors cover the flat vector in order, and weight decay is only for the matrices of
// linear maps.
func TestTensors(t *testing.T) {
	m, err := New(tinyWhat(), tinyMeta())
	if err != nil {
		t.Fatal(err)
	}
	at := 0
	var decay []string
	for _, x := range m.Tensors() {
		if x.Offset != at {
			t.Errorf("%s at %d, want %d", x.Name, x.Offset, at)
		}
		at += x.Len()
		if x.Decay {
			decay = append(decay, x.Name)
		}
	}
	if at != m.Size() {
		t.Errorf("tensors end at %d of %d", at, m.Size())
	}
	want := []string{"input.weight"}
	for _, b := range []string{"blocks.0.", "blocks.1."} {
		want = append(want, b+"attention.qkv.weight", b+"attention.output.weight", b+"ffn.up.weight", b+"ffn.down.weight")
	}
	want = append(want, "output.up.weight", "output.down.weight", "items.up.weight", "items.down.weight")
	if !slices.Equal(decay, want) {
		t.Errorf("decay of %v, want %v", decay, want)
	}
}

func TestMissingColumns(t *testing.T) {
	meta := tinyMeta()
	meta.Surfaces, meta.Durations = nil, false
	m, err := New(tinyWhat(), meta)
	if err != nil {
		t.Fatal(err)
	}
	notes := strings.Join(m.Notes(), "\n")
	if len(m.Notes()) != 2 || !strings.Contains(notes, "surface") || !strings.Contains(notes, "duration") {
		t.Errorf("notes %q", notes)
	}
	full, err := New(tinyWhat(), tinyMeta())
	if err != nil {
		t.Fatal(err)
	}
	if len(full.Notes()) != 0 {
		t.Errorf("notes %q for complete data", full.Notes())
	}
	if lost := full.inputWidth() - m.inputWidth(); lost != 2+1 {
		t.Errorf("the input lost %d columns, want 3", lost)
	}
}

// TestNewSuitsAnyData: a job works with a small catalogue, a short log and vectors of any
// dimension.
func TestNewSuitsAnyData(t *testing.T) {
	for _, dim := range []int{1, 50, 768} {
		w, meta := tinyWhat(), tinyMeta()
		w.Model.Init, w.Negatives.Random, w.Negatives.InBatch, w.Loss.HorizonDays = initIdentity, 1000, 1000, 3000
		meta.VectorDim = dim
		m, err := New(w, meta)
		if err != nil {
			t.Fatalf("vectors of %d: %v", dim, err)
		}
		if err := m.Init(make([]float32, m.Size())); err != nil {
			t.Errorf("vectors of %d: %v", dim, err)
		}
	}
}

func TestNewWantsAFeature(t *testing.T) {
	w, meta := tinyWhat(), tinyMeta()
	w.Model.Drop = recspec.Drop{Item: true, Action: true, Absolute: true, Relative: true, Gap: true}
	meta.Surfaces, meta.Durations = nil, false
	if _, err := New(w, meta); err == nil || !strings.Contains(err.Error(), "what.model.drop_features switches off every feature") {
		t.Errorf("got %v", err)
	}
}

func TestPresetsBuild(t *testing.T) {
	for _, name := range recspec.Presets() {
		meta := tinyMeta()
		meta.VectorDim, meta.Items = 24, 8192
		m, err := New(preset(t, name), meta)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		t.Logf("%s: %d parameters", name, m.Size())
	}
}
