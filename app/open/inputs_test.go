package open

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/job"
)

// TestStartsAndForksCheckInputs changes what a checkpoint says that its model has read.
func TestStartsAndForksCheckInputs(t *testing.T) {
	spec, err := job.Default("tiny")
	noError(t, err)
	spec.What.Data, spec.What.Steps = t.TempDir(), 10
	_, err = synth.Write(spec.What.Data, synth.Options{Users: 200, Items: 20, Seed: 1})
	noError(t, err)
	other, err := synth.Write(t.TempDir(), synth.Options{Users: 10, Items: 20, Seed: 2})
	noError(t, err)
	m, err := opener.PinData(t.Context(), &spec)
	noError(t, err)
	var params []checkpoints.Tensor
	for _, x := range m.Tensors() {
		params = append(params, checkpoints.Tensor{Name: x.Name, Shape: x.Shape, Data: make([]float32, x.Len())})
	}
	for name, c := range map[string]struct {
		change      func(*dataset.Inputs)
		start, fork string // a part of the refusal; empty: none
	}{
		"same":      {func(*dataset.Inputs) {}, "", ""},
		"vectors":   {func(in *dataset.Inputs) { in.Space = other.Space }, "other item vectors", "other item vectors"},
		"durations": {func(in *dataset.Inputs) { in.Durations = !in.Durations }, "--duration", "--duration"},
		"order":     {func(in *dataset.Inputs) { slices.Reverse(in.Types) }, "", "--start-from maps them"},
		"new name":  {func(in *dataset.Inputs) { in.Types[0] = "former" }, "", "(new: "},
	} {
		was, err := opener.readInputs(t.Context(), spec.What)
		noError(t, err)
		c.change(was)
		inputs, err := json.Marshal(was)
		noError(t, err)
		text, err := job.Canonical(spec)
		noError(t, err)
		store, err := opener.Stores.OpenStore(t.Context(), t.TempDir())
		noError(t, err)
		defer store.Close()
		_, err = checkpoints.Write(t.Context(), store, "", checkpoints.Start(spec.What.Digest(), params), text, checkpoints.Manifest{Inputs: inputs})
		noError(t, err)

		check := func(reader string, err error, want string) {
			if (err != nil) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s, %s: %v; want %q", name, reader, err, want)
			}
		}
		next := spec
		next.What.Steps = 20
		_, err = (Starter{Opener: opener}).FindResume(t.Context(), next, store.URL(), true, io.Discard)
		check("fork", err, c.fork)
		next.What.Start.From = store.URL()
		_, err = opener.PinData(t.Context(), &next)
		check("start", err, c.start)
	}
}
