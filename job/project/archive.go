package project

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// MaxArchive is the size that a packed project can have: its content, and the names of its files.
const MaxArchive = MaxBytes + 12<<20

// maxEntries is the number of files and folders that an upload can have, with those that are not
// selected.
const maxEntries = 10 * MaxFiles

// ArchiveName returns the name under which the project with a digest is stored.
func ArchiveName(digest string) string { return digest + ".zip" }

// CopyFolder is the folder of a job's store with a copy of its archive.
const CopyFolder = "project"

// NameCopy returns the name in a job's store of the copy of the archive at a URL.
func NameCopy(url string) string { return path.Join(CopyFolder, path.Base(url)) }

// minDeflated is the size below which compressing a file saves less than its setup costs.
const minDeflated = 512

// Pack returns the project as a zip file.
func (p *Project) Pack() ([]byte, error) {
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for _, name := range p.listNames() {
		f := p.files[name]
		method := zip.Deflate
		if len(f.content) < minDeflated {
			method = zip.Store
		}
		if err := addEntry(archive, name, f.mode(), method, bytes.NewReader(f.content)); err != nil {
			return nil, fmt.Errorf("pack %s: %w", name, err)
		}
	}
	err := archive.Close()
	return packed.Bytes(), err
}

func addEntry(archive *zip.Writer, name string, mode fs.FileMode, method uint16, content io.Reader) error {
	header := &zip.FileHeader{Name: name, Method: method}
	header.SetMode(mode)
	w, err := archive.CreateHeader(header)
	if err == nil {
		_, err = io.Copy(w, content)
	}
	return err
}

// Read reads what Pack has written. It refuses a project whose digest is not the one in name, which
// is an ArchiveName.
func Read(r io.Reader, name string) (*Project, error) {
	archive, err := openArchive(r)
	if err != nil {
		return nil, err
	}
	s := selection{fsys: archive, found: map[string]fs.FileInfo{}}
	for _, entry := range archive.File {
		if err := s.addFile(entry.Name); err != nil {
			return nil, err
		}
	}
	p, err := s.readFiles()
	if err == nil && ArchiveName(p.Digest()) != name {
		return nil, fmt.Errorf("the archive %s is damaged: its files have the digest %s", name, p.Digest())
	}
	return p, err
}

// Select is Collect for a folder that a user has packed as zip, tar or tar.gz. The paths of the
// program are relative to the top of the archive.
func Select(upload io.Reader, program job.Program) (*Project, error) {
	archive, err := openArchive(upload)
	if err != nil {
		return nil, err
	}
	folder, err := fs.Sub(archive, filepath.Clean(program.Project))
	if err != nil {
		return nil, fmt.Errorf("what.program.project is %q; want \".\" or a folder within the archive", program.Project)
	}
	return selectFiles(linkedFS{folder}, program, nil)
}

// openArchive reads a zip, tar or tar.gz file into memory.
func openArchive(r io.Reader) (*zip.Reader, error) {
	packed, err := io.ReadAll(io.LimitReader(r, MaxArchive+1))
	if err == nil && len(packed) > MaxArchive {
		err = errTooLarge
	}
	if err == nil && !bytes.HasPrefix(packed, []byte("PK")) {
		packed, err = convertTar(packed)
	}
	if err != nil {
		return nil, fmt.Errorf("read the archive: %w", err)
	}
	archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return nil, fmt.Errorf("read the archive: %w", err)
	}
	if len(archive.File) == 0 || len(archive.File) > maxEntries {
		return nil, fmt.Errorf("the archive has %d entries; want 1 to %d", len(archive.File), maxEntries)
	}
	for _, entry := range archive.File { // as an fs.FS, the archive would drop a .. without a word
		if err := checkName(cleanEntry(entry.Name)); err != nil {
			return nil, fmt.Errorf("the archive %w", err)
		}
		if entry.UncompressedSize64 > MaxArchive {
			return nil, fmt.Errorf("read the archive: %s: %w", entry.Name, errTooLarge)
		}
	}
	return archive, nil
}

var errTooLarge = fmt.Errorf("it has more than %d MiB; want only the files that the job needs", MaxBytes>>20)

// cleanEntry removes the ./ and the last slash of a name in an archive, but no .. in it.
func cleanEntry(name string) string {
	if strings.Contains("/"+name+"/", "/../") {
		return name
	}
	return path.Clean(name)
}

// convertTar returns the files and links of a tar or tar.gz file as a zip file.
func convertTar(packed []byte) ([]byte, error) {
	var plain io.Reader = bytes.NewReader(packed)
	if unzipped, err := gzip.NewReader(bytes.NewReader(packed)); err == nil {
		plain = unzipped
	}
	limited := &io.LimitedReader{R: plain, N: MaxArchive}
	entries := tar.NewReader(limited)
	var converted bytes.Buffer
	archive := zip.NewWriter(&converted)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) && limited.N > 0 {
			if _, err = io.Copy(io.Discard, limited); err == nil { // gzip ends with its checksum
				err = archive.Close()
				return converted.Bytes(), err
			}
		}
		switch {
		case err != nil, header.Typeflag == tar.TypeDir, header.Typeflag == tar.TypeXGlobalHeader:
		case header.Typeflag == tar.TypeReg:
			err = addEntry(archive, cleanEntry(header.Name), header.FileInfo().Mode(), zip.Store, entries)
		default: // a link, or a special file, which is an error only if it is selected
			name, target := cleanEntry(header.Name), header.Linkname
			if header.Typeflag == tar.TypeLink {
				target, _ = filepath.Rel(path.Dir(name), target)
			}
			err = addEntry(archive, name, fs.ModeSymlink, zip.Store, strings.NewReader(target))
		}
		if limited.N == 0 {
			return nil, errTooLarge
		}
		if err != nil {
			return nil, fmt.Errorf("%w; want a zip, tar or tar.gz file", err)
		}
	}
}
