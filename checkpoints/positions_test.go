package checkpoints_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

// TestPositions: the positions of a stream are in the digest, and in a checkpoint of version 5.
func TestPositions(t *testing.T) {
	want := []checkpoints.Position{{Pass: 1, Place: 2, Offset: 3, Hash: 4}, {Place: 1, Offset: 1 << 40}}
	store, st := mem.New(), newTinyState(7)
	without := st.Digest()
	st.Scalars.Positions = checkpoints.PackPositions(want)
	dir := mustSave(t, store, "", st)
	loaded, m, err := checkpoints.Load(t.Context(), store, dir)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := loaded.Scalars.Positions.List(); err != nil || !slices.Equal(got, want) {
		t.Errorf("positions %v, %v; want %v", got, err, want)
	}
	if text := store.Bytes(dir + "/manifest.json"); !bytes.Contains(text, []byte(`"version": 5`)) {
		t.Errorf("manifest of another version than 5:\n%s", text)
	}
	want[1].Offset++
	if st.Scalars.Positions = checkpoints.PackPositions(want); m.State == without || m.State == st.Digest() {
		t.Errorf("digest %s, also with no or other positions", m.State)
	}
}
