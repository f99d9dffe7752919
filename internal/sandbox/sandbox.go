// Package sandbox starts the code of jobs so that it cannot read the secrets of the worker or the
// files of other jobs. The kernel enforces that with Landlock: see landlock(7). No process of a
// command outlives it.
//
// Begin with New and Sandbox.Start. docs/guides/cluster/security.md says what is protected.
package sandbox

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
)

// Config says who runs commands, and what they cannot read.
type Config struct {
	User string // runs the commands, which only root can choose; empty: the user of this process
	// Commands can neither read nor change these files and folders, which need not exist yet. The
	// usual places of credentials are hidden too: see FindCredentials and home.go.
	Hide []string
	// All commands may read and change these paths, also if they lie below hidden ones.
	Allow       []string
	Environment []string // of this process, os.Environ(), which names places of credentials
	// Spare gets the private folders if no better place can be written: see listRoots. Optional.
	Spare string
}

// Sandbox starts commands. Its methods may be called at the same time. A nil *Sandbox is
// Unconfined("").
type Sandbox struct {
	config  Config
	private bool // each command gets a home and a temporary folder
	abi     int  // version of Landlock; 0: nothing is hidden

	mu    sync.Mutex
	later []string // hidden by Hide
}

// New returns a sandbox. It hides nothing if Check returns an error. See RunLauncher too.
func New(c Config) *Sandbox {
	abi, _ := findABI() // Check returns the error
	return &Sandbox{config: c, private: true, abi: abi}
}

// Unconfined returns a sandbox for a person's own code. It only chooses the user (empty: that of
// this process), withholds secret variables, and gives a home to a user without one.
func Unconfined(user string) *Sandbox { return &Sandbox{config: Config{User: user}} }

// Check returns an error if the kernel cannot confine commands.
func Check() error {
	_, err := findABI()
	return err
}

func (s *Sandbox) orUnconfined() *Sandbox {
	if s == nil {
		return Unconfined("")
	}
	return s
}

// User returns the name of the user that runs commands, or "" for the user of this process.
func (s *Sandbox) User() string { return s.orUnconfined().config.User }

// Hide hides a further path from the commands that start from now on.
func (s *Sandbox) Hide(path string) {
	s = s.orUnconfined()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.later, path) {
		s.later = append(s.later, path)
	}
}

// Access names files and folders that one command may use although they lie below hidden ones. They
// must exist, and their modes must admit the sandbox's user: see Chown.
type Access struct {
	Read  []string // to read and execute
	Write []string // to change too
	// WritesNothingElse leaves a command of Unconfined only Write and the devices to change. It has
	// no effect if Check returns an error.
	WritesNothingElse bool
	// The command also gets these variables, NAME=VALUE, although they may be secret.
	Variables []string
}

// Start starts a command as the sandbox's user, without the secret variables of cmd.Env (nil: of
// this process). If cmd.Dir is hidden, access must name it. The caller calls cmd.Wait, which waits
// for all processes of the tree, and then Tree.Release. Start replaces cmd.SysProcAttr and
// cmd.Cancel. Signals go through the tree, since cmd.Process is its supervisor.
func (s *Sandbox) Start(cmd *exec.Cmd, access Access) (*Tree, error) {
	s = s.orUnconfined()
	who, err := findAccount(s.config.User)
	if err != nil {
		return nil, err
	}
	cmd.Env = who.setNames(append(slices.DeleteFunc(cmd.Environ(), IsSecret), access.Variables...))
	if !s.private {
		return who.startUnconfined(cmd, access)
	}
	own, err := s.createFolder()
	if err != nil {
		return nil, err
	}
	temporary, removeLink := shortenPath(own.Path + "/tmp")
	cmd.Env = append(cmd.Env, "TMPDIR="+temporary, "TMP="+temporary, "TEMP="+temporary)
	release := func() {
		removeLink()
		_ = own.Remove() // the next folder's creation removes what stays
	}
	tree, err := s.startIn(own.Path, cmd, who, access)
	if err != nil {
		release()
		return nil, err
	}
	tree.removeHome = release
	return tree, nil
}

// startReadOnly starts a command with Access.WritesNothingElse.
func startReadOnly(cmd *exec.Cmd, who account, access Access) (*Tree, error) {
	abi, err := findABI()
	if err != nil {
		return startTree(cmd, who)
	}
	allowed := []string{"/dev", "/proc", SharedMemory} // CUDA names its threads through /proc
	if output, ok := cmd.Stderr.(*os.File); ok {
		// To open /dev/stderr is to open the file behind it.
		if path, err := filepath.EvalSymlinks(output.Name()); err == nil {
			allowed = append(allowed, path)
		}
	}
	rules, err := buildRuleset(abi, newHiddenSet(nil), allowed, access)
	if err != nil {
		return nil, fmt.Errorf("confine the program: %w", err)
	}
	defer rules.Close()
	return startConfined(cmd, who, rules)
}

// startIn starts a command whose home and temporary folder lie in the empty folder own.
func (s *Sandbox) startIn(own string, cmd *exec.Cmd, who account, access Access) (*Tree, error) {
	hidden := s.findHidden(cmd.Path)
	err := os.Mkdir(own+"/tmp", 0o700)
	if err == nil {
		cmd.Env, err = s.mirrorFolders(own, cmd.Env, hidden)
	}
	if err == nil {
		err = who.chownTree(own)
	}
	if err != nil {
		return nil, fmt.Errorf("make a home for the program: %w", err)
	}
	if s.abi == 0 {
		return startTree(cmd, who)
	}
	access.Write = append(slices.Clone(access.Write), own)
	rules, err := buildRuleset(s.abi, hidden, s.config.Allow, access)
	if err != nil {
		return nil, fmt.Errorf("confine the program: %w", err)
	}
	defer rules.Close()
	return startConfined(cmd, who, rules)
}

// Run starts a command as Start does, and waits for its end.
func (s *Sandbox) Run(cmd *exec.Cmd, access Access) error {
	tree, err := s.Start(cmd, access)
	if err != nil {
		return err
	}
	defer tree.Release()
	return cmd.Wait()
}

// Hides tells whether a path is hidden or lies below a hidden one. Allow and Access do not count.
func (s *Sandbox) Hides(path string) bool {
	return s != nil && s.abi > 0 && s.findHidden("").covers(resolve(path))
}

// Closes tells whether a directory takes no new files because it lies above a hidden path.
func (s *Sandbox) Closes(dir string) bool {
	return s != nil && s.abi > 0 && s.findHidden("").parents[resolve(dir)]
}

// findHidden returns what a command that starts now must not reach. executable may be empty.
func (s *Sandbox) findHidden(executable string) *hiddenSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	present := slices.DeleteFunc(append(s.listRoots(), FindCredentials(s.config.Environment)...), func(path string) bool {
		_, err := os.Lstat(path)
		return err != nil // to hide it would needlessly close its parent to new files
	})
	hidden := newHiddenSet(slices.Concat(s.config.Hide, s.later, present))
	// Unlike a key, these have no versions beside them: .profile must not hide profile.py.
	versioned := hidden.files
	for _, path := range listDotEntries(s.config.Environment, executable) {
		hidden.add(path)
	}
	hidden.files = versioned
	return hidden
}
