package program

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
)

// maxScanned is how many files and folders a scan looks at. It takes about a second.
const maxScanned = 200_000

var errTooMany = fmt.Errorf("it has more than %d files", maxScanned)

// fileStamp changes when a file is written or replaced.
type fileStamp struct {
	kind    fs.FileMode
	size    int64
	inode   uint64
	changed syscall.Timespec
}

func stampFile(info fs.FileInfo) fileStamp {
	stat := info.Sys().(*syscall.Stat_t)
	return fileStamp{info.Mode().Type(), info.Size(), stat.Ino, stat.Ctim}
}

// fileStamps has the files of a folder, by their paths in it.
type fileStamps map[string]fileStamp

// scanFolder returns all files in and below a folder of root, also links and pipes. It follows no
// links. A folder that does not exist is empty, and an inner one that cannot be read counts as a
// file. It leaves out the paths that skip accepts.
func scanFolder(root *os.Root, folder string, skip func(name string) bool) (fileStamps, error) {
	switch info, err := root.Lstat(folder); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case !info.IsDir():
		return nil, errors.New("it is a link or a file; want a folder")
	}
	files, seen := fileStamps{}, 0
	for queue := []string{"."}; len(queue) > 0; queue = queue[1:] {
		dir := queue[0]
		entries, err := readFolder(root, path.Join(folder, dir), maxScanned-seen+1)
		if seen += len(entries); seen > maxScanned {
			return nil, errTooMany
		} else if err != nil && dir == "." {
			return nil, err
		} else if err == nil {
			delete(files, dir)
		}
		for _, info := range entries {
			if name := path.Join(dir, info.Name()); !skip(name) {
				if files[name] = stampFile(info); info.IsDir() && len(name) < syscall.PathMax {
					queue = append(queue, name)
				}
			}
		}
	}
	return files, nil
}

// readFolder returns at most limit entries of a folder.
func readFolder(root *os.Root, name string, limit int) ([]fs.FileInfo, error) {
	dir, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	entries, err := dir.Readdir(limit)
	if err == io.EOF {
		return nil, nil
	}
	return entries, err
}

// listChanged returns the files that are new or have changed since an earlier scan, those in the
// upper folders first.
func (now fileStamps) listChanged(before fileStamps) (names []string) {
	for name, stamp := range now {
		if before[name] != stamp {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(strings.Count(a, "/"), strings.Count(b, "/")), cmp.Compare(a, b))
	})
	return names
}

// openWritten opens a file that a scan has found. The worker has more rights than the program,
// which may still run. So the file must be the one of the scan, and no hard link to another user's
// file.
func openWritten(root *os.Root, name string, stamp fileStamp) (*writtenFile, error) {
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may be a pipe by now
	if err != nil {
		return nil, errUnreadable
	}
	w := &writtenFile{file: file, stamp: stamp}
	info, err := file.Stat()
	folder, folderErr := root.Stat(".")
	switch {
	case err != nil || folderErr != nil:
		err = errUnreadable
	case stampFile(info) != stamp:
		err = errChanging
	default:
		if stat := info.Sys().(*syscall.Stat_t); stat.Nlink > 1 && stat.Uid != folder.Sys().(*syscall.Stat_t).Uid {
			err = errNotRegular
		}
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return w, nil
}

// Why a file is not kept.
var (
	errNotRegular = errors.New("want regular files, and no links, pipes or sockets")
	errUnreadable = errors.New("the worker cannot read the file")
	errChanging   = errors.New("the file has changed after evaluate had returned")
)

// writtenFile reads a file, and fails if the file changes meanwhile.
type writtenFile struct {
	file  *os.File
	stamp fileStamp
}

func (w *writtenFile) Read(p []byte) (int, error) {
	n, err := w.file.Read(p)
	if w.hasChanged() {
		return 0, errChanging
	}
	return n, err
}

func (w *writtenFile) Seek(offset int64, whence int) (int64, error) {
	return w.file.Seek(offset, whence)
}

func (w *writtenFile) hasChanged() bool {
	info, err := w.file.Stat()
	return err != nil || stampFile(info) != w.stamp
}
