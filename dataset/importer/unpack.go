package importer

import (
	"archive/zip"
	"bytes"
	"compress/bzip2"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/dataset/internal/contextio"
)

// Values of sourceFile.compression. DuckDB has these names, except for otherPacker: it cannot read
// such files.
const (
	uncompressed = "uncompressed"
	gzipped      = "gzip"
	zstandard    = "zstd"
	otherPacker  = "other"
)

var errDamaged = errors.New("the compressed file is damaged or incomplete")

// packers are the compressions that the import can read, with the first bytes of their files.
var packers = []struct {
	magic, compression string
	unpack             func(*os.File) (io.ReadCloser, error)
}{
	{"\x1f\x8b", gzipped, func(f *os.File) (io.ReadCloser, error) { return gzip.NewReader(f) }},
	{"\x28\xb5\x2f\xfd", zstandard, func(f *os.File) (io.ReadCloser, error) {
		z, err := zstd.NewReader(f, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	}},
	{"BZh", otherPacker, func(f *os.File) (io.ReadCloser, error) { return io.NopCloser(bzip2.NewReader(f)), nil }},
	{"PK\x03\x04", otherPacker, unpackZip},
}

// unpackZip opens the only file of an archive. A Mac adds hidden files.
func unpackZip(f *os.File) (io.ReadCloser, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	archive, err := zip.NewReader(f, info.Size())
	if err == nil {
		archive.File = slices.DeleteFunc(archive.File, func(f *zip.File) bool {
			return f.FileInfo().IsDir() || isHidden(f.Name) || strings.HasPrefix(f.Name, "__MACOSX/")
		})
	}
	if err != nil || len(archive.File) != 1 {
		return nil, errors.New("want a zip archive with one file: unpack other archives, and save a spreadsheet as CSV")
	}
	return archive.File[0].Open()
}

// openText opens a file, and unpacks it if its first bytes are those of a packer. Reads fail when
// ctx has ended.
func openText(ctx context.Context, path string) (text io.ReadCloser, compression string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, "", err
	}
	if !info.Mode().IsRegular() {
		return nil, "", errors.New("want a file: the import reads its sources several times, so it cannot read a pipe")
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, "", err
	}
	text, compression = file, uncompressed
	magic := make([]byte, 4)
	n, _ := file.ReadAt(magic, 0) // later reads return the error
	for _, p := range packers {
		if bytes.HasPrefix(magic[:n], []byte(p.magic)) {
			content, err := p.unpack(file)
			if err != nil {
				return nil, "", errors.Join(err, file.Close())
			}
			text, compression = &unpacked{content, file}, p.compression
			break
		}
	}
	return struct {
		io.Reader
		io.Closer
	}{contextio.NewReader(ctx, text), text}, compression, nil
}

// unpacked is the text of a compressed file.
type unpacked struct {
	io.ReadCloser
	file *os.File
}

func (u *unpacked) Close() error { return errors.Join(u.ReadCloser.Close(), u.file.Close()) }

// checkCompressed reads compressed files to their ends. DuckDB takes a file that was cut off for a
// complete one.
func checkCompressed(ctx context.Context, calls []readCall) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(runtime.GOMAXPROCS(0))
	for _, c := range calls {
		for _, f := range c.files {
			if f.compression == uncompressed {
				continue
			}
			g.Go(func() error {
				if err := readToEnd(ctx, f.path); err != nil {
					return fmt.Errorf("%s: %w: %w", f.path, errDamaged, err)
				}
				return nil
			})
		}
	}
	return g.Wait()
}

func readToEnd(ctx context.Context, path string) error {
	text, _, err := openText(ctx, path)
	if err != nil {
		return err
	}
	defer text.Close() // the file is only read
	_, err = io.Copy(io.Discard, text)
	return err
}
