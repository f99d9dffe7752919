package sandbox

import (
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strings"
	"testing"
)

// TestTmpStaysOpen: without /var/tmp, the private folders go to the spare one, not to /tmp.
func TestTmpStaysOpen(t *testing.T) {
	dir := makeTree(t)
	t.Setenv("TMPDIR", "")
	defer func(old string) { varTmp = old }(varTmp)
	varTmp = dir + "/missing"
	folder, err := New(Config{Spare: dir + "/cache"}).NewFolder()
	noError(t, err)
	defer folder.Remove()
	if !strings.HasPrefix(folder.Path, dir+"/") {
		t.Errorf("the folder is %s, want one in %s", folder.Path, dir)
	}
}

// TestLongTemporaryFolder: a command's files lie below a long TMPDIR, under a short name.
func TestLongTemporaryFolder(t *testing.T) {
	forUsers(t, func(t *testing.T, user string) {
		long := strings.Repeat("x", maxTemporary)
		dir := makeTree(t, long+"/a")
		t.Setenv("TMPDIR", dir+"/"+long)
		s := New(Config{User: user})
		sh := startShell(t, s, dir, Access{})
		short := sh.can("echo >$TMPDIR/b", "realpath $TMPDIR/b | grep -q "+long, "echo $TMPDIR")
		if len(short) > maxTemporary {
			t.Errorf("TMPDIR is %s, want at most %d bytes", short, maxTemporary)
		}
		startShell(t, s, dir, Access{}).cannot("cat "+short+"/b", "rm "+short)
		sh.end()
		if _, err := os.Lstat(short); err == nil {
			t.Errorf("%s outlives its command", short)
		}
	})
}

// TestGroupsOfUser: a command has the groups of its user, with and without Landlock.
func TestGroupsOfUser(t *testing.T) {
	if makeTree(t); os.Geteuid() != 0 {
		t.Skip("only root chooses the user")
	}
	nobody, err := user.Lookup("nobody")
	noError(t, err)
	want, err := nobody.GroupIds() // with its first group, which login gives it too
	noError(t, err)
	slices.Sort(want)
	for _, s := range []*Sandbox{New(Config{User: "nobody"}), Unconfined("nobody")} {
		var out strings.Builder
		cmd := exec.Command("sed", "-n", "s/^Groups://p", "/proc/self/status")
		cmd.Dir, cmd.Stdout = "/", &out
		noError(t, s.Run(cmd, Access{}))
		if got := slices.Sorted(strings.FieldsSeq(out.String())); !slices.Equal(got, want) {
			t.Errorf("groups %q, want %q", got, want)
		}
	}
}
