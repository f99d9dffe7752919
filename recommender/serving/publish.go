package serving

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// writeManifest writes the manifest of a generation after all of its files. It keeps an existing
// manifest with the same files.
func (x *export) writeManifest(ctx context.Context, m *Manifest) (*Manifest, error) {
	err := x.putManifest(ctx, m.Generation+"/"+ManifestName, m, true)
	if !errors.Is(err, checkpoints.ErrExist) {
		return m, err
	}
	there, err := ReadManifest(ctx, x.Out, m.Generation)
	if err == nil && slices.Equal(there.Files, m.Files) && there.Listing == m.Listing {
		return there, nil
	}
	if err != nil && !errors.Is(err, checkpoints.ErrCorrupt) {
		return nil, err
	}
	return m, x.putManifest(ctx, m.Generation+"/"+ManifestName, m, false)
}

func (x *export) putManifest(ctx context.Context, name string, m *Manifest, ifAbsent bool) error {
	text, err := m.encodeJSON()
	if err != nil {
		return err
	}
	return checkpoints.WriteObject(ctx, x.Out, name, text, ifAbsent)
}

// publishGeneration makes a complete generation the current one, unless a later generation of the
// same model is current.
func (x *export) publishGeneration(ctx context.Context, m *Manifest) (bool, error) {
	current, err := ReadManifest(ctx, x.Out, "")
	switch {
	case errors.Is(err, checkpoints.ErrNotExist) || errors.Is(err, checkpoints.ErrCorrupt):
	case err != nil:
		return false, err
	case x.isOlderThan(current):
		x.Note(fmt.Sprintf("%s still names the later generation %s, because --as-of is earlier; the new files are stored beside it",
			ManifestName, current.Generation))
		return false, nil
	}
	return true, x.putManifest(ctx, ManifestName, m, false)
}

// isOlderThan tells whether the current generation must stay, because it knows a later time.
func (x *export) isOlderThan(current *Manifest) bool {
	if x.meta.ErasedUsers() > current.ErasedUsers && x.AsOfMS >= x.meta.LastMS {
		return false // a newer data set ends earlier if an erased user had the last action
	}
	return current.checkSameModel(&x.id) == nil && current.AsOfMS > x.AsOfMS
}
