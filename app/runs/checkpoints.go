package runs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// ListedCheckpoint is the manifest of a checkpoint in short.
type ListedCheckpoint struct {
	Step        ringleader.Step `json:"step"`
	StateDigest string          `json:"state_digest,omitempty"`
	JobDigest   string          `json:"job_digest,omitempty"`
	Bytes       int64           `json:"bytes"`
	Files       int             `json:"files"`
	Written     time.Time       `json:"written,omitzero"`
	Directory   string          `json:"directory"`
	Error       string          `json:"error,omitempty"` // says why the manifest is unreadable
}

// RunCheckpoint is a listed checkpoint with its runs and its score.
type RunCheckpoint struct {
	ListedCheckpoint
	// Runs are the numbers of the store's runs that have written the checkpoint.
	Runs []int `json:"runs,omitempty"`
	// Only the checkpoints of the named run have a metric, and one of them is its best.
	Metric string   `json:"metric,omitempty"`
	Value  *float64 `json:"value,omitempty"`
	Best   bool     `json:"best,omitempty"`
	// BestOf has the numbers of the other runs whose best checkpoint it is.
	BestOf []int `json:"best_of,omitempty"`
}

// ListRunCheckpoints reads the manifests in the store of a run, newest step first, with their runs
// and scores. The checkpoints of the store's other runs come last. number selects a run of the
// store, and 0 the one that the name means.
func ListRunCheckpoints(ctx context.Context, stores open.Stores, runURL string, number int) ([]RunCheckpoint, error) {
	warn := stores.Warn
	if number != 0 {
		warn = nil // what the store's own name means does not matter
	}
	run, err := stores.FindRun(ctx, runURL, warn)
	if err != nil {
		return nil, err
	}
	defer run.Store.Close()
	run.SelectNumber(number)
	stored, writers := run.ListStored()
	manifests, err := listManifests(ctx, run.Store, stored)
	if err != nil {
		return nil, err
	}
	list := make([]RunCheckpoint, len(manifests))
	byDirectory := map[string]*RunCheckpoint{}
	for i, c := range manifests {
		list[i] = RunCheckpoint{ListedCheckpoint: c, Runs: writers[c.Directory]}
		byDirectory[c.Directory] = &list[i]
	}
	ranked, _, _ := run.ListBest(ctx) // many jobs have no metric
	for place, r := range ranked {
		c := byDirectory[r.Dir]
		c.Metric = r.Metric
		c.Best = place == 0
		if !math.IsInf(r.Value, 0) && !math.IsNaN(r.Value) { // JSON has no such numbers
			c.Value = &r.Value
		}
	}
	for dir, numbers := range run.FindBestOfOthers(ctx) {
		byDirectory[dir].BestOf = numbers
	}
	return list, nil
}

func listManifests(ctx context.Context, store checkpoints.Store, found []checkpoints.Found) ([]ListedCheckpoint, error) {
	found, err := selectCommitted(store, found)
	if err != nil {
		return nil, err
	}
	var list []ListedCheckpoint
	for _, f := range found {
		c := ListedCheckpoint{Step: f.Step, Directory: f.Dir}
		m, _, err := checkpoints.ReadManifest(ctx, store, f.Dir)
		if errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, open.WithStoreCode(err)
		} else if err != nil {
			c.Error = err.Error()
		} else {
			c.StateDigest, c.JobDigest, c.Files, c.Written = m.State.String(), m.Job.String(), len(m.Files), m.Volatile.Time.UTC()
			c.Step = m.Step
			for _, file := range m.Files {
				c.Bytes += file.Size
			}
		}
		list = append(list, c)
	}
	return list, nil
}

// selectCommitted returns the checkpoints that have a manifest. An empty list is an error.
func selectCommitted(store checkpoints.Store, found []checkpoints.Found) ([]checkpoints.Found, error) {
	found = slices.DeleteFunc(found, func(f checkpoints.Found) bool { return !f.Committed })
	if len(found) == 0 {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("no checkpoint under %s", store.URL()))
	}
	return found, nil
}

// VerifyCheckpoints compares the files of a checkpoint with its manifest. Of a run, it verifies the
// newest checkpoint, or all. Undamaged checkpoints are listed on out. The error names all damaged
// ones.
func VerifyCheckpoints(ctx context.Context, stores open.Stores, runURL string, all bool, out io.Writer) error {
	run, err := stores.Names().Resolve(ctx, runstore.Request{Name: runURL, Warn: stores.Warn})
	if err != nil {
		return err
	}
	store := run.Store
	defer store.Close()
	run.WarnOfDoubt(stores.Warn)
	found := run.Checkpoints
	if all && run.IsStore {
		found = run.ListAll()
	}
	found, err = selectCommitted(store, found)
	if err != nil {
		return err
	}
	if !all {
		found = found[:1]
	}
	var damaged []error
	for _, f := range found {
		dir := f.Dir
		if ctx.Err() != nil {
			damaged = append(damaged, ctx.Err())
			break
		}
		checkpointURL, began := open.JoinURL(store.URL(), dir), time.Now()
		problems := checkpoints.Verify(ctx, store, dir)
		if len(problems) == 0 {
			problems = checkpoints.VerifyConstants(ctx, store, dir)
		}
		if len(problems) > 0 {
			damaged = append(damaged, fmt.Errorf("%s: %w", checkpointURL, errors.Join(problems...)))
		} else if _, err := fmt.Fprintf(out, "%s: all files match the manifest (%.1f s)\n", checkpointURL, time.Since(began).Seconds()); err != nil {
			return err
		}
	}
	return open.WithStoreCode(errors.Join(damaged...))
}
