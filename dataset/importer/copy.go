package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// copiesDir has copies of files that DuckDB cannot read. A copy has the path of the original below
// this directory, because folders such as day=2024-03-01 are columns.
func (db *database) copiesDir() string { return filepath.Join(db.dir, "copies") }

// copyFile unpacks a file for DuckDB. It copies a text in UTF-8 without a byte order mark, and with
// LF at the ends of all lines. The encoding of the text may be nil for UTF-8.
func (db *database) copyFile(ctx context.Context, f *sourceFile, from encoding.Encoding) (path string, err error) {
	if path, err = filepath.Abs(f.path); err != nil {
		return "", err
	}
	path = filepath.Join(db.copiesDir(), path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	in, _, err := openText(ctx, f.path)
	if err != nil {
		return "", err
	}
	defer in.Close() // the file is only read
	out, err := os.Create(path)
	if err != nil {
		return "", err
	}
	data := io.Reader(in)
	if f.format != formatParquet {
		decoder := transform.Transformer(transform.Nop)
		if from != nil {
			decoder = from.NewDecoder()
		}
		data = transform.NewReader(in, transform.Chain(unicode.BOMOverride(decoder), lineEnds{}))
	}
	_, err = io.Copy(out, data)
	if err = errors.Join(err, out.Close()); err != nil {
		return "", fmt.Errorf("%s: %w", f.path, err)
	}
	return path, nil
}

// lineEnds replaces CR LF and CR by LF.
type lineEnds struct{ transform.NopResetter }

// Transform implements transform.Transformer.
func (lineEnds) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	for read < len(src) {
		if written == len(dst) {
			return written, read, transform.ErrShortDst
		}
		c := src[read]
		if c == '\r' {
			if read+1 == len(src) && !atEOF {
				return written, read, transform.ErrShortSrc
			}
			if read+1 < len(src) && src[read+1] == '\n' {
				read++
			}
			c = '\n'
		}
		dst[written] = c
		written, read = written+1, read+1
	}
	return written, read, nil
}
