package checkpoints_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

func drawTensor(rng *rand.Rand, name string, shape ...int) checkpoints.RawTensor {
	types := []safetensors.DType{safetensors.F32, safetensors.BF16, safetensors.Bool, safetensors.I64}
	t := checkpoints.RawTensor{Name: name, Type: types[rng.IntN(len(types))], Shape: append([]int{}, shape...)}
	t.Data = make([]byte, checkpoints.Constant{Type: t.Type, Shape: shape}.Bytes())
	for i := range t.Data {
		t.Data[i] = byte(rng.Uint32())
	}
	return t
}

func byName(tensors []checkpoints.RawTensor) map[string]checkpoints.RawTensor {
	named := map[string]checkpoints.RawTensor{}
	for _, t := range tensors {
		named[t.Name] = t
	}
	return named
}

// TestOwnState: random states pass through a checkpoint and through Pack unchanged, and their
// digests tell them apart.
func TestOwnState(t *testing.T) {
	digests := map[ringleader.Digest]bool{}
	for seed := range uint64(50) {
		rng, store := rand.New(rand.NewPCG(seed, 0)), mem.New()
		st := &checkpoints.State{Step: 3, Exponents: []int8{1, 2}, Own: &checkpoints.OwnState{
			Model:     []checkpoints.RawTensor{drawTensor(rng, "step", rng.IntN(5), 3), drawTensor(rng, "b")},
			Optimizer: []checkpoints.RawTensor{drawTensor(rng, checkpoints.OptimizerPrefix+"m", 7)},
			Tree:      `{"rate": 1}`,
		}}
		dir, err := checkpoints.Write(t.Context(), store, "", st, []byte("{}"), checkpoints.Manifest{})
		if err != nil || len(checkpoints.Verify(t.Context(), store, dir)) > 0 {
			t.Fatal(err, checkpoints.Verify(t.Context(), store, dir))
		}
		loaded, _, err := checkpoints.Load(t.Context(), store, dir)
		if err != nil {
			t.Fatal(err)
		}
		file, err := loaded.Own.Pack()
		if err != nil {
			t.Fatal(err)
		}
		got, err := checkpoints.UnpackOwnState(io.NewSectionReader(file, 0, file.Size()), file.Size())
		if err != nil || !reflect.DeepEqual(byName(got.Model), byName(st.Own.Model)) ||
			!reflect.DeepEqual(got.Optimizer, st.Own.Optimizer) || got.Tree != st.Own.Tree {
			t.Fatalf("seed %d: %+v, %v; want %+v", seed, got, err, st.Own)
		}
		digests[loaded.Digest()] = true
		loaded.Own.Tree += " "
		digests[loaded.Digest()] = true
	}
	if len(digests) != 100 {
		t.Errorf("%d digests of 100 states", len(digests))
	}
}

// TestConstants: a large constant is written once, is verified and exported with each checkpoint,
// and goes with the last one that refers to it. Training needs none.
func TestConstants(t *testing.T) {
	ctx, store, rng := t.Context(), mem.New(), rand.New(rand.NewPCG(1, 0))
	all := []checkpoints.RawTensor{drawTensor(rng, "small", 3), drawTensor(rng, "base", 1<<18), drawTensor(rng, "thaws", 1<<18)}
	var constants []checkpoints.Constant
	for _, c := range all {
		sum := sha256.Sum256(c.Data)
		constants = append(constants, checkpoints.Constant{Name: c.Name, Type: c.Type, Shape: c.Shape, SHA256: hex.EncodeToString(sum[:])})
	}
	reads := map[string]int{}
	source := &checkpoints.ConstantSource{Read: func(_ context.Context, want []checkpoints.Constant) ([]checkpoints.RawTensor, error) {
		reads[want[0].Name]++
		return []checkpoints.RawTensor{byName(all)[want[0].Name]}, nil
	}}
	var dirs []string
	for step, n := range []int{3, 3, 2} {
		st := checkpoints.Start(1, []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}})
		st.Step = ringleader.Step(step)
		st.Frozen = &checkpoints.Frozen{Constants: constants[:n], Aliases: map[string]string{"tied": "base"}, Source: source}
		dir, err := checkpoints.Write(ctx, store, "", st, []byte("{}"), checkpoints.Manifest{})
		if err != nil {
			t.Fatal(err)
		}
		dirs = append(dirs, dir)
	}
	if reads["base"] != 1 || reads["small"] != 3 || !bytes.Contains(store.Bytes(dirs[0]+"/manifest.json"), []byte(`"version": 2`)) {
		t.Errorf("reads %v; want one of a large constant, and a manifest that earlier versions read", reads)
	}
	listShared := func() []checkpoints.Info {
		files, _ := store.List(ctx, checkpoints.SharedFolder+"/")
		return files
	}
	for i, want := range []int{2, 1} {
		if err := checkpoints.Delete(ctx, store, dirs[i]); err != nil || len(listShared()) != want {
			t.Fatalf("%v, %v; want %d shared files", listShared(), err, want)
		}
	}
	st, _, _ := checkpoints.Load(ctx, store, dirs[2])
	whole, err := checkpoints.WholeModel(ctx, store, dirs[2], st)
	if got := byName(whole); err != nil || len(got) != 4 || !slices.Equal(got["tied"].Data, all[1].Data) {
		t.Fatalf("%d tensors, %v; want w, small, base and tied", len(got), err)
	}
	name := listShared()[0].Name
	damaged := slices.Clone(store.Bytes(name))
	damaged[len(damaged)-1] ^= 1
	store.Set(name, damaged)
	if problems := checkpoints.VerifyConstants(ctx, store, dirs[2]); len(problems) != 1 || !errors.Is(problems[0], checkpoints.ErrCorrupt) {
		t.Errorf("problems %v; want the damaged file", problems)
	}
	if _, _, err := checkpoints.Load(ctx, store, dirs[2]); err != nil {
		t.Error(err)
	}
}
