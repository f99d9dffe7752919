package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/landlock-lsm/go-landlock/landlock"
	ll "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
)

// Rights to files and directories. The right to list a directory is not restricted: Python lists
// the folders from which it imports, and a rule for a parent would reach the hidden paths anyway.
// Neither are ioctls, which GPUs need.
const (
	readRights = ll.AccessFSExecute | ll.AccessFSReadFile
	fileRights = readRights | ll.AccessFSWriteFile | ll.AccessFSTruncate | ll.AccessFSResolveUnix
	allRights  = fileRights | ll.AccessFSRefer | ll.AccessFSRemoveDir | ll.AccessFSRemoveFile | ll.AccessFSMakeDir |
		ll.AccessFSMakeReg | ll.AccessFSMakeSock | ll.AccessFSMakeFifo | ll.AccessFSMakeSym | ll.AccessFSMakeChar | ll.AccessFSMakeBlock
)

// findABI returns the kernel's version of Landlock, or 0 and the reason why it is of no use.
func findABI() (int, error) {
	abi, err := ll.LandlockGetABIVersion()
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return 0, errors.New("the kernel has Landlock switched off; add landlock to its parameter lsm=")
	case err != nil:
		return 0, fmt.Errorf("the kernel offers no Landlock (%w); want Linux 5.19 or newer, and a seccomp profile that admits Landlock", err)
	case abi < 2:
		return 0, errors.New("the kernel has version 1 of Landlock, which would keep programs from moving files between folders; want Linux 5.19 or newer")
	}
	return abi, nil
}

// ruleset collects the rules of one command.
type ruleset struct {
	file    *os.File
	handled uint64 // the rights that this kernel restricts
	hidden  *hiddenSet
}

// buildRuleset returns a Landlock ruleset that allows all but the hidden paths. The paths of
// allowed may be missing; those of access must exist.
func buildRuleset(abi int, hidden *hiddenSet, allowed []string, access Access) (*os.File, error) {
	r := ruleset{handled: allRights, hidden: hidden}
	if abi < 3 {
		r.handled &^= ll.AccessFSTruncate
	}
	if abi < 9 {
		r.handled &^= ll.AccessFSResolveUnix
	}
	// Kernels before version 6 ignore the scope, which keeps signals inside of the sandbox.
	config := landlock.Config{HandledAccessFS: landlock.AccessFSSet(r.handled), Scoped: ll.ScopeSignal}
	fd, _, err := config.BestEffort().NewRulesetFD()
	if err != nil {
		return nil, err
	}
	if fd < 0 {
		return nil, errors.New("the kernel offers no Landlock")
	}
	r.file = os.NewFile(uintptr(fd), "ruleset")
	everywhere := uint64(allRights)
	if access.WritesNothingElse {
		everywhere = readRights | ll.AccessFSResolveUnix
	}
	errs := []error{r.allow("/", everywhere)}
	for _, path := range allowed {
		if err := r.allow(resolve(path), allRights); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	for _, path := range access.Read {
		errs = append(errs, r.allow(resolve(path), readRights))
	}
	for _, path := range access.Write {
		errs = append(errs, r.allow(resolve(path), allRights))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, errors.Join(err, r.file.Close())
	}
	return r.file, nil
}

// allow grants rights to a path and to all below it that is not hidden. A rule cannot have
// exceptions, so a parent of hidden paths gets no rule, and each of its other entries gets one.
func (r *ruleset) allow(path string, rights uint64) error {
	if !r.hidden.parents[path] {
		file, info, err := openPath(path, 0)
		if err != nil {
			return err
		}
		defer file.Close()
		return r.addRule(file, info, rights)
	}
	entries, _ := os.ReadDir(path) // entries that cannot be listed stay hidden
	for _, entry := range entries {
		if err := r.allowEntry(filepath.Join(path, entry.Name()), entry, rights); err != nil {
			return err
		}
	}
	return nil
}

// allowEntry is allow for an entry of a parent.
func (r *ruleset) allowEntry(path string, entry fs.DirEntry, rights uint64) error {
	flags := 0
	switch {
	case r.hidden.has(path), entry.Type() == fs.ModeSymlink: // the rule of a link's target counts
		return nil
	case r.hidden.parents[path]:
		return r.allow(path, rights)
	case entry.IsDir():
		flags = unix.O_DIRECTORY // automounts now: a later mount would cover the rule
	}
	file, info, err := openPath(path, flags)
	if err != nil {
		return nil // it is gone, or closed to this user
	}
	defer file.Close()
	if r.hidden.hasInode(info) {
		return nil // rules belong to inodes
	}
	// A mounted namespace takes no rule.
	if err := r.addRule(file, info, rights); !errors.Is(err, unix.EBADFD) {
		return err
	}
	return nil
}

func (r *ruleset) addRule(file *os.File, info fs.FileInfo, rights uint64) error {
	if !info.IsDir() {
		rights &= fileRights
	}
	rule := ll.PathBeneathAttr{AllowedAccess: rights & r.handled, ParentFd: int(file.Fd())}
	if err := ll.LandlockAddPathBeneathRule(int(r.file.Fd()), &rule, 0); err != nil {
		return fmt.Errorf("allow %s: %w", file.Name(), err)
	}
	return nil
}

// openPath opens a path for a rule. Unlike the rules of package landlock it follows no link, which
// another user could put in the place of an entry of /tmp.
func openPath(path string, flags int) (*os.File, fs.FileInfo, error) {
	file, err := os.OpenFile(path, unix.O_PATH|unix.O_NOFOLLOW|flags, 0)
	if err != nil {
		return nil, nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	return file, info, nil
}
