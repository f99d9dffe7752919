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
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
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

func TestProgramKeepsTheNumbersOfItsData(t *testing.T) {
	was := dataset.Inputs{Origin: "first", Types: []string{"view", "buy"}}
	recorded, err := json.Marshal(was)
	noError(t, err)
	c, w := &Checkpoint{Manifest: &checkpoints.Manifest{Inputs: recorded}}, job.What{Program: job.Program{File: "a.py"}}
	waiving := Opener{Waivers: objection.OfFlags([]string{"other-import"})}
	for _, now := range []struct {
		dataset.Inputs
		isRefused bool
	}{
		{dataset.Inputs{Origin: "first", Types: []string{"view", "buy", "share"}}, false},
		{dataset.Inputs{Origin: "first", Types: []string{"buy", "view"}}, true},
		{dataset.Inputs{Origin: "second", Types: was.Types}, true},
	} {
		if _, err := opener.CheckInputs(t.Context(), c, w, &now.Inputs, model.RowsByName); (objection.List(err) != nil) != now.isRefused {
			t.Errorf("%+v: %v", now, err)
		}
		if _, err := waiving.CheckInputs(t.Context(), c, w, &now.Inputs, model.RowsByName); err != nil {
			t.Errorf("%+v with a waiver: %v", now, err)
		}
	}
}
