package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/cluster/local"
)

// outcome is the part of a run's result that must not depend on the cluster.
type outcome struct {
	digest string                      // of the final state
	files  map[string]string           // SHA-256 of each file with tensors of the final checkpoint
	losses map[ringleader.Step]float64 // of the steps that workers reported
}

// inspectRun verifies all checkpoints of a run, except the damaged ones, and which users the run
// has trained. It returns the outcome.
func (c *chaos) inspectRun(ctx context.Context, dir string, report *local.Report, damaged map[string]bool) (*outcome, error) {
	store, name, err := c.opener.Stores.OpenRun(ctx, report.Checkpoint)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	if err := errors.Join(checkpoints.Verify(ctx, store, name)...); err != nil {
		return nil, fmt.Errorf("final checkpoint: %w", err)
	}
	m, _, err := checkpoints.ReadManifest(ctx, store, name)
	if err != nil {
		return nil, err
	}
	if err := verifyCheckpoints(ctx, store, damaged); err != nil {
		return nil, err
	}
	losses, err := runs.ReadLosses(dir, m.Step)
	if err != nil {
		return nil, err
	}
	out := &outcome{digest: m.State.String(), files: map[string]string{}, losses: map[ringleader.Step]float64{}}
	for _, l := range losses {
		out.losses[l.Step] = l.Loss
	}
	for _, f := range m.Files {
		if filepath.Ext(f.Name) == ".safetensors" {
			out.files[f.Name] = f.SHA256
		}
	}
	_, err = runs.AuditUsers(ctx, c.opener, report.Checkpoint, "", io.Discard)
	return out, err
}

// verifyCheckpoints reads all committed checkpoints of a store, except the damaged ones.
func verifyCheckpoints(ctx context.Context, store checkpoints.Store, damaged map[string]bool) error {
	found, err := checkpoints.List(ctx, store, "")
	if err != nil {
		return err
	}
	var wrong []error
	for _, f := range found {
		if f.Committed && !damaged[f.Dir] {
			wrong = append(wrong, checkpoints.Verify(ctx, store, f.Dir)...)
		}
	}
	return errors.Join(wrong...)
}

// compareRun returns the differences between a run and the undisturbed run.
func (c *chaos) compareRun(
	ctx context.Context, dir string, report *local.Report, damaged map[string]bool, want *outcome,
) (wrong []string) {
	got, err := c.inspectRun(ctx, dir, report, damaged)
	if err != nil {
		wrong = append(wrong, err.Error())
	}
	if got != nil {
		wrong = append(wrong, got.compareTo(want)...)
	}
	return wrong
}

func (o *outcome) compareTo(undisturbed *outcome) (wrong []string) {
	switch {
	case o.digest != undisturbed.digest:
		wrong = append(wrong, fmt.Sprintf("state digest %s, undisturbed %s", o.digest, undisturbed.digest))
	case !maps.Equal(o.files, undisturbed.files):
		wrong = append(wrong, fmt.Sprintf("files %v, undisturbed %v", o.files, undisturbed.files))
	}
	// A worker that is killed does not report its last step. Most steps are reported.
	if len(o.losses) < len(undisturbed.losses)/2 {
		wrong = append(wrong, fmt.Sprintf("only %d of %d losses", len(o.losses), len(undisturbed.losses)))
	}
	for _, step := range slices.Sorted(maps.Keys(o.losses)) {
		if got, want := o.losses[step], undisturbed.losses[step]; got != want {
			return append(wrong, fmt.Sprintf("step %d: loss %v, undisturbed %v", step, got, want))
		}
	}
	return wrong
}
