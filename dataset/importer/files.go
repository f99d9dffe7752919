package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// format is a kind of file that the import reads.
type format string

const (
	formatCSV     format = "CSV"
	formatJSON    format = "JSON"
	formatParquet format = "Parquet"
)

// endings are the endings of the files that the import takes from a folder. Hadoop writes files
// without an ending.
var endings = []string{"", ".csv", ".tsv", ".txt", ".dat", ".log", ".json", ".jsonl", ".ndjson", ".parquet", ".pq"}

// sourceFile is a file of a source. Its first bytes tell the format and the compression.
type sourceFile struct {
	path        string
	copy        string // the file that DuckDB reads instead, see copyFile; empty: path
	format      format
	compression string // see openText
	head        []byte // the beginning of the text, without a byte order mark
}

// isBlank reports whether a file has neither rows nor names of columns. Spark writes files of 0
// bytes, and pandas an empty line, or one with an empty name.
func (f *sourceFile) isBlank() bool {
	text := string(bytes.TrimSpace(f.head))
	isWhole := len(f.head) < headBytes-len(byteOrderMark)
	return isWhole && (text == "" || text == `""`)
}

// headBytes is the part of a text that is read to find its format and its columns.
const headBytes = 1 << 20

// findFiles lists the files of sources. Each is a file, a folder with all files below it, or a
// pattern.
func findFiles(sources ...string) (out []string, err error) {
	for _, source := range sources {
		files, err := findFilesOf(strings.TrimPrefix(source, "file://"))
		if err != nil {
			return nil, err
		}
		out = append(out, files...)
	}
	slices.Sort(out)
	out = slices.Compact(out)
	return out, refuseTables(out)
}

// findFilesOf lists the files of a source. Like Spark, it passes over files and folders whose names
// begin with "_" or ".".
func findFilesOf(source string) (out []string, err error) {
	if strings.Contains(source, "://") {
		return nil, fmt.Errorf("%s: want a file, a folder or a pattern on this machine or at s3://: copy the files here first, or mount their store", source)
	}
	matches := []string{source}
	if _, err := os.Stat(source); err != nil {
		matches, _, err = findMatches(source)
		if err != nil || len(matches) == 0 {
			return nil, fmt.Errorf("%s: no such file", source)
		}
	}
	for _, root := range matches {
		if isDir(root) {
			root += "/" // otherwise WalkDir does not follow a link to a folder
		}
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			switch hidden := path != root && isHidden(path); {
			case err != nil:
				return err
			case hidden && entry.IsDir():
				return fs.SkipDir
			case hidden || entry.IsDir():
				return nil
			case isDir(path):
				return fmt.Errorf("%s: the import does not follow this link to a folder: want the folder as a further source", path)
			case path != root && !slices.Contains(endings, findEnding(path)):
				return fmt.Errorf("%s: in a folder, want a file name that ends in %s (also with .gz, .zst, .bz2 or .zip); a pattern such as 'folder/**/*.csv' selects files", path, strings.Join(endings[1:], ", "))
			}
			out = append(out, path)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	// For a result without rows, Spark may write only this mark. It reads as an empty file.
	mark := filepath.Join(source, "_SUCCESS")
	if info, err := os.Stat(mark); err == nil && info.Size() == 0 {
		return []string{mark}, nil
	}
	return nil, fmt.Errorf("%s: the folder has no files", source)
}

// tables are files of tables whose folders also have deleted or replaced rows.
var tables = map[string]string{"_delta_log": "Delta", ".hoodie": "Hudi", "metadata/*.metadata.json": "Iceberg"}

// refuseTables refuses files that are in the folder of a table, or below.
func refuseTables(files []string) error {
	seen := map[string]bool{}
	for _, file := range files {
		dir, err := filepath.Abs(file)
		if err != nil {
			return err
		}
		for dir = filepath.Dir(dir); !seen[dir]; dir = filepath.Dir(dir) {
			seen[dir] = true
			for pattern, kind := range tables {
				if found, err := filepath.Glob(filepath.Join(duck.EscapePattern(dir), pattern)); err != nil || len(found) > 0 {
					return errors.Join(err, fmt.Errorf("%s is in a table of %s, whose folder also has deleted or replaced rows: want an export of the table", file, kind))
				}
			}
		}
	}
	return nil
}

// findEnding returns the ending of a file name, in small letters and without that of a packer.
func findEnding(path string) string {
	name := strings.ToLower(filepath.Base(path))
	for _, packed := range []string{".gz", ".gzip", ".zst", ".zstd", ".bz2", ".zip"} {
		name = strings.TrimSuffix(name, packed)
	}
	return filepath.Ext(name)
}

// isHidden tells whether Spark passes over a file or folder. It reads a partition such as _day=1.
func isHidden(path string) bool {
	name := filepath.Base(path)
	return name[0] == '.' || name[0] == '_' && !strings.Contains(name, "=")
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// openSourceFile reads the head of a file, and finds its format and compression. It copies a file
// that DuckDB cannot read. named may be nil, see encodingOf.
func (db *database) openSourceFile(ctx context.Context, path string, named encoding.Encoding) (f sourceFile, err error) {
	if f, err = readHead(ctx, path); err != nil {
		return f, err
	}
	isText := f.format != formatParquet
	var from encoding.Encoding
	if isText {
		if from, err = encodingOf(ctx, &f, named); err != nil {
			return f, fmt.Errorf("%s: %w", path, err)
		}
	}
	isOldJSON := f.format == formatJSON && (bytes.HasPrefix(f.head, byteOrderMark) || bytes.Contains(f.head, []byte("\r")) && !bytes.Contains(f.head, []byte("\n")))
	needsCopy := f.compression == otherPacker || !isText && f.compression != uncompressed || from != nil || isOldJSON
	if needsCopy || f.format == formatCSV && hasMixedLineEnds(ctx, path) {
		copied, err := db.copyFile(ctx, &f, from)
		if err != nil {
			return f, err
		}
		if f, err = readHead(ctx, copied); err != nil {
			return f, err
		}
		f.path, f.copy = path, copied
	}
	f.head = bytes.TrimPrefix(f.head, byteOrderMark)
	if isText && f.hasZeroByte() {
		return f, fmt.Errorf("%s: the file is no text: want CSV or JSON in UTF-8, or Parquet; "+
			"for UTF-16 without a byte order mark, use the option csv with encoding='utf-16le' or 'utf-16be'", path)
	}
	return f, nil
}

var byteOrderMark = []byte("\ufeff")

func readHead(ctx context.Context, path string) (f sourceFile, err error) {
	text, compression, err := openText(ctx, path)
	if err != nil {
		return f, fmt.Errorf("%s: %w", path, err)
	}
	defer text.Close() // the file is only read
	f = sourceFile{path: path, compression: compression}
	f.head, err = io.ReadAll(io.LimitReader(text, headBytes))
	if err != nil && compression != uncompressed {
		err = fmt.Errorf("%w: %w", errDamaged, err)
	}
	if err != nil {
		return f, fmt.Errorf("%s: %w", path, err)
	}
	f.format = findFormat(path, f.head)
	return f, nil
}

var jsonStart = regexp.MustCompile(`^(\x{feff})?\s*(\[\s*)?\{`)

// findFormat tells the format by the beginning of the file. JSON files may begin with a broken
// line.
func findFormat(path string, head []byte) format {
	switch {
	case bytes.HasPrefix(head, []byte("PAR1")):
		return formatParquet
	case jsonStart.Match(head) || strings.Contains(findEnding(path), "json"):
		return formatJSON
	}
	return formatCSV
}
