package program

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// chooseUser makes a command run as the user with this name, which only root can do, or as this
// process's user if the name is empty. Libraries keep caches below HOME and under the user's name.
// So a user without a name gets one, and a user without a home gets a temporary one, which the
// caller removes. The result is nil otherwise.
func chooseUser(cmd *exec.Cmd, name string) (*scratch.Dir, error) {
	uid, gid := os.Getuid(), os.Getgid()
	home := lookUp(cmd.Env, "HOME")
	hasHome := home == "" || unix.Access(home, unix.W_OK) == nil
	if name != "" {
		u, err := user.Lookup(name)
		if err != nil {
			return nil, fmt.Errorf("run the program as another user: %w", err)
		}
		var uidErr, gidErr error
		uid, uidErr = strconv.Atoi(u.Uid)
		if gid, gidErr = strconv.Atoi(u.Gid); uidErr != nil || gidErr != nil {
			return nil, fmt.Errorf("run the program as %s: user %s and group %s: want numbers", name, u.Uid, u.Gid)
		}
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		cmd.Env = append(cmd.Env, "HOME="+u.HomeDir, "USER="+name, "LOGNAME="+name)
		home, hasHome = u.HomeDir, isOwner(uid, u.HomeDir)
	} else if _, err := user.LookupId(strconv.Itoa(uid)); err != nil {
		cmd.Env = append(cmd.Env, "USER=uid"+strconv.Itoa(uid))
		hasHome = hasHome && home != ""
	}
	if hasHome || hasCaches(home) {
		return nil, nil
	}
	dir, err := scratch.CreateTemp("ringleader-home")
	if err != nil {
		return nil, nil // most programs need no home
	}
	if err := os.Chown(dir.Path, uid, gid); err != nil {
		_ = dir.Remove() // the next process removes what stays
		return nil, fmt.Errorf("make a home for the program: %w", err)
	}
	cmd.Env = append(cmd.Env, "HOME="+dir.Path)
	return dir, nil
}

func isOwner(uid int, path string) bool {
	var stat unix.Stat_t
	return unix.Stat(path, &stat) == nil && int(stat.Uid) == uid
}

// hasCaches tells whether a home has packages or models, as a read-only one in an image may.
func hasCaches(home string) bool {
	_, cacheErr := os.Stat(home + "/.cache")
	_, localErr := os.Stat(home + "/.local")
	return home != "" && (cacheErr == nil || localErr == nil)
}

// lookUp returns the value of a variable in an environment, or "".
func lookUp(environment []string, name string) (value string) {
	for _, entry := range environment {
		if v, found := strings.CutPrefix(entry, name+"="); found {
			value = v
		}
	}
	return value
}
