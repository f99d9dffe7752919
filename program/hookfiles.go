package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// In a worker, the hooks of a script write to temporary folders. Their files belong to the state:
// whoever continues from it must have them, and may append to them. So a member keeps the changed
// files as outputs whenever it hands out its state, to a checkpoint or to a joining worker, and
// fetches them whenever it loads one. After the job, the driver fetches them too, and puts them
// into the script's own folders. trainers/attributes/written.py is the other side.
//
// All members write the same files, and any of them may be the only one that survives. So they all
// keep theirs, and none removes what another is uploading.

// hookPlaces are the folders of those outputs.
var hookPlaces = []string{"output_dir", "log_dir", "logger"}

// The folders in folders.own through which the files pass.
const (
	offeredFolder = callPrefix + "offered"
	fetchedFolder = callPrefix + "fetched"
)

func (p *Program) keepsHookFiles() bool {
	return p.options.What.Program.Script && p.options.UseStore != nil
}

// keepHookFiles stores the files that have changed. A failure of the store is left for the next
// call. The caller holds mu.
func (k *keeper) keepHookFiles(ctx context.Context) error {
	p := k.source.program
	if !p.keepsHookFiles() {
		return nil
	}
	call := p.folders.newCall(offeredFolder)
	if err := k.change(ctx, pyproc.OfferFilesRequest{Folder: call.path()}, nil); err != nil {
		return err
	}
	offered, err := scanFolder(p.folders.own, offeredFolder, skipNothing)
	if err != nil {
		call.dropFolder("the folder of the hooks' files", err)
	}
	call.addFiles(p.folders.own, offeredFolder, offered, offered.listChanged(k.keptFiles))
	call.hideNames(p.options.redactor)
	call.isShared = true
	call.keepFiles(ctx, p.options.UseStore, p.findRunNumber())
	if call.storeErr == nil {
		k.keptFiles = offered
	} else {
		p.note("keep the files of hooks: " + call.storeErr.Error())
		delete(call.dropped, call.storeErr)
	}
	k.objections = append(k.objections, call.listObjections()...)
	return nil
}

// fetchHookFiles gives a process that has loaded a state the files of its run. The caller holds mu.
func (k *keeper) fetchHookFiles(ctx context.Context) error {
	p := k.source.program
	if !p.keepsHookFiles() {
		return nil
	}
	call := p.folders.newCall(fetchedFolder)
	defer call.close()
	err := p.options.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) error {
		return FetchHookFiles(ctx, store, p.findRunNumber(), p.folders.own, fetchedFolder)
	})
	if err != nil { // the training goes on while a store is away
		p.note("read the files of hooks, which a hook that appends then begins again: " + err.Error())
	}
	return k.change(ctx, pyproc.PlaceFilesRequest{Folder: call.path()}, nil)
}

// FetchHookFiles copies the files that the hooks of a run have written into a folder of root.
func FetchHookFiles(ctx context.Context, store checkpoints.Store, run int, root *os.Root, folder string) error {
	files, err := outputs.ListOfRun(ctx, store, run)
	if err != nil {
		return err
	}
	for _, f := range files {
		if !isHookFile(f.Name) || f.IsOfOtherRun {
			continue
		}
		if err := fetchOutput(ctx, store, f.Name, root, path.Join(folder, f.Name)); err != nil {
			return fmt.Errorf("fetch the output %q: %w", f.Name, err)
		}
	}
	return nil
}

func isHookFile(name string) bool {
	place, _, _ := strings.Cut(name, "/")
	return slices.Contains(hookPlaces, place)
}

// fetchOutput lets everybody read its copy, since the program may run as another user. The folder
// of root is closed to others.
func fetchOutput(ctx context.Context, store checkpoints.Store, name string, root *os.Root, target string) error {
	body, err := outputs.Open(ctx, store, name)
	if err != nil {
		return err
	}
	defer body.Close()
	if err := root.MkdirAll(path.Dir(target), 0o755); err != nil {
		return err
	}
	for dir := path.Dir(target); dir != "."; dir = path.Dir(dir) {
		_ = root.Chmod(dir, 0o755) // despite the umask; Python reports a folder that it cannot read
	}
	_ = root.Remove(target) // of an earlier attempt
	file, err := root.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, body)
	return errors.Join(err, file.Chmod(0o644), file.Close())
}
