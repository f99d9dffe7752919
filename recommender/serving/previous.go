package serving

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
)

// previousVectors reads the users of an earlier generation in the order of the data set. The zero
// value has no users.
type previousVectors struct {
	Manifest
	data  dataset.Meta // whose order the users have
	store checkpoints.Store
	note  func(string)
	next  int  // index of the next file
	part  part // the part that is being read
	at    int  // index of the next row in part
}

// vector is the vector of a user, with the hash of the model's input.
type vector struct {
	input  uint64
	halves []uint16
}

// openPrevious finds the generation from which vectors may be copied, if there is one.
func (x *export) openPrevious(ctx context.Context) (*previousVectors, error) {
	if err := x.checkStore(ctx, x.Out); err != nil {
		return nil, err
	}
	if x.From != x.Out {
		if err := x.checkStore(ctx, x.From); err != nil {
			return nil, err
		}
	}
	if x.Full {
		return &previousVectors{}, nil
	}
	m, err := AsOf(ctx, x.From, x.AsOfMS)
	if checkpoints.IsDamage(err) {
		if errors.Is(err, checkpoints.ErrCorrupt) {
			x.Note(fmt.Sprintf("all vectors are computed, since the earlier generation is damaged: %v", err))
		}
		return &previousVectors{}, nil
	}
	if err != nil {
		return nil, err
	}
	if m.Numerics != x.id.Numerics {
		x.Note(fmt.Sprintf("all vectors are computed, since the earlier generation is of numerics class %s, and this run of %s", m.Numerics, x.id.Numerics))
		return &previousVectors{}, nil
	}
	return &previousVectors{Manifest: *m, data: x.Data.Meta(), store: x.From, note: x.Note}, nil
}

// checkStore refuses a store with vectors of another model, unless all vectors are computed again.
func (x *export) checkStore(ctx context.Context, store checkpoints.Store) error {
	current, err := ReadManifest(ctx, store, "")
	if err == nil {
		err = current.checkSameModel(&x.id)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, checkpoints.ErrNotExist) && store == x.Out:
		return nil // this run writes the first generation
	case !errors.Is(err, ErrOther) && !errors.Is(err, checkpoints.ErrCorrupt):
		return fmt.Errorf("%s: %w", store.URL(), err)
	case x.Full:
		return nil
	}
	return fmt.Errorf("%s: %w; one store holds vectors of one model: only a full run may replace them",
		store.URL(), err)
}

// readVectors returns the vectors of the users from first to last in the order of the data set.
// Later calls must ask for later users.
func (v *previousVectors) readVectors(ctx context.Context, first, last string) (map[string]vector, error) {
	rows := map[string]vector{}
	for {
		for ; v.at < len(v.part.ids); v.at++ {
			id := v.part.ids[v.at]
			if v.data.CompareUsers(id, last) > 0 {
				return rows, nil
			}
			if v.data.CompareUsers(id, first) >= 0 {
				rows[id] = vector{v.part.inputs[v.at], v.part.vector(v.at)}
			}
		}
		if more, err := v.openNextPart(ctx); err != nil || !more {
			return rows, err
		}
	}
}

// openNextPart reads the next part. It skips damaged parts: their users are computed again.
func (v *previousVectors) openNextPart(ctx context.Context) (bool, error) {
	for v.next < len(v.Files) {
		f := v.Files[v.next]
		v.next++
		if !strings.HasPrefix(f.Name, usersPrefix) {
			continue
		}
		p, _, err := readVerifiedPart(ctx, v.store, v.Generation+"/"+f.Name, f.SHA256, v.Dim)
		if err == nil {
			v.part, v.at = *p, 0
			return true, nil
		}
		if !checkpoints.IsDamage(err) {
			return false, err
		}
		v.note(fmt.Sprintf("the users of a damaged part are computed again: %v", err))
	}
	return false, nil
}
