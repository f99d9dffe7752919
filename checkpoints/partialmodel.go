package checkpoints

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/objection"
)

// ObjectToPartialModel returns the objections to one file with the model of the checkpoint in dir,
// if it would lack entries of state_dict(). hasOwnState says that the program has its own optimizer
// and has made a step. Each version that writes origins then also writes an outline, so one that is
// missing has been lost, as in a partial copy.
func ObjectToPartialModel(ctx context.Context, store Store, dir string, hasOwnState bool) ([]objection.Objection, error) {
	o, err := readOutline(ctx, store, dir)
	if err != nil {
		return nil, err
	}
	if len(o.Lacking) > 0 {
		return []objection.Objection{objection.PartialModel.Object(
			fmt.Sprintf("the file lacks %d entries of state_dict(), first %q: they are sparse, jagged or no tensors, or a hook computes them", len(o.Lacking), o.Lacking[0]),
			"a function export and checkpoint export --dir can write them")}, nil
	}
	if !hasOwnState {
		return nil, nil
	}
	if _, err = store.Stat(ctx, joinPath(dir, OutlineName)); !errors.Is(err, ErrNotExist) {
		return nil, nil
	}
	if _, err = store.Stat(ctx, joinPath(dir, OriginName)); err != nil {
		return nil, nil
	}
	return []objection.Objection{objection.PartialModel.Object(
		fmt.Sprintf("the checkpoint's %s is missing, so the file lacks any extra state of the model", OutlineName),
		"copy the whole checkpoint")}, nil
}
