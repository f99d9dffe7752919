package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

const s3Scheme = "s3://"

func (o *Options) isRemote(input string) bool { return o.OpenStore != nil && place.IsS3(input) }

// fetched has local copies of the inputs on S3, as BUCKET/KEY. All listed objects first become
// empty files, so that the rules for local files choose among them. The copies do not lie below the
// output, whose folders DuckDB would take for columns if they have names such as day=1.
type fetched struct {
	dir     *scratch.Dir            // nil without such inputs
	objects map[string]remoteObject // by the path of the copy
}

type remoteObject struct {
	store checkpoints.Store
	checkpoints.Info
}

// fetchInputs replaces the options that name objects by the paths of copies.
func (f *fetched) fetchInputs(ctx context.Context, o *Options, more ...*string) (err error) {
	inputs := append([]*string{&o.Items, &o.Vectors, &o.Requests}, more...)
	for i := range o.Sources {
		inputs = append(inputs, &o.Sources[i])
	}
	if inputs = slices.DeleteFunc(inputs, func(input *string) bool { return !o.isRemote(*input) }); len(inputs) == 0 {
		return nil
	}
	if f.dir, err = scratch.CreateTemp("ringleader-inputs-"); err != nil {
		return err
	}
	f.objects, o.copies = map[string]remoteObject{}, *f
	var local []string
	stores := map[string]checkpoints.Store{}
	for _, input := range inputs {
		bucket, key, _ := strings.Cut(strings.TrimPrefix(*input, s3Scheme), "/")
		if stores[bucket] == nil {
			if stores[bucket], err = o.OpenStore(ctx, s3Scheme+bucket); err != nil {
				return err
			}
			defer stores[bucket].Close()
		}
		root := filepath.Join(f.dir.Path, bucket)
		if err := f.outlineObjects(ctx, stores[bucket], root, key); err != nil {
			return fmt.Errorf("%s: %w", *input, err)
		}
		*input = filepath.Join(root, key)
		local = append(local, *input)
	}
	paths, err := findFiles(local...)
	if err != nil {
		return err
	}
	return f.fillCopies(ctx, paths)
}

// outlineObjects creates an empty file below root for each object of listObjects.
func (f *fetched) outlineObjects(ctx context.Context, store checkpoints.Store, root, key string) error {
	objects, err := listObjects(ctx, store, key)
	if err != nil {
		return err
	}
	// A folder comes before the object that stands for it.
	for _, o := range slices.Backward(objects) {
		path, err := filepath.Join(root, o.Name), checkpoints.CheckName(o.Name)
		if o.Size == 0 && (err != nil || isDir(path)) {
			continue
		}
		if err == nil {
			err = cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600))
		}
		if err == nil {
			f.objects[path] = remoteObject{store, o}
		} else if mayMatch(splitPath("/"+key), splitPath(o.Name)) {
			return err
		}
	}
	return nil
}

// listObjects lists what a key may name as an object, a folder or a pattern, and what refuseTables
// looks for above it.
func listObjects(ctx context.Context, store checkpoints.Store, key string) (objects []checkpoints.Info, err error) {
	if err := checkpoints.CheckPrefix(key); err != nil {
		return nil, err
	}
	list := store.List
	if s, ok := store.(interface {
		ListAll(context.Context, string) ([]checkpoints.Info, error)
	}); ok {
		list = s.ListAll // an odd name must not hide a part of the log
	}
	prefix := key[:strings.IndexAny(key+"*", "*?[")]
	if prefix == key && checkpoints.CheckName(key) == nil {
		if o, err := store.Stat(ctx, key); err == nil {
			objects = append(objects, o)
		} else if !errors.Is(err, checkpoints.ErrNotExist) && !errors.Is(err, checkpoints.ErrDenied) {
			return nil, err
		}
		prefix += "/"
	}
	if len(objects) == 0 || objects[0].Size == 0 {
		below, err := list(ctx, prefix)
		if err != nil {
			return nil, err
		}
		objects = append(objects, below...)
	}
	for dir := prefix; dir != ""; {
		dir, _ = filepath.Split(strings.TrimSuffix(dir, "/"))
		for pattern := range tables {
			folder, _, _ := strings.Cut(pattern, "/")
			marks, err := store.List(ctx, dir+folder+"/")
			if err != nil && !errors.Is(err, checkpoints.ErrDenied) {
				return nil, err
			}
			objects = append(objects, marks...)
		}
	}
	return objects, nil
}

// fillCopies downloads the objects of some paths.
func (f *fetched) fillCopies(ctx context.Context, paths []string) error {
	var total int64
	for _, path := range paths {
		total += f.objects[filepath.Clean(path)].Size
	}
	transfer := progress.NewTransfer(ctx, "fetching the inputs", total)
	for _, path := range paths {
		o := f.objects[filepath.Clean(path)]
		body, err := o.store.Open(ctx, o.Name)
		if err != nil {
			return err
		}
		file, err := os.Create(path)
		if err == nil {
			_, err = io.Copy(io.MultiWriter(file, transfer), body)
			err = errors.Join(err, file.Close())
		}
		if err := errors.Join(err, body.Close()); err != nil {
			return fmt.Errorf("copy %s to %s (TMPDIR): %w", path, os.TempDir(), err)
		}
	}
	return nil
}

// nameObjects replaces the paths of copies in a text by the URLs of their objects.
func (f *fetched) nameObjects(text string) string {
	if f.dir == nil {
		return text
	}
	return strings.ReplaceAll(text, f.dir.Path+"/", s3Scheme)
}

// close removes the copies, and returns the error of their reader with the names of the objects.
func (f *fetched) close(err error) error {
	if f.dir == nil {
		return err
	}
	if err != nil {
		err = &rewordedError{err, f.nameObjects(err.Error())}
	}
	return errors.Join(err, f.dir.Remove())
}

type rewordedError struct {
	cause error
	text  string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }
