package importer

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/contextio"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// WriteToStore copies the data set that write makes in a temporary directory into an empty store.
func WriteToStore(ctx context.Context, store checkpoints.Store, write func(dir string) (dataset.Meta, error)) (meta dataset.Meta, err error) {
	found, err := store.List(ctx, "")
	if err != nil {
		return meta, err
	}
	if len(found) > 0 {
		return meta, fmt.Errorf("store %s has %d objects; want an empty one", store.URL(), len(found))
	}
	temp, err := scratch.CreateTemp("ringleader-import-")
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, temp.Remove()) }()
	dir := filepath.Join(temp.Path, "data")
	if meta, err = write(dir); err != nil {
		return meta, err
	}
	return meta, uploadDir(ctx, store, dir)
}

// uploadDir copies the files of a data set into a store. Readers look for dataset.MetaName first,
// so this file is copied last.
func uploadDir(ctx context.Context, store checkpoints.Store, dir string) error {
	var files []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		return err
	}
	last := filepath.Join(dir, dataset.MetaName)
	files = append(slices.DeleteFunc(files, func(file string) bool { return file == last }), last)
	for _, file := range files {
		if err := uploadFile(ctx, store, dir, file); err != nil {
			return fmt.Errorf("upload %s to %s: %w", file, store.URL(), err)
		}
	}
	return nil
}

func uploadFile(ctx context.Context, store checkpoints.Store, dir, file string) error {
	name, err := filepath.Rel(dir, file)
	if err != nil {
		return err
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close() // the file is only read
	h := sha256.New()
	size, err := io.Copy(h, contextio.NewReader(ctx, f))
	if err != nil {
		return err
	}
	return store.Put(ctx, filepath.ToSlash(name), f, size, h.Sum(nil), false)
}
