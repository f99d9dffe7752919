package checkpoints_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

// drawFrozenState returns a state with tensors of several types, constants and aliases.
func drawFrozenState(rng *rand.Rand) *checkpoints.State {
	st := &checkpoints.State{Step: 3, Own: &checkpoints.OwnState{Tree: "{}"}}
	for i := range 6 {
		st.Own.Model = append(st.Own.Model, drawTensor(rng, fmt.Sprint("w", i), rng.IntN(6), 3))
	}
	st.Own.Optimizer = append(st.Own.Optimizer, drawTensor(rng, checkpoints.OptimizerPrefix+"m", 7))
	all := byName([]checkpoints.RawTensor{drawTensor(rng, "a", 3), drawTensor(rng, "b"), drawTensor(rng, "base", checkpoints.SharedBytes)})
	st.Frozen = &checkpoints.Frozen{Aliases: map[string]string{"tied": "base", "x": "w2", "y": "w2"}, Source: &checkpoints.ConstantSource{
		Read: func(_ context.Context, want []checkpoints.Constant) (list []checkpoints.RawTensor, _ error) {
			for _, c := range want {
				list = append(list, all[c.Name])
			}
			return list, nil
		},
	}}
	for _, name := range []string{"a", "b", "base"} {
		c := all[name]
		sum := sha256.Sum256(c.Data)
		st.Frozen.Constants = append(st.Frozen.Constants, checkpoints.Constant{Name: name, Type: c.Type, Shape: c.Shape, SHA256: hex.EncodeToString(sum[:])})
	}
	return st
}

// TestModelFile: the streamed file has the bytes of the one that is written from memory, and is
// never whole if a file of the model is damaged.
func TestModelFile(t *testing.T) {
	ctx := t.Context()
	for seed := range uint64(6) {
		store, dir := mem.New(), ""
		var err error
		if seed == 0 {
			dir = mustSave(t, store, "", newTinyState(5)) // in several parts
		} else if dir, err = checkpoints.Write(ctx, store, "", drawFrozenState(rand.New(rand.NewPCG(seed, 0))), []byte("{}"), checkpoints.Manifest{}); err != nil {
			t.Fatal(err)
		}
		st, manifest, err := checkpoints.Load(ctx, store, dir)
		if err != nil {
			t.Fatal(err)
		}
		var want, got bytes.Buffer
		whole, err := checkpoints.WholeModel(ctx, store, dir, st)
		if err := errors.Join(err, checkpoints.WriteModel(&want, manifest.Provenance(), whole)); err != nil {
			t.Fatal(err)
		}
		from, err := checkpoints.ReadProvenance(bytes.NewReader(want.Bytes()), int64(want.Len()))
		if from != (checkpoints.Provenance{Job: st.Job.String(), State: st.Digest().String(), Step: st.Step}) {
			t.Errorf("the header names %+v: %v", from, err)
		}
		stream := func() error {
			got.Reset()
			f, err := checkpoints.OpenModelFile(ctx, store, dir)
			if err != nil {
				return err
			}
			if f.Size() != int64(want.Len()) {
				t.Errorf("seed %d: size %d, want %d", seed, f.Size(), want.Len())
			}
			return f.Copy(ctx, &got)
		}
		if err := stream(); err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
			t.Fatalf("seed %d: %d bytes, %v; want the %d of WriteModel", seed, got.Len(), err, want.Len())
		}
		for _, name := range listNames(t, store) {
			if !strings.HasSuffix(name, ".safetensors") || strings.Contains(name, "optimizer") {
				continue
			}
			good := slices.Clone(store.Bytes(name))
			for _, bad := range [][]byte{append(slices.Clone(good[:len(good)-1]), good[len(good)-1]^1), good[:len(good)-1]} {
				store.Set(name, bad)
				if err := stream(); !errors.Is(err, checkpoints.ErrCorrupt) || got.Len() >= want.Len() {
					t.Errorf("seed %d, damaged %s: %d of %d bytes, %v", seed, name, got.Len(), want.Len(), err)
				}
			}
			store.Set(name, good)
		}
	}
}
