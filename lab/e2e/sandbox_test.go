package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// ordinaryUser is the number of a user without a name, as in a container.
const ordinaryUser = 61234

// TestSandbox trains a program that tries to read each secret of its worker. The sandbox alone
// protects the files: without it, the same program reads all of them.
func TestSandbox(t *testing.T) {
	slowtest.Mark(t)
	if err := sandbox.Check(); err != nil {
		t.Skip(err)
	}
	self := os.Getuid()
	type users struct{ worker, program int }
	all := map[string]users{"ordinary user": {self, self}}
	if self == 0 {
		all = map[string]users{"ordinary user": {ordinaryUser, ordinaryUser}, "root": {0, 65534}, "root for programs too": {0, 0}}
		noError(t, errors.Join(os.Chmod(filepath.Dir(program), 0o755), os.Chmod(program, 0o755)))
	}
	for name, u := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			site := newSecretSite(t, u.worker, u.program)
			for secret, outcome := range site.trainProbe("on") {
				if outcome != "refused" {
					t.Errorf("%s: %s; want a refusal", secret, outcome)
				}
			}
			for secret, outcome := range site.trainProbe("off") {
				// The kernel keeps another user from the worker's process and key. It may also
				// keep a child from its parent's memory.
				guarded := secret == "memory" || u.program != u.worker && (secret == "environment" || secret == "--token-file")
				if outcome != "read" && !guarded {
					t.Errorf("%s without the sandbox: %s; want it read", secret, outcome)
				}
			}
		})
	}
}

// secretSite is a coordinator, and the files of a worker's machine.
type secretSite struct {
	*daemons
	root, python    string
	worker, program int               // users
	secrets         map[string]string // paths, by what they are
}

func newSecretSite(t *testing.T, worker, program int) *secretSite {
	root, err := os.MkdirTemp("", "site") // t.TempDir is closed to others, and too long for sockets
	noError(t, err)
	t.Cleanup(func() { noError(t, os.RemoveAll(root)) })
	s := &secretSite{root: root, python: pythontest.NumPyFor(t, program), worker: worker, program: program}
	s.daemons = startCoordinator(t, "--stores", root+"/stores")
	s.secrets = map[string]string{
		"--token-file": "etc/key", "RINGLEADER_TOKEN_FILE": "other/token", "default token file": "home/.config/ringleader/token",
		"systemd credential": "unit/token", "mounted secret": "volume/..1/password", "AWS credentials": "home/.aws/credentials",
		"AWS_SHARED_CREDENTIALS_FILE": "aws/keys", "AWS_WEB_IDENTITY_TOKEN_FILE": "aws/identity", "--dir": "worker/id", "--cache": "cache/rows",
		"--sandbox-hide": "private/notes", "store of another job": "stores/job-other/model",
		"home of another job": fmt.Sprintf("tmp/ringleader-%d/other/home/notes", worker),
	}
	for secret, name := range s.secrets {
		s.secrets[secret] = s.writeFile(name, "only-for-this-test")
	}
	s.secrets["mounted secret"] = root + "/volume/password"
	noError(t, errors.Join(os.Symlink("..1", root+"/volume/..data"), os.Symlink("..data/password", root+"/volume/password")))
	s.writeFile("etc/key", mustRun(t, "token", "issue", "--role", "worker", "--token-file", s.flags[3]))
	s.writeFile("shared/data", "7")
	noError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if entry.IsDir() {
			err = os.Chmod(path, 0o777)
		}
		return errors.Join(err, os.Lchown(path, worker, -1))
	}))
	noError(t, os.Chmod(root+"/etc/key", 0o600))
	other, err := os.Open(filepath.Dir(filepath.Dir(s.secrets["home of another job"])))
	noError(t, err)
	t.Cleanup(func() { noError(t, other.Close()) })
	noError(t, syscall.Flock(int(other.Fd()), syscall.LOCK_EX)) // that job's worker is alive
	return s
}

func (s *secretSite) writeFile(name, text string) (path string) {
	path = filepath.Join(s.root, name)
	noError(s.T, errors.Join(os.MkdirAll(filepath.Dir(path), 0o777), os.WriteFile(path, []byte(text), 0o644), os.Chmod(path, 0o644)))
	return path
}

// runAs makes a command run as a user.
func runAs(uid int, cmd *exec.Cmd) *exec.Cmd {
	if uid != os.Getuid() {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
	}
	return cmd
}

// trainProbe trains testdata/probe.py on a new worker, and returns what it says about each secret.
func (s *secretSite) trainProbe(mode string) (outcomes map[string]string) {
	at := func(name string) string { return filepath.Join(s.root, name) }
	args := []string{"worker", "--id", mode, "--dir", at("worker"), "--cache", at("cache"), "--lanes", "1", "--coordinators", s.flags[1], "--token-file", at("etc/key"),
		"--metrics-password-file", at("volume/password"), "--allow-programs", "--sandbox", mode}
	if mode == "on" {
		args = append(args, "--sandbox-hide", at("private"))
	}
	if s.program == 0 {
		args = append(args, "--program-user", "root")
	}
	cmd := runAs(s.worker, exec.CommandContext(s.Context(), program, args...))
	cmd.Dir, cmd.Env = s.root, []string{"PATH=/usr/bin:/bin", "PYTHONDONTWRITEBYTECODE=1", "HOME=" + at("home"), "TMPDIR=" + at("tmp"), "CREDENTIALS_DIRECTORY=" + at("unit")}
	for _, variable := range []string{"RINGLEADER_TOKEN_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE"} {
		cmd.Env = append(cmd.Env, variable+"="+s.secrets[variable])
	}
	worker := s.startCommand(cmd)
	secrets := maps.Clone(s.secrets)
	secrets["environment"], secrets["memory"] = fmt.Sprintf("/proc/%d/environ", cmd.Process.Pid), fmt.Sprintf("/proc/%d/mem", cmd.Process.Pid)
	config, err := json.Marshal(map[string]any{"secrets": secrets, "worker": cmd.Process.Pid, "shared": at("shared")})
	noError(s.T, err)
	probe, err := filepath.Abs("testdata/probe.py")
	noError(s.T, err)
	job := s.writeFile("shared/job.yaml", fmt.Sprintf("name: %s\nwhat: {program: {file: %q, config: %s}, steps: 2, shards: 1, examples_per_shard: 2}\n"+
		"how: {python: %q, deadlines: {hang: 20s}}\n", mode, probe, config, s.python))
	mustRun(s.T, append([]string{"job", "submit", job, "--wait"}, s.flags...)...)
	noError(s.T, cmd.Process.Signal(syscall.SIGTERM))
	worker.waitExit()
	report, err := os.ReadFile(at("shared/report"))
	noError(s.T, errors.Join(err, json.Unmarshal(report, &outcomes), os.Remove(at("shared/report"))))
	if !slices.Equal(slices.Sorted(maps.Keys(outcomes)), slices.Sorted(maps.Keys(secrets))) {
		s.Fatalf("the program has tried %v; want %v", outcomes, secrets)
	}
	return outcomes
}

func TestSandboxFlags(t *testing.T) {
	for flags, want := range map[string]string{"--sandbox no": "want auto, on or off", "--sandbox off --sandbox-hide /x": "hides nothing"} {
		if _, stderr, err := runProgram(t, append([]string{"worker", "--dir", t.TempDir()}, strings.Fields(flags)...)...); err == nil || !strings.Contains(stderr, want) {
			t.Errorf("%s: %v, %s; want %q", flags, err, stderr, want)
		}
	}
}
