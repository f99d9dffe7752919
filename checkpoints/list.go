package checkpoints

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader"
)

// Found is a directory with the name of a checkpoint. Its content is not verified.
type Found struct {
	Dir       string // relative to the root of the store
	Step      ringleader.Step
	Committed bool // it has a manifest: its writing was completed
}

// stepDir matches the names that Dir returns.
var stepDir = regexp.MustCompile(`^step-(\d{8,18})-[0-9a-f]{8}$`)

// parseDir returns the step in the name of a checkpoint's directory.
func parseDir(dir string) (ringleader.Step, bool) {
	match := stepDir.FindStringSubmatch(path.Base(dir))
	if match == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(match[1], 10, 64)
	return ringleader.Step(n), err == nil
}

// List finds the checkpoints in and below a directory ("" is the root of the store), newest first.
func List(ctx context.Context, store Store, under string) ([]Found, error) {
	objects, err := store.List(ctx, joinPath(under, ""))
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	return FindAmong(objects), nil
}

// FindAmong returns the checkpoints in a listing of a store, newest first.
func FindAmong(objects []Info) (found []Found) {
	at := map[string]int{}
	for _, o := range objects {
		dir, file := path.Split(o.Name)
		dir = strings.TrimSuffix(dir, "/")
		step, ok := parseDir(dir)
		if !ok {
			continue
		}
		if _, ok := at[dir]; !ok {
			at[dir] = len(found)
			found = append(found, Found{Dir: dir, Step: step})
		}
		if file == ManifestName {
			found[at[dir]].Committed = true
		}
	}
	slices.SortFunc(found, func(a, b Found) int {
		return cmp.Or(cmp.Compare(b.Step, a.Step), cmp.Compare(b.Dir, a.Dir))
	})
	return found
}

// LoadNewest loads the newest good checkpoint and returns the reasons why it skipped newer ones.
// dir names either one checkpoint or a directory with checkpoints in and below it ("" is the root
// of the store). If the named checkpoint is damaged, LoadNewest tries the ones beside it with
// earlier steps. Without a good checkpoint the error is ErrNotExist. A failure of the store is an
// error, and no reason to load an older checkpoint. The caller checks that the checkpoint belongs
// to the right job.
func LoadNewest(ctx context.Context, store Store, dir string) (*State, *Manifest, []error, error) {
	var st *State
	var m *Manifest
	skipped, err := ReadNewest(ctx, store, dir, func(dir string) (err error) {
		st, m, err = Load(ctx, store, dir)
		return err
	})
	return st, m, skipped, err
}

// ReadNewest is like LoadNewest, but calls read in place of Load. It goes on to an older checkpoint
// as long as the error of read is damage.
func ReadNewest(ctx context.Context, store Store, dir string, read func(dir string) error) (skipped []error, err error) {
	candidates, err := listCandidates(ctx, store, strings.Trim(dir, "/"))
	if err != nil {
		return nil, err
	}
	return ReadFirst(candidates, read)
}

// ReadFirst is like ReadNewest, but tries the given checkpoints in their order.
func ReadFirst(candidates []Found, read func(dir string) error) (skipped []error, err error) {
	for _, f := range candidates {
		err := read(f.Dir)
		if !IsDamage(err) {
			return skipped, err
		}
		if !f.Committed {
			err = fmt.Errorf("%s: its writing was never completed: %w", f.Dir, ErrNotExist)
		}
		skipped = append(skipped, err)
	}
	return skipped, fmt.Errorf("find a good checkpoint: %w", errors.Join(append([]error{ErrNotExist}, skipped...)...))
}

// listCandidates lists the checkpoints that dir stands for, in the order in which LoadNewest tries
// them.
func listCandidates(ctx context.Context, store Store, dir string) ([]Found, error) {
	step, named := parseDir(dir)
	if !named {
		// A copy with another name, or a store that was opened at a checkpoint.
		_, err := store.Stat(ctx, joinPath(dir, ManifestName))
		if err == nil {
			return []Found{{Dir: dir, Committed: true}}, nil
		} else if !errors.Is(err, ErrNotExist) {
			return nil, fmt.Errorf("find checkpoint: %w", err)
		}
		return List(ctx, store, dir)
	}
	parent := strings.TrimSuffix(dir, path.Base(dir))
	beside, err := List(ctx, store, parent)
	// A caller that may not list can still load the checkpoint that it names.
	if err != nil && !errors.Is(err, ErrDenied) {
		return nil, err
	}
	candidates := []Found{{Dir: dir, Step: step, Committed: true}}
	for _, f := range beside {
		if f.Step < step && f.Dir == parent+path.Base(f.Dir) {
			candidates = append(candidates, f)
		}
	}
	return candidates, nil
}

// IsDamage reports whether err is about the content of a checkpoint and not about the store or the
// call.
func IsDamage(err error) bool {
	return (errors.Is(err, ErrCorrupt) || errors.Is(err, ErrNotExist)) && !errors.Is(err, ErrUnavailable) &&
		!errors.Is(err, ErrDenied)
}

// Delete removes a checkpoint, the manifest first, so that an interrupted deletion leaves no
// checkpoint that looks complete. A file that cannot be deleted does not keep the others. Deleting
// again finishes the work. Shared constants go with the last checkpoint that refers to them. Files
// that people have put into its directory stay.
func Delete(ctx context.Context, store Store, dir string) error {
	dir = strings.Trim(dir, "/")
	if _, ok := parseDir(dir); !ok {
		return fmt.Errorf("delete checkpoint %q: want a directory named step-<step>-<digest>", dir)
	}
	objects, err := listFiles(ctx, store, dir)
	if err != nil {
		return fmt.Errorf("delete checkpoint: %w", err)
	}
	shared, _ := listShared(ctx, store, dir) // without a readable index, the shared files stay
	if err := store.Delete(ctx, joinPath(dir, ManifestName)); err != nil {
		return fmt.Errorf("delete checkpoint: %w", err)
	}
	var errs []error
	for _, o := range objects {
		if !IsFile(o.Name) || path.Dir(o.Name) != dir {
			continue
		}
		err := store.Delete(ctx, o.Name)
		if errs = append(errs, err); errors.Is(err, ErrUnavailable) || ctx.Err() != nil {
			break
		}
	}
	if err = errors.Join(errs...); err == nil {
		err = deleteShared(ctx, store, dir, shared)
	}
	if err != nil {
		return fmt.Errorf("delete checkpoint: %w", err)
	}
	return nil
}

// listFiles lists the files of a checkpoint. If the store does not allow listings, the names come
// from the manifest.
func listFiles(ctx context.Context, store Store, dir string) ([]Info, error) {
	objects, err := store.List(ctx, dir+"/")
	if !errors.Is(err, ErrDenied) {
		return objects, err
	}
	m, _, manifestErr := ReadManifest(ctx, store, dir)
	switch {
	case errors.Is(manifestErr, ErrNotExist):
		return nil, nil // the checkpoint was deleted before
	case manifestErr != nil:
		return nil, err
	}
	for _, f := range m.Files {
		objects = append(objects, Info{Name: joinPath(dir, f.Name)})
	}
	return append(objects, Info{Name: joinPath(dir, ConstantsName)}, Info{Name: joinPath(dir, OriginName)}), nil
}

// IsDir reports whether the last element of a path is the name of a checkpoint's directory.
func IsDir(name string) bool { _, ok := parseDir(name); return ok }

// StepOfDir returns the step in the name of a checkpoint's directory, and false for another name.
func StepOfDir(name string) (ringleader.Step, bool) { return parseDir(name) }

// partName matches the names that modelFile and optimizerFile return.
var partName = regexp.MustCompile(`^(model|optimizer)-\d{5,}-of-\d{5,}\.safetensors$`)

// IsFile reports whether a path is that of a checkpoint's own file in a checkpoint's directory.
func IsFile(name string) bool {
	fixed := []string{ManifestName, IndexName, JobName, TreeName, PositionsName, ValidationsName, OutlineName, OriginName, ConstantsName}
	return IsDir(path.Dir(name)) && (slices.Contains(fixed, path.Base(name)) || partName.MatchString(path.Base(name)))
}
