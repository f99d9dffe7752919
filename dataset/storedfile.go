package dataset

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
)

// StoredFile is a file whose bytes, unlike those of a File, are part of the digest.
type StoredFile struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
}

func (f StoredFile) file() File { return File{Name: f.Name, Size: f.Size, SHA256: f.SHA256} }

// DescribeFile returns the size and the checksum of a file in the folder of a data set.
func DescribeFile(dir, name string) (StoredFile, error) {
	f, err := describeFile(dir, name)
	return StoredFile{name, f.Size, f.SHA256}, err
}

// Fetch reads a file, and compares it with its size and checksum.
func Fetch(ctx context.Context, src Source, f StoredFile) ([]byte, error) {
	return fetchFile(ctx, src, f.file())
}

// Source returns where the files of the data set are.
func (d *Dataset) Source() Source {
	if tables, ok := d.src.(tablesSource); ok {
		return tables.Source
	}
	return d.src
}

// ShareFile gives the folder of a new data set a file of another one. That is a hard link where the
// file system allows it, and otherwise a copy. Either way it outlives the other data set.
func ShareFile(ctx context.Context, from Source, dir string, f StoredFile) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	path := filepath.Join(dir, filepath.FromSlash(f.Name))
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	if folder, isLocal := findFolder(from); isLocal {
		original := filepath.Join(folder, filepath.FromSlash(f.Name))
		info, err := os.Lstat(original)
		if err == nil && info.Mode().IsRegular() && info.Size() == f.Size && os.Link(original, path) == nil {
			return nil
		}
	}
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	if err := errors.Join(copyFile(ctx, out, from, f.file()), out.Close()); err != nil {
		return fmt.Errorf("copy %s: %w", f.Name, err)
	}
	return nil
}

func findFolder(src Source) (folder string, isLocal bool) {
	if dir, ok := src.(Dir); ok {
		return string(dir), true
	}
	u, err := url.Parse(src.URL())
	if err != nil || u.Scheme != "file" {
		return "", false
	}
	return filepath.FromSlash(u.Path), true
}

// CopyWithoutRanking writes a copy of the data set to an empty folder, but no ranking requests.
func (d *Dataset) CopyWithoutRanking(ctx context.Context, dir string) error {
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return fmt.Errorf("out %s: the folder is not empty", dir)
	}
	m := d.meta
	for _, f := range slices.Concat(m.Files, m.growthFiles()) {
		if err := ShareFile(ctx, d.src, dir, StoredFile{f.Name, f.Size, f.SHA256}); err != nil {
			return err
		}
	}
	m.Ranking = nil
	m.Version = m.layoutVersion()
	if err := m.setDigest(); err != nil {
		return err
	}
	return m.writeFile(dir)
}

// Decoded has the sections of bytes into which a file was decoded. Do not write to them.
type Decoded struct {
	Sections [][]byte
	mapping  *mapping // nil: the sections are on the heap
}

// leastCached is the size of the smallest file whose decoded form is worth a file of the cache.
const leastCached = 64 << 10

// Decode returns the result of decode for a file. The cache keeps it for all processes of the
// machine, and for all data sets that share the file. form tells apart the ways to decode one file.
func (d *Dataset) Decode(
	ctx context.Context, f StoredFile, form string, sections int, decode func(raw []byte) ([][]byte, error),
) (*Decoded, error) {
	fetchAndDecode := func() ([][]byte, error) {
		raw, err := Fetch(ctx, d.src, f)
		if err != nil {
			return nil, err
		}
		return decode(raw)
	}
	if f.Size < leastCached {
		all, err := fetchAndDecode()
		return &Decoded{Sections: all}, err
	}
	name := f.SHA256[:2*contentBytes] + "-" + form + flatSuffix
	mp, err := flatFile{d.cacheDir, name, sections, func(write func(...[]byte) error) error {
		all, err := fetchAndDecode()
		if err != nil {
			return err
		}
		return write(all...)
	}}.open(ctx)
	if err != nil {
		return nil, err
	}
	return &Decoded{mp.sections, mp}, nil
}

// Close unmaps the sections.
func (d *Decoded) Close() error { return d.mapping.close() }

// NumbersOf returns a section as numbers, in the same memory.
func NumbersOf[T any](section []byte) []T { return numbersOf[T](section) }
