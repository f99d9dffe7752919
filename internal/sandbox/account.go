package sandbox

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// account is the user that runs a command.
type account struct {
	uid, gid int
	groups   []uint32   // of the other user
	other    *user.User // nil for the user of this process
}

// findAccount returns the user with this name, or the user of this process if the name is empty.
func findAccount(name string) (account, error) {
	if name == "" {
		return account{uid: os.Getuid(), gid: os.Getgid()}, nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return account{}, fmt.Errorf("run the program as another user: %w", err)
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	if uidErr != nil || gidErr != nil {
		return account{}, fmt.Errorf("run the program as %s: user %s and group %s: want numbers", name, u.Uid, u.Gid)
	}
	names, err := u.GroupIds()
	if err != nil {
		return account{}, fmt.Errorf("run the program as %s: %w", name, err)
	}
	a := account{uid: uid, gid: gid, other: u}
	for _, name := range names {
		if group, err := strconv.ParseUint(name, 10, 32); err == nil {
			a.groups = append(a.groups, uint32(group))
		}
	}
	return a, nil
}

// credential returns what a process needs to become this user, or nil if it is that user.
func (a account) credential() *syscall.Credential {
	if a.other == nil {
		return nil
	}
	return &syscall.Credential{Uid: uint32(a.uid), Gid: uint32(a.gid), Groups: a.groups}
}

// findOwnHome returns the home of this process's user in the list of users, or "".
func findOwnHome() string {
	if self, err := user.Current(); err == nil {
		return self.HomeDir
	}
	return ""
}

func (a account) hasName() bool {
	_, err := user.LookupId(strconv.Itoa(a.uid))
	return err == nil
}

// setNames adds the user's name and home to an environment. Libraries keep caches under the user's
// name, so a user without a name gets one.
func (a account) setNames(environment []string) []string {
	switch {
	case a.other != nil:
		return append(environment, "HOME="+a.other.HomeDir, "USER="+a.other.Username, "LOGNAME="+a.other.Username)
	case !a.hasName():
		return append(environment, "USER=uid"+strconv.Itoa(a.uid))
	}
	return environment
}

// startUnconfined starts a command with the user's own home. A user without one gets a temporary
// home.
func (a account) startUnconfined(cmd *exec.Cmd, access Access) (tree *Tree, err error) {
	release := func() {}
	if !a.canUse(lookUp(cmd.Env, "HOME")) {
		// Most programs need no home, so they start without one if it cannot be made.
		if home, failed := scratch.CreateTemp("ringleader-home"); failed == nil {
			release = func() { _ = home.Remove() } // the next process removes what stays
			cmd.Env = append(cmd.Env, "HOME="+home.Path)
			access.Write = append([]string{home.Path}, access.Write...)
			err = a.chownTree(home.Path)
		}
	}
	if err == nil && access.WritesNothingElse {
		tree, err = startReadOnly(cmd, a, access)
	} else if err == nil {
		tree, err = startTree(cmd, a)
	}
	if err != nil {
		release()
		return nil, err
	}
	tree.removeHome = release
	return tree, nil
}

// canUse tells whether the user can write a home, or finds packages or models there, as in a
// read-only home of an image.
func (a account) canUse(home string) bool {
	if home == "" {
		return a.other == nil && a.hasName() // libraries look the home up
	}
	var stat unix.Stat_t
	if unix.Stat(home+"/.cache", &stat) == nil || unix.Stat(home+"/.local", &stat) == nil {
		return true
	}
	if a.other == nil {
		return unix.Access(home, unix.W_OK) == nil
	}
	return unix.Stat(home, &stat) == nil && int(stat.Uid) == a.uid
}

// chownTree gives a folder and all below it to the user. It follows no links. A folder's turn comes
// after that of its content, so the user cannot swap what is still to come.
func (a account) chownTree(dir string) error {
	if a.other == nil {
		return nil
	}
	var paths []string
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	for i := len(paths) - 1; i >= 0 && err == nil; i-- {
		err = os.Lchown(paths[i], a.uid, a.gid)
	}
	return err
}
