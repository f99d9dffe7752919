package curves

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// A run without a checkpoint leaves its number to the next one, so the files of one number may be
// those of several runs, each with its own nonce. Their order says nothing: a worker that was
// suspended may store its file last. The number belongs to the run whose nonce the checkpoints
// record. Until there is a checkpoint, it belongs to the run that made its first step last.

// readOwnFiles is readFiles for several stored runs, without the files of other runs that have had
// their numbers. Few stores have such files, so it reads on until it meets one, and then starts
// again. begin returns the function that gets the files of one such pass.
func readOwnFiles(ctx context.Context, runs []StoredRun, began time.Time, begin func() func([]event)) (damage, _ error) {
	owners := make([][]string, len(runs)) // the nonces of each run; nil: no rival is known
	for i, use := 0, begin(); i < len(runs); i++ {
		stored, firstSteps := runs[i], map[string]float64{}
		more, err := readFiles(ctx, stored.Store, stored.Run, began, func(events []event) {
			switch {
			case stored.Run == 0 || len(events) == 0 || events[0].nonce == "":
			case owners[i] == nil:
				noteFirstStep(firstSteps, events)
			case slices.Contains(owners[i], events[0].nonce):
				events[0].nonce = owners[i][0] // so that they do not end each other's curves
			default:
				return
			}
			use(events)
		})
		if err != nil {
			return nil, err
		}
		damage = cmp.Or(more, damage)
		if len(firstSteps) > 1 {
			if owners[i], err = chooseOwners(ctx, stored, firstSteps); err != nil {
				return nil, err
			}
			i, use, damage = -1, begin(), nil
		}
	}
	return damage, nil
}

// noteFirstStep keeps the earliest time in a file under its nonce.
func noteFirstStep(times map[string]float64, file []event) {
	for _, e := range file {
		if known, isKnown := times[file[0].nonce]; !isKnown || e.time < known {
			times[file[0].nonce] = e.time
		}
	}
}

// chooseOwners returns the nonce of the run that a number belongs to, among those in firstSteps.
// There are several if attempts at the same run began at the same time, and each has a checkpoint.
func chooseOwners(ctx context.Context, stored StoredRun, firstSteps map[string]float64) (owners []string, _ error) {
	origins, err := readOrigins(ctx, stored)
	if err != nil {
		return nil, err
	}
	latestFirst := slices.SortedFunc(maps.Keys(firstSteps), func(a, b string) int {
		return cmp.Or(cmp.Compare(firstSteps[b], firstSteps[a]), cmp.Compare(a, b))
	})
	for _, nonce := range latestFirst {
		if o := origins[nonce]; o != nil && (owners == nil || o.IsSameRun(origins[owners[0]])) {
			owners = append(owners, nonce)
		}
	}
	if owners == nil {
		return latestFirst[:1], nil
	}
	return owners, nil
}

// readOrigins returns the readable origins of a run's checkpoints, by nonce. A reader may have
// access only to the curves.
func readOrigins(ctx context.Context, stored StoredRun) (map[string]*checkpoints.Origin, error) {
	files, err := stored.Store.List(ctx, "step-")
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return nil, err
	}
	origins := map[string]*checkpoints.Origin{}
	for _, f := range checkpoints.FindAmong(files) {
		if !f.Committed {
			continue
		}
		origin, err := checkpoints.ReadOrigin(ctx, stored.Store, f.Dir)
		if errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, err
		}
		for _, o := range origin.ListWriters() {
			if o != nil && o.Run == stored.Run {
				origins[o.Nonce] = o
			}
		}
	}
	return origins, nil
}
