package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// SharedMemory is the directory in which Python's multiprocessing and PyTorch create files.
const SharedMemory = "/dev/shm"

// NewFolder creates an empty folder that only commands with it in their Access can use. The caller
// fills it, calls Chown, and removes it in the end. If this process dies, a later call removes it.
func (s *Sandbox) NewFolder() (*scratch.Dir, error) {
	if s = s.orUnconfined(); !s.private {
		return scratch.CreateTemp("ringleader-folder")
	}
	return s.createFolder()
}

// Chown gives a folder and all below it to the user that runs commands. No command may be able to
// write there meanwhile.
func (s *Sandbox) Chown(dir string) error {
	who, err := findAccount(s.User())
	if err != nil {
		return err
	}
	return who.chownTree(dir)
}

// listRoots returns the directories for private folders, the best one first. All workers of one
// user choose the same root, so each of them hides the folders of the others. The parent of a
// hidden path takes no new files, so /var/cache comes first, where programs write nothing anyway,
// and /tmp last. Only another user, who may be unable to enter Spare, gets /tmp before it. No root
// lies in /dev/shm.
func (s *Sandbox) listRoots() (roots []string) {
	parents := []string{varCache, varTmp, s.config.Spare, "/tmp"}
	if who, err := findAccount(s.config.User); err == nil && who.uid != os.Geteuid() {
		parents = []string{varCache, varTmp, "/tmp", s.config.Spare}
	}
	if chosen := os.TempDir(); chosen != "/tmp" {
		parents = append([]string{chosen}, parents...)
	}
	for _, parent := range parents {
		if parent != "" && !strings.HasPrefix(resolve(parent)+"/", SharedMemory+"/") {
			roots = append(roots, nameRoot(parent))
		}
	}
	return roots
}

// These are variables for tests. Only root can create a folder in /var/cache, also for other users.
var varCache, varTmp = "/var/cache", "/var/tmp"

func nameRoot(parent string) string {
	return filepath.Join(resolve(parent), "ringleader-"+strconv.Itoa(os.Getuid()))
}

// maxTemporary is the length of a TMPDIR in which the sockets of multiprocessing and of PyTorch
// still have paths of at most 107 bytes.
const maxTemporary = 72

// shortenPath returns a name for a temporary folder that leaves room for sockets. That is a link,
// if the folder's own name is too long and a link can be made. The caller calls release.
func shortenPath(temporary string) (short string, release func()) {
	for _, root := range []string{nameRoot(varCache), nameRoot(varTmp)} {
		if len(temporary) <= maxTemporary || createRoot(root) != nil {
			continue
		}
		if dir, err := scratch.CreateIn(root, ""); err == nil {
			release = func() { _ = dir.Remove() } // the next folder's creation removes what stays
			if short = dir.Path + "/tmp"; errors.Join(os.Symlink(temporary, short), os.Chmod(dir.Path, 0o711)) == nil {
				return short, release
			}
			release()
		}
	}
	return temporary, func() {}
}

// createFolder creates a private folder in the first root that can be written.
func (s *Sandbox) createFolder() (*scratch.Dir, error) {
	var failures []string
	for _, root := range s.listRoots() {
		var dir *scratch.Dir
		if spare := s.config.Spare; spare != "" && root == nameRoot(spare) {
			_ = os.MkdirAll(spare, 0o755) // createRoot reports what is missing
		}
		err := createRoot(root)
		if err == nil {
			dir, err = scratch.CreateIn(root, "")
		}
		if err == nil {
			return dir, nil
		}
		failures = append(failures, err.Error())
	}
	return nil, fmt.Errorf("make a folder for the program: %s; TMPDIR must name a directory that can be written", strings.Join(failures, "; "))
}

// createRoot creates a directory that other users can only pass through. It refuses a directory
// that another user has put there.
func createRoot(root string) error {
	if err := os.Mkdir(root, 0o711); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	var stat unix.Stat_t
	if err := unix.Lstat(root, &stat); err != nil || stat.Mode&unix.S_IFMT != unix.S_IFDIR || int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is not a directory of this user", root)
	}
	return os.Chmod(root, 0o711) // the umask may have taken bits away
}
