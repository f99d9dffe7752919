package runstore

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
)

// Retire deletes a checkpoint that a job's retention has given up, unless another run has written
// it too or a mark lists it. own is the job's origin, and may be nil. If the checkpoint stays,
// Retire says why.
//
// It reads the checkpoint's origin at the last moment, because the job's leader cannot know what
// other clusters have written since the job began.
func Retire(ctx context.Context, store checkpoints.Store, dir string, own *checkpoints.Origin) (whyKept string, _ error) {
	recorded, err := checkpoints.ReadOrigin(ctx, store, dir)
	switch {
	case checkpoints.IsDamage(err):
		whyKept = "its origin is damaged, so it may be another run's"
	case err != nil:
		return "", err
	case recorded.IsShared() || !recorded.IsSameRun(own):
		whyKept = "another run has written it"
	}
	if whyKept == "" {
		if whyKept, err = findMark(ctx, store, dir); err != nil {
			return "", err
		}
	}
	if whyKept == "" {
		return "", checkpoints.Delete(ctx, store, dir)
	}
	// A leader names each directory twice, so this job may have deleted it already.
	_, err = store.Stat(ctx, path.Join(dir, checkpoints.ManifestName))
	if errors.Is(err, checkpoints.ErrNotExist) {
		return "", nil
	}
	return whyKept, err
}

// findMark returns why a mark keeps a checkpoint from retention, or an empty text.
func findMark(ctx context.Context, store checkpoints.Store, dir string) (why string, _ error) {
	marks, err := kept.Read(ctx, store)
	if errors.Is(err, checkpoints.ErrDenied) {
		return "", nil // workers need not be allowed to list, and their leader spares kept jobs
	}
	for _, m := range marks {
		if m.Problem != nil || slices.Contains(m.Checkpoints, dir) {
			return m.Explain(), nil
		}
	}
	return "", err
}
