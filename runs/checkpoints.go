package runs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/checkpoints"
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

// ListCheckpoints reads the manifests of a run, newest step first.
func ListCheckpoints(ctx context.Context, opener backends.Opener, runURL string) ([]ListedCheckpoint, error) {
	store, dir, err := opener.OpenRun(ctx, runURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	if checkpoints.IsDir(dir) { // it stands among the others of its run, unlike a renamed copy
		dir = ""
	}
	return listManifests(ctx, store, dir, opener.Warn)
}

func listManifests(ctx context.Context, store checkpoints.Store, dir string, warn io.Writer) ([]ListedCheckpoint, error) {
	found, err := findCommitted(ctx, store, dir, warn)
	if err != nil {
		return nil, err
	}
	var list []ListedCheckpoint
	for _, f := range found {
		c := ListedCheckpoint{Step: f.Step, Directory: f.Dir}
		m, _, err := checkpoints.ReadManifest(ctx, store, f.Dir)
		if errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, backends.WithStoreCode(err)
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

// findCommitted lists the checkpoints that have a manifest, newest first. An empty list is an
// error.
func findCommitted(ctx context.Context, store checkpoints.Store, dir string, warn io.Writer) ([]checkpoints.Found, error) {
	found, err := backends.ListRun(ctx, store, dir, warn)
	if err != nil {
		return nil, backends.WithStoreCode(fmt.Errorf("run %s: %w", store.URL(), err))
	}
	found = slices.DeleteFunc(found, func(f checkpoints.Found) bool { return !f.Committed })
	if len(found) == 0 {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("no checkpoint under %s", store.URL()))
	}
	return found, nil
}

// VerifyCheckpoints compares the files of a checkpoint with its manifest. Of a run, it verifies the
// newest checkpoint, or all. Undamaged checkpoints are listed on out. The error names all damaged
// ones.
func VerifyCheckpoints(ctx context.Context, opener backends.Opener, runURL string, all bool, out io.Writer) error {
	store, dir, err := opener.OpenRun(ctx, runURL)
	if err != nil {
		return err
	}
	defer store.Close()
	found, err := findCommitted(ctx, store, dir, opener.Warn)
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
		checkpointURL, began := backends.JoinURL(store.URL(), dir), time.Now()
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
	return backends.WithStoreCode(errors.Join(damaged...))
}
