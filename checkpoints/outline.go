package checkpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// OutlineName is the file of a checkpoint that has its Outline. Training does not need the file, so
// the manifest does not list it, and all versions write the same manifest for one state.
const OutlineName = "outline.json"

// Outline is what forks and exports must know about a program beside its state. Checkpoints of
// earlier versions have none.
type Outline struct {
	// Beginning says how a program with its own optimizer began. Only the program reads it.
	Beginning json.RawMessage `json:"beginning,omitempty"`
	// The other fields say how the model's state_dict() differs from its tensors and their aliases.
	Renamed []string    `json:"renamed,omitempty"` // tensors that it has only under an alias
	Extra   []RawTensor `json:"extra,omitempty"`   // results of get_extra_state()
	Lacking []string    `json:"lacking,omitempty"` // entries that no checkpoint has
}

// IsZero tells whether the outline says nothing.
func (o Outline) IsZero() bool {
	return len(o.Beginning)+len(o.Renamed)+len(o.Extra)+len(o.Lacking) == 0
}

func writeOutline(ctx context.Context, store Store, dir string, o Outline) error {
	if o.IsZero() {
		return nil
	}
	file := struct {
		Outline
		Sum string `json:"sum"` // as in a manifest
	}{Outline: o}
	b, err := encodeWithSum("outline", &file, &file.Sum)
	if err != nil {
		return err
	}
	return WriteObject(ctx, store, joinPath(dir, OutlineName), b, false)
}

func readOutline(ctx context.Context, store Store, dir string) (o Outline, err error) {
	name := joinPath(dir, OutlineName)
	b, err := object.ReadOptional(ctx, store, name, maxSmall)
	if errors.Is(err, ErrNotExist) {
		return o, nil
	}
	if err == nil && (!hasValidSum(b) || json.Unmarshal(b, &o) != nil) {
		err = fmt.Errorf("%s: %w: its bytes do not match its own checksum", name, ErrCorrupt)
	}
	return o, err
}

// ReadFrozen returns what Load leaves out of the checkpoint in dir. Its Source reads from the
// store, which must stay open meanwhile. Errors are those of Load.
func ReadFrozen(ctx context.Context, store Store, dir string) (*Frozen, error) {
	x, err := readIndex(ctx, store, dir)
	if err != nil {
		return nil, fmt.Errorf("read model: %w", err)
	}
	outline, err := readOutline(ctx, store, dir)
	if err != nil {
		return nil, fmt.Errorf("read model: %w", err)
	}
	read := func(ctx context.Context, wanted []Constant) (tensors []RawTensor, err error) {
		files := groupConstants(dir, x.Constants)
		for _, name := range slices.Sorted(maps.Keys(groupConstants(dir, wanted))) {
			found, err := readConstants(ctx, store, name, files[name], true)
			if err != nil {
				return nil, fmt.Errorf("read model: %w", err)
			}
			tensors = append(tensors, found...)
		}
		return slices.DeleteFunc(tensors, func(t RawTensor) bool {
			return !slices.ContainsFunc(wanted, func(c Constant) bool { return c.Name == t.Name })
		}), nil
	}
	return &Frozen{Constants: x.Constants, Aliases: x.Aliases, Outline: outline, Source: &ConstantSource{Read: read}}, nil
}

// StateDict is WholeModel with the entries that the model's state_dict() has in PyTorch, as far as
// a checkpoint can give them: see ObjectToPartialModel.
func StateDict(ctx context.Context, store Store, dir string, st *State) (tensors []RawTensor, err error) {
	if tensors, err = WholeModel(ctx, store, dir, st); err != nil {
		return nil, err
	}
	o, err := readOutline(ctx, store, dir)
	tensors = slices.DeleteFunc(tensors, func(t RawTensor) bool { return slices.Contains(o.Renamed, t.Name) })
	return append(tensors, o.Extra...), err
}
