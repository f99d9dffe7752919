package releases

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
)

// TestPruneEveryRecordedStore prunes each store of each earlier release. A store with one run must
// lose nothing, and no store may lose the checkpoints that its name means.
func TestPruneEveryRecordedStore(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.tar.gz")
	noError(t, err)
	deleted := 0
	for _, archive := range archives {
		for _, dir := range findStores(t, unpack(t, strings.TrimSuffix(filepath.Base(archive), ".tar.gz"))) {
			deleted += pruneRecordedStore(t, dir)
		}
	}
	if deleted == 0 {
		t.Error("no store had an old run")
	}
}

func findStores(t *testing.T, root string) []string {
	stores := map[string]bool{}
	noError(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if dir := filepath.Dir(path); filepath.Base(path) == checkpoints.ManifestName && checkpoints.IsDir(filepath.Base(dir)) {
			stores[filepath.Dir(dir)] = true
		}
		return err
	}))
	return slices.Sorted(maps.Keys(stores))
}

// pruneRecordedStore returns the number of files that are gone.
func pruneRecordedStore(t *testing.T, dir string) (deleted int) {
	ctx := t.Context()
	store, err := open.Stores{}.OpenStore(ctx, dir)
	noError(t, err)
	defer store.Close()
	files, err := store.List(ctx, "")
	noError(t, err)
	before, err := runstore.Read(ctx, store)
	noError(t, err)
	plan, err := runstore.PlanPruning(ctx, store, 1)
	noError(t, err)
	noError(t, plan.Delete(ctx))
	for _, f := range files {
		if _, err := store.Stat(ctx, f.Name); err == nil {
			continue
		}
		deleted++
		if folder := filepath.Dir(f.Name); !checkpoints.IsDir(folder) || before.FindResult().Has(folder) {
			t.Errorf("%s has lost %s", dir, f.Name)
		}
	}
	after, err := runstore.Read(ctx, store)
	noError(t, err)
	if former, present := before.FindResult().Newest().Dir, after.FindResult().Newest().Dir; present != former {
		t.Errorf("%s stands for %s instead of %s", dir, present, former)
	}
	return deleted
}
