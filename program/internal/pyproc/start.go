package pyproc

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// Interpreter says how to start Python.
type Interpreter struct {
	Python  string // its path, or a name in $PATH
	Archive []byte // the zip file that it runs
	Dir     string
	Env     []string
	Sandbox *sandbox.Sandbox
	Access  sandbox.Access
	Log     *slog.Logger // gets what the program prints; nil: standard error does
	// Terminal, if it is not nil, takes the place of Log, and has no redactor.
	Terminal *Terminal
}

// Terminal is the standard input and output of a program that a person debugs.
type Terminal struct {
	Input  *os.File
	Output io.Writer
}

// Start starts an interpreter that waits for requests.
func Start(cfg Config, in Interpreter) (*Process, error) {
	script, err := MemoryFile("ringleader.zip")
	if err != nil {
		return nil, err
	}
	defer script.Close()
	if _, err := script.Write(in.Archive); err != nil {
		return nil, err
	}
	p, there, err := newProcess(cfg)
	if err != nil {
		return nil, err
	}
	defer there.Close()
	// The process has these files as 3, 4 and 5.
	cmd := exec.Command(in.Python, "/proc/self/fd/3", "4", "5")
	cmd.ExtraFiles, cmd.Env, cmd.Dir = []*os.File{script, there, p.crashes}, in.Env, in.Dir
	stderr := daemonlog.NewWriter(os.Stderr) // a blocked stderr must not stop the program
	p.printed = &output{to: stderr, log: in.Log, now: time.Now, redactor: cfg.Redactor}
	cmd.Stdout, cmd.Stderr = p.printed, p.printed
	if t := in.Terminal; t != nil {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = t.Input, t.Output, t.Output
	}
	cmd.WaitDelay = time.Second // a process that the program has started may keep the pipe open
	if p.tree, err = in.Sandbox.Start(cmd, in.Access); err != nil {
		stderr.Close(time.Second)
		p.closeFiles()
		return nil, adviseOnStart(err, in.Sandbox, cmd.Path)
	}
	p.pid, p.wait = p.tree.First, func() string {
		_ = cmd.Wait() // the state says more
		p.tree.Release()
		p.printed.flush()
		stderr.Close(time.Second)
		if findCrash(p.crashes, cfg.Program).place != "" && cmd.ProcessState.ExitCode() >= 0 {
			return cmd.ProcessState.String() + "; the program must not end its process"
		}
		return cmd.ProcessState.String()
	}
	return p, nil
}

// adviseOnStart adds advice to an error that concerns the interpreter at path.
func adviseOnStart(err error, box *sandbox.Sandbox, path string) error {
	failed, isOfFile := errors.AsType[*fs.PathError](err)
	if !errors.As(err, new(*exec.Error)) && (!isOfFile || failed.Path != path) {
		return err
	}
	advice := "install Python there, or name the interpreter of a virtual environment"
	switch isDenied := errors.Is(err, os.ErrPermission); {
	case isDenied && box.Hides(path):
		advice = "the worker hides this path from programs: want a Python elsewhere, or --sandbox-allow of the worker"
	case isDenied && box.User() != "":
		advice = "programs run as " + box.User() + ": want a Python that this user can run, or another --program-user of the worker"
	}
	return fmt.Errorf("how.python: %w; %s", err, advice)
}

// FlushOutput passes on what the interpreter and its forks have printed and is still held back. It
// does not wait for a call.
func (p *Process) FlushOutput() { p.printed.flush() }
