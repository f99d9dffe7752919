package checkpoints

import (
	"context"
	"errors"
	"fmt"
	"math"
)

// Copy copies the checkpoint in dir to the same directory of another store, with the shared
// constants that this store lacks. It holds one file in memory at a time. The manifest comes last,
// and stays only if the copy has been read back.
func Copy(ctx context.Context, from, to Store, dir string) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("copy checkpoint %s: %w", dir, err)
		}
	}()
	m, _, err := ReadManifest(ctx, from, dir)
	if err != nil {
		return err
	}
	shared, err := listShared(ctx, from, dir)
	if err != nil {
		return err
	}
	var names []string
	for _, name := range shared {
		if _, err := to.Stat(ctx, name); err != nil {
			names = append(names, name)
		}
	}
	for _, f := range m.Files {
		names = append(names, joinPath(dir, f.Name))
	}
	for _, name := range append(names, joinPath(dir, ManifestName)) {
		content, err := ReadObject(ctx, from, name, math.MaxInt64-1)
		if err != nil {
			return err
		}
		if err := WriteObject(ctx, to, name, content, false); err != nil {
			return err
		}
	}
	if err := errors.Join(Verify(ctx, to, dir)...); err != nil {
		return errors.Join(err, to.Delete(ctx, joinPath(dir, ManifestName)))
	}
	return nil
}
