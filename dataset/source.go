package dataset

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/dataset/internal/contextio"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// Dir is a local folder as a Source.
type Dir string

// URL returns file:// and the folder's path.
func (d Dir) URL() string { return "file://" + filepath.ToSlash(string(d)) }

// Open opens a file of the folder.
func (d Dir) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if !filepath.IsLocal(name) {
		return nil, fmt.Errorf("file %q: want a name inside the folder", name)
	}
	return os.Open(filepath.Join(string(d), filepath.FromSlash(name)))
}

// fetchFile reads a file of the data set, and compares its size and checksum with dataset.json.
func fetchFile(ctx context.Context, src Source, f File) ([]byte, error) {
	// The memory grows while data arrives, so that a wrong size cannot reserve too much.
	var raw bytes.Buffer
	raw.Grow(int(min(f.Size, maxReserved)))
	if err := copyFile(ctx, &raw, src, f); err != nil {
		return nil, fmt.Errorf("fetch %s: %w", f.Name, err)
	}
	return raw.Bytes(), nil
}

// fetchTable fetches and verifies a Parquet file of the data set.
func fetchTable(ctx context.Context, src Source, f File) (*table.Table, error) {
	raw, err := fetchFile(ctx, src, f)
	if err != nil {
		return nil, err
	}
	return table.Open(f.Name, raw)
}

// copyFile copies a file of the data set, and compares its size and checksum with dataset.json.
func copyFile(ctx context.Context, to io.Writer, src Source, f File) (err error) {
	body, err := src.Open(ctx, f.Name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, body.Close()) }()
	h := sha256.New()
	if isItemFile(f.Name) { // the others are small, and many are read at a time
		to = io.MultiWriter(to, progress.NewTransfer(ctx, "reading "+f.Name, f.Size))
	}
	size, err := io.Copy(io.MultiWriter(to, h), contextio.NewReader(ctx, io.LimitReader(body, f.Size+1)))
	if err != nil {
		return err
	}
	switch sum := h.Sum(nil); {
	case size < f.Size:
		return fmt.Errorf("truncated: %d bytes, want %d according to %s", size, f.Size, MetaName)
	case size > f.Size:
		return fmt.Errorf("larger than the %d bytes in %s", f.Size, MetaName)
	case hex.EncodeToString(sum) != f.SHA256:
		return fmt.Errorf("sha256 %x, want %s according to %s: the file has changed or is damaged", sum, f.SHA256, MetaName)
	}
	return nil
}

// withMappedFile fetches a file of the data set to a temporary file in dir, which has no name, and
// calls use with the mapped file. So the file may be larger than the memory. If dir is empty, the
// file is in the system's folder for temporary files, or in memory if that folder is read-only.
func withMappedFile(ctx context.Context, src Source, f File, dir string, use func(raw []byte) error) (err error) {
	temp, err := os.CreateTemp(dir, buildPrefix)
	if dir == "" && err != nil {
		raw, err := fetchFile(ctx, src, f)
		if err != nil {
			return err
		}
		return use(raw)
	}
	if err != nil {
		return fmt.Errorf("fetch %s: %w", f.Name, err)
	}
	defer func() { err = errors.Join(err, temp.Close()) }()
	err = os.Remove(temp.Name())
	if err == nil {
		err = copyFile(ctx, temp, src, f)
	}
	if err != nil {
		return fmt.Errorf("fetch %s: %w", f.Name, err)
	}
	if f.Size == 0 {
		return use(nil) // an empty file cannot be mapped
	}
	raw, err := unix.Mmap(int(temp.Fd()), 0, int(f.Size), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return fmt.Errorf("map %s: %w", f.Name, err)
	}
	return errors.Join(use(raw), unix.Munmap(raw))
}

// maxReserved limits the memory that is reserved for a file before its data arrives.
const maxReserved = 64 << 20
