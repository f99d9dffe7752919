package runstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// A run that has lost its final checkpoint looks unfinished if one of its checkpoints was spared,
// and no later pruning would take that one. So the file checkpoints.PrunedName lists such runs.
// Even if its list is empty, the file shows that the store has lost runs.

const maxPrunedBytes = 64 << 20

// prunedRun is an entry of that file.
type prunedRun struct {
	Run         int      `json:"run"`
	Nonce       string   `json:"nonce,omitempty"`
	Checkpoints []string `json:"checkpoints"` // that it has left
}

func readPruned(ctx context.Context, store checkpoints.Store) (runs []prunedRun, _ error) {
	text, err := checkpoints.ReadObject(ctx, store, checkpoints.PrunedName, maxPrunedBytes)
	if errors.Is(err, checkpoints.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &runs); err != nil {
		return nil, fmt.Errorf("read %s: %w: %w; you can safely remove the file", checkpoints.PrunedName, checkpoints.ErrCorrupt, err)
	}
	return runs, nil
}

// mayBePruned reports whether a store may have lost whole runs.
func mayBePruned(ctx context.Context, store checkpoints.Store) bool {
	_, err := store.Stat(ctx, checkpoints.PrunedName)
	return !errors.Is(err, checkpoints.ErrNotExist)
}

// wasPruned reports whether a run is on record, and has stored nothing new since.
func wasPruned(recorded []prunedRun, r *Run) bool {
	return r.Origin != nil && slices.ContainsFunc(recorded, func(old prunedRun) bool {
		isNew := func(c Checkpoint) bool { return !slices.Contains(old.Checkpoints, c.Dir) }
		return old.Run == r.Number() && old.Nonce == r.Origin.Nonce && !slices.ContainsFunc(r.Checkpoints, isNew)
	})
}

// recordPruned updates the file before the deletions, and again after them.
func (p *Pruning) recordPruned(ctx context.Context, isDone bool) error {
	isSpared := map[string]bool{}
	for _, c := range p.Checkpoints {
		isSpared[c.Directory] = c.Spared != ""
	}
	// A pruning that keeps more runs than the one before leaves the entries of those runs.
	runs := slices.DeleteFunc(append([]prunedRun{}, p.recorded...), func(old prunedRun) bool {
		return slices.ContainsFunc(p.oldRuns, func(r *Run) bool { return r.Number() == old.Run })
	})
	for _, r := range p.oldRuns {
		entry := prunedRun{Run: r.Number(), Nonce: r.Origin.Nonce}
		for _, c := range r.Checkpoints {
			if isSpared[c.Dir] || !isDone && !r.IsComplete() {
				entry.Checkpoints = append(entry.Checkpoints, c.Dir)
			}
		}
		staysComplete := r.IsComplete() && isSpared[r.Newest().Dir]
		if len(entry.Checkpoints) > 0 && !staysComplete {
			runs = append(runs, entry)
		}
	}
	if reflect.DeepEqual(runs, p.recorded) { // which is nil without a file
		return nil
	}
	text, _ := json.Marshal(runs) // numbers and texts always have JSON
	if err := checkpoints.WriteObject(ctx, p.store, checkpoints.PrunedName, text, false); err != nil {
		return err
	}
	p.recorded = runs
	return nil
}
