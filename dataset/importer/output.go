package importer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/filemodes"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// output is the folder of a new data set. The import works inside of this folder, because the
// folder may be a mounted volume, and files can only be renamed within a file system.
type output struct {
	dir     string
	created bool         // by this import
	work    *scratch.Dir // files of DuckDB, and the data set until it is complete
	modes   filemodes.Modes
}

// workName is the directory in the output folder in which an import works.
const workName = ".import"

// published lists the files and folders of a data set in the order in which they appear. Readers
// look for dataset.MetaName first, so it comes last.
var published = slices.Concat([]string{dataset.SequencesDir, dataset.ItemsName, dataset.VectorsName, dataset.PopularityName}, optional, []string{dataset.MetaName})

// optional lists those that a data set may lack.
var optional = []string{dataset.RequestsDir, dataset.GrowthDir, dataset.LeaveOneOutDir, dataset.RecentName}

// WriteToFolder moves the data set that write makes in a temporary directory into an empty folder.
// It may be repeated after a kill.
func WriteToFolder(folder string, modes filemodes.Modes, write func(dir string) (dataset.Meta, error)) (meta dataset.Meta, err error) {
	out, err := openOutput(folder, modes)
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, out.close(err == nil)) }()
	if meta, err = write(out.dataDir()); err != nil {
		return meta, err
	}
	return meta, out.publish()
}

// openOutput creates the folder, or checks that an existing one is empty. It removes the files of
// an import that was killed there.
func openOutput(dir string, modes filemodes.Modes) (_ *output, err error) {
	o := &output{dir: dir, modes: modes}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		o.created = true
	}
	if err := atomicfile.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("out: %w", err)
	}
	o.work, err = scratch.Create(filepath.Join(dir, workName))
	if errors.Is(err, scratch.ErrInUse) {
		return nil, fmt.Errorf("out %s: another import is writing to this folder", dir)
	} else if err != nil {
		return nil, fmt.Errorf("out: %w", err)
	}
	if err := o.checkEmpty(); err != nil {
		return nil, errors.Join(err, o.close(false))
	}
	return o, nil
}

// checkEmpty refuses a folder with files of the user. A volume may have a lost+found.
func (o *output) checkEmpty() error {
	entries, err := os.ReadDir(o.dir)
	if err != nil {
		return fmt.Errorf("out: %w", err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if o.work.Abandoned && !slices.Contains(names, dataset.MetaName) {
		if err := o.removePublished(); err != nil {
			return fmt.Errorf("out: remove the files of an import that was killed: %w", err)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(published, name) })
	}
	for _, name := range names {
		if name != workName && name != "lost+found" {
			return fmt.Errorf("out %s: the folder is not empty, it has %s: want a new folder", o.dir, name)
		}
	}
	return nil
}

// dataDir returns the folder in which the data set is written.
func (o *output) dataDir() string { return filepath.Join(o.work.Path, "data") }

// publish moves the complete data set to its place, durably. The files are durable already, see
// dataset.Seal. A folder that the user has made keeps its own modes.
func (o *output) publish() error {
	err := o.modes.ApplyToTree(o.dataDir())
	if err == nil && o.created {
		err = o.modes.Apply(o.dir)
	}
	if err != nil {
		return err
	}
	for _, name := range published {
		err := os.Rename(filepath.Join(o.dataDir(), name), filepath.Join(o.dir, name))
		if slices.Contains(optional, name) && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = atomicfile.SyncDir(o.dir)
		}
		if err != nil {
			return errors.Join(err, o.removePublished())
		}
	}
	return nil
}

func (o *output) removePublished() error {
	var err error
	for _, name := range slices.Backward(published) {
		err = errors.Join(err, os.RemoveAll(filepath.Join(o.dir, name)))
	}
	return err
}

// close removes the working files, and after a failure also the folder if the import created it.
func (o *output) close(succeeded bool) error {
	err := o.work.Remove()
	if o.created && !succeeded {
		err = errors.Join(err, os.Remove(o.dir))
	}
	return err
}
