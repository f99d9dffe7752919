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
	defer func(cache, tmp string) { varCache, varTmp = cache, tmp }(varCache, varTmp)
	varCache, varTmp = dir+"/missing", dir+"/missing"
	folder, err := New(Config{Spare: dir + "/cache"}).NewFolder()
	noError(t, err)
	defer folder.Remove()
	if !strings.HasPrefix(folder.Path, dir+"/") {
		t.Errorf("the folder is %s, want one in %s", folder.Path, dir)
	}
}

// TestVarTmpStaysOpen: with /var/cache, neither the folders nor a short link close /var/tmp.
func TestVarTmpStaysOpen(t *testing.T) {
	forUsers(t, func(t *testing.T, user string) {
		long := strings.Repeat("x", maxTemporary)
		dir := makeTree(t, "var/cache/a", "var/tmp/a", long+"/a")
		defer func(cache, tmp string) { varCache, varTmp = cache, tmp }(varCache, varTmp)
		varCache, varTmp = dir+"/var/cache", dir+"/var/tmp"
		for _, chosen := range []string{"", dir + "/" + long} {
			t.Setenv("TMPDIR", chosen)
			s := New(Config{User: user})
			private := startShell(t, s, dir, Access{}).can("echo >$TMPDIR/b", "echo $TMPDIR/b")
			other := startShell(t, s, dir, Access{})
			other.can("mkdir var/tmp/b", "echo >var/tmp/b/c", "rm -r var/tmp/b")
			other.cannot("cat " + private)
		}
	})
}

// TestStreamsByName: a command can open its standard streams, with and without Landlock.
func TestStreamsByName(t *testing.T) {
	forUsers(t, func(t *testing.T, user string) {
		makeTree(t)
		for _, s := range []*Sandbox{New(Config{User: user}), Unconfined(user)} {
			var out, complaints strings.Builder
			cmd := exec.Command("sh", "-ec", "cat /dev/stdin >/dev/stdout; printf b >/dev/stderr")
			cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = "/", strings.NewReader("a"), &out, &complaints
			if err := s.Run(cmd, Access{}); err != nil || out.String() != "a" || complaints.String() != "b" {
				t.Errorf("%v, with the output %q and %q; want a and b", err, out.String(), complaints.String())
			}
		}
	})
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
