package sandbox

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	RunLauncher()
	goleak.VerifyTestMain(m)
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// makeTree makes a folder with files that all users may read and change, so that only the sandbox
// protects them. "NAME -> TARGET" is a link. The folder has the test's TMPDIR.
func makeTree(t *testing.T, names ...string) string {
	t.Helper()
	if err := Check(); err != nil {
		t.Skip(err)
	}
	dir := resolve(t.TempDir())
	noError(t, errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o777), os.Mkdir(dir+"/tmp", 0o755)))
	t.Setenv("TMPDIR", dir+"/tmp")
	for _, name := range names {
		name, target, isLink := strings.Cut(name, " -> ")
		path := filepath.Join(dir, name)
		noError(t, os.MkdirAll(filepath.Dir(path), 0o777))
		for parent := filepath.Dir(path); parent != dir; parent = filepath.Dir(parent) {
			noError(t, os.Chmod(parent, 0o777))
		}
		if isLink {
			noError(t, os.Symlink(target, path))
		} else {
			noError(t, errors.Join(os.WriteFile(path, []byte(name), 0o666), os.Chmod(path, 0o666)))
		}
	}
	return dir
}

// shell is a running shell in a sandbox.
type shell struct {
	t   *testing.T
	run func(line string) (output string, ok bool)
	end func()
}

// startShell starts a shell in dir, with dir/home as the user's own home.
func startShell(t *testing.T, s *Sandbox, dir string, access Access) shell {
	t.Helper()
	cmd := exec.Command("sh")
	cmd.Dir, cmd.Env = dir, []string{"PATH=/usr/bin:/bin", "HOME=" + dir + "/home", "HF_TOKEN=x", "HF_HOME=/hub"}
	in, err := cmd.StdinPipe()
	noError(t, err)
	out, err := cmd.StdoutPipe()
	noError(t, err)
	tree, err := s.Start(cmd, access)
	noError(t, err)
	end := sync.OnceFunc(func() {
		noError(t, errors.Join(in.Close(), cmd.Wait()))
		tree.Release()
	})
	t.Cleanup(end)
	answers := bufio.NewReader(out)
	return shell{t, func(line string) (string, bool) {
		_, err := io.WriteString(in, "("+line+") 2>&1 </dev/null; printf '\\001%s\\000' $?\n")
		noError(t, err)
		answer, err := answers.ReadString(0)
		noError(t, err)
		output, code, _ := strings.Cut(answer, "\001")
		return strings.TrimSpace(output), code == "0\000"
	}, end}
}

func (s shell) can(lines ...string) (output string) {
	s.t.Helper()
	for _, line := range lines {
		var ok bool
		if output, ok = s.run(line); !ok {
			s.t.Errorf("%s: %s; want success", line, output)
		}
	}
	return output
}

// cannot wants a refusal, and not just any failure.
func (s shell) cannot(lines ...string) {
	s.t.Helper()
	for _, line := range lines {
		output, ok := s.run(line)
		if ok || !strings.Contains(output, "denied") && !strings.Contains(output, "not permitted") && !strings.Contains(output, "cross-device") {
			s.t.Errorf("%s: %q; want a refusal", line, output)
		}
	}
}

// forUsers runs a test for commands of this user and, if that is root, for those of another one.
func forUsers(t *testing.T, test func(t *testing.T, user string)) {
	t.Run("own", func(t *testing.T) { test(t, "") })
	if os.Getuid() == 0 {
		t.Run("other", func(t *testing.T) { test(t, "nobody") })
	}
}

func TestHidden(t *testing.T) {
	forUsers(t, func(t *testing.T, user string) {
		dir := makeTree(t, "etc/token", "etc/token.new", "etc/tokenizer.json", "etc/alias -> token", "data/a/rows", "data/alias -> ../etc/token",
			"worker/id", "worker/env/python", "worker/uv/x", "worker/shared/x", "vault/key", "links/key -> ../vault/key")
		noError(t, os.Link(dir+"/etc/token", dir+"/etc/twin"))
		s := New(Config{User: user, Hide: []string{dir + "/etc/token", dir + "/worker", dir + "/links/key"}, Allow: []string{dir + "/worker/shared", dir + "/missing"}})
		s.Hide(dir + "/stores")
		if !s.Hides(dir+"/worker/id") || s.Hides(dir+"/etc") || !s.Closes(dir+"/etc") || s.Closes(dir+"/data") {
			t.Error("Hides and Closes disagree with the paths")
		}
		sh := startShell(t, s, dir, Access{Read: []string{dir + "/worker/env"}, Write: []string{dir + "/worker/uv"}})
		sh.can("cat etc/tokenizer.json data/a/rows worker/env/python", "ls . etc", "echo >data/new && mv data/new data/a/ && cat data/a/new",
			"mkdir worker/uv/d && mv worker/uv/x worker/uv/d/", "echo >>worker/shared/x", "f=$(mktemp -p /dev/shm) && cat $f && rm $f", "wc /proc/self/environ")
		sh.cannot("cat etc/token", "cat etc/alias", "cat data/alias", "cat etc/twin", "cat worker/id", "cat links/key", "cat vault/key",
			"echo >etc/token", "rm -f etc/token", "mv etc/token data/", "mv etc data/", "ln etc/token data/copy", "ln -sf /etc/passwd links/key",
			"echo >worker/env/python", "echo >worker/env/new", "mkdir stores")

		// Files that appear while the command runs.
		noError(t, errors.Join(os.Rename(dir+"/etc/token.new", dir+"/etc/token"), os.Mkdir(dir+"/stores", 0o755),
			os.WriteFile(dir+"/stores/weights", nil, 0o644), os.WriteFile(dir+"/data/later", nil, 0o644), os.WriteFile(dir+"/etc/later", nil, 0o644)))
		sh.can("cat data/later")
		sh.cannot("cat etc/token", "cat stores/weights", "cat etc/later")
		startShell(t, s, dir, Access{}).can("cat etc/later")
	})
}

// TestKubernetesVolume starts a command in the middle of an update of a mounted secret.
func TestKubernetesVolume(t *testing.T) {
	dir := makeTree(t, "v/..old/token", "v/..new/token", "v/..data -> ..old", "v/token -> ..data/token")
	sh := startShell(t, New(Config{Hide: []string{dir + "/v/token"}}), dir, Access{})
	sh.cannot("cat v/token", "cat v/..old/token", "cat v/..new/token")
	noError(t, errors.Join(os.Symlink("..new", dir+"/v/..data_tmp"), os.Rename(dir+"/v/..data_tmp", dir+"/v/..data")))
	sh.cannot("cat v/token")
}

func TestCredentialsAndHome(t *testing.T) {
	dir := makeTree(t, "home/.aws/credentials", "home/.aws/config -> ../../dotfiles/aws", "dotfiles/aws", "home/.config/ringleader/token", "home/.config/tool/settings", "home/.cache/model",
		"home/data/rows", "keys/aws", "keys/bundle", "unit/token")
	s := New(Config{Environment: []string{"HOME=" + dir + "/home", "AWS_SHARED_CREDENTIALS_FILE=" + dir + "/keys/aws",
		"AWS_CA_BUNDLE=" + dir + "/keys/bundle", "AWS_CONFIG_FILE=/dev/null", "CREDENTIALS_DIRECTORY=" + dir + "/unit"}})
	sh := startShell(t, s, dir, Access{})
	sh.cannot("cat home/.aws/credentials", "cat dotfiles/aws", "cat home/.config/ringleader/token", "cat home/.config/tool/settings", "cat keys/aws", "cat unit/token")
	sh.can("cat keys/bundle /dev/null ~/.cache/model ~/data/rows", "mkdir ~/.config/new ~/.new", "echo >~/.cache/more",
		"test -e home/.cache/more -a ! -e home/.new -a ! -e ~/.aws", `test -z "$HF_TOKEN" -a "$HF_HOME" = /hub`)
	sh.end()
	if _, err := os.Stat(filepath.Join(dir, "home", "data", "rows")); err != nil {
		t.Errorf("the removal of the private home has followed a link: %v", err)
	}
}

// TestCommandsAreSeparate uses two sandboxes, as two workers of one machine do.
func TestCommandsAreSeparate(t *testing.T) {
	forUsers(t, func(t *testing.T, user string) {
		dir := makeTree(t)
		early := startShell(t, New(Config{User: user}), dir, Access{})
		s := New(Config{User: user})
		project, err := s.NewFolder()
		noError(t, err)
		defer project.Remove()
		noError(t, errors.Join(os.WriteFile(project.Path+"/code", nil, 0o600), s.Chown(project.Path)))
		owner := startShell(t, s, project.Path, Access{Write: []string{project.Path}})
		files := strings.Fields(owner.can("echo >>code", "echo >~/a; echo >$TMPDIR/b; echo ~/a $TMPDIR/b $PWD/code /proc/$$/environ"))
		for _, other := range []shell{early, startShell(t, s, dir, Access{})} {
			for _, file := range append(files, "/proc/"+strconv.Itoa(os.Getpid())+"/environ", "/proc/"+strconv.Itoa(os.Getpid())+"/mem") {
				other.cannot("cat " + file)
			}
			if s.abi >= 6 {
				other.cannot("kill -0 " + strconv.Itoa(os.Getpid()))
			}
		}
		owner.end()
		if _, err := os.Stat(filepath.Dir(files[0])); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the home after the end: %v; want it removed", err)
		}
	})
}

// TestInheritedFile: a shell may have opened the token file for the worker, as in /dev/fd/63.
func TestInheritedFile(t *testing.T) {
	dir := makeTree(t, "token")
	opened, err := os.Open(dir + "/token")
	noError(t, err)
	defer opened.Close()
	fd, err := unix.FcntlInt(opened.Fd(), unix.F_DUPFD, 60) // stays open across exec
	noError(t, err)
	defer unix.Close(fd)
	path := "/dev/fd/" + strconv.Itoa(fd)
	sh := startShell(t, New(Config{Hide: []string{path}}), dir, Access{})
	sh.can("test ! -e "+path, "cat /proc/self/status")
	sh.cannot("cat token")
}

func TestTemporaryFilesInSharedMemory(t *testing.T) {
	dir := makeTree(t)
	t.Setenv("TMPDIR", SharedMemory)
	startShell(t, New(Config{Spare: dir}), dir, Access{}).can("f=$(mktemp -p /dev/shm) && rm $f")
}

// TestWithoutLandlock: the command still gets a home and a temporary folder.
func TestWithoutLandlock(t *testing.T) {
	forUsers(t, func(t *testing.T, user string) {
		dir := makeTree(t, "token")
		s := New(Config{User: user, Hide: []string{dir + "/token"}})
		s.abi = 0
		startShell(t, s, dir, Access{}).can("cat token", "touch ~/a $TMPDIR/b", "test $(dirname ~) = $(dirname $(realpath $TMPDIR))")
	})
}

// TestOlderLandlock builds the rulesets of earlier kernels.
func TestOlderLandlock(t *testing.T) {
	dir := makeTree(t, "token", "data/a/rows")
	s := New(Config{Hide: []string{dir + "/token"}})
	for ; s.abi >= 2; s.abi-- {
		sh := startShell(t, s, dir, Access{})
		sh.cannot("cat token")
		sh.can("ln data/a/rows data/rows && rm data/rows")
	}
}

func TestStartFails(t *testing.T) {
	dir := makeTree(t, "worker/python")
	noError(t, os.Chmod(dir+"/worker/python", 0o755))
	s := New(Config{Hide: []string{dir + "/worker"}})
	elsewhere := exec.Command("true")
	elsewhere.Dir = dir + "/missing"
	for cmd, want := range map[*exec.Cmd]error{
		exec.Command(dir + "/missing"): fs.ErrNotExist, exec.Command(dir + "/worker/python"): fs.ErrPermission,
		exec.Command("no-such-command"): exec.ErrNotFound, elsewhere: fs.ErrNotExist,
	} {
		if err := s.Run(cmd, Access{}); !errors.Is(err, want) {
			t.Errorf("%v: %v; want %v", cmd, err, want)
		}
	}
	if err := s.Run(exec.Command("true"), Access{Read: []string{dir + "/missing"}}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("access to a missing folder: %v", err)
	}
	if left, err := os.ReadDir(s.listRoots()[0]); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// TestRootIsALink: another user may have put a link in the place of the root.
func TestRootIsALink(t *testing.T) {
	dir := makeTree(t, "theirs/x", "tmp/ringleader-"+strconv.Itoa(os.Getuid())+" -> ../theirs")
	folder, err := New(Config{Spare: dir}).NewFolder()
	noError(t, err)
	defer folder.Remove()
	if strings.HasPrefix(resolve(folder.Path), dir+"/theirs") {
		t.Errorf("folder %s", folder.Path)
	}
}
