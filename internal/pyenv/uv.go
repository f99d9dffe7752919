package pyenv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// Names in the folder of a build. They are hidden, so no file of a project has them.
const (
	venvName     = ".venv"
	packagesName = ".packages.txt"
	commitsName  = ".commits.txt"
)

// build runs uv in a folder with the files of a recipe.
type build struct {
	Cache
	recipe Recipe
	dir    string
	lock   *os.File // uv inherits it, so the lock outlives a killed worker; may be nil
}

// Resolve chooses the versions of a recipe's packages, and returns them for Recipe.Packages.
func (c Cache) Resolve(ctx context.Context, r Recipe) (string, error) {
	folder, err := c.Sandbox.NewFolder()
	if err != nil {
		return "", err
	}
	defer folder.Remove()
	ctx, stop := c.showProgress(ctx)
	defer stop()
	b := build{Cache: c, recipe: r, dir: folder.Path}
	if err := b.createVenv(ctx); err != nil {
		return "", err
	}
	return b.runUV(ctx, "pip", "compile", "--quiet", "--no-header", "--no-annotate", "--no-strip-extras", "--python", venvName, "./"+r.main)
}

// createVenv writes the files of the recipe, and makes an environment without packages.
func (b build) createVenv(ctx context.Context) error {
	files := maps.Clone(b.recipe.files)
	files[packagesName], files[commitsName] = []byte(b.recipe.Packages), nil
	for line := range strings.Lines(b.recipe.Packages) {
		// As a constraint, a commit conflicts with a branch that has moved on. It must override.
		if strings.Contains(line, " @ git+") {
			files[commitsName] = append(files[commitsName], line...)
		}
	}
	var err error
	for name, content := range files {
		path := filepath.Join(b.dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644))
	}
	if err := errors.Join(err, b.Sandbox.Chown(b.dir)); err != nil {
		return err
	}
	args := []string{"venv", venvName}
	if b.recipe.Python != "" {
		args = append(args, "--python", b.recipe.Python)
	}
	_, err = b.runUV(ctx, args...)
	return err
}

// installPackages builds the environment. Programs cannot write there, so uv compiles the bytecode.
// The project itself is not installed: its folder is on the program's path.
func (b build) installPackages(ctx context.Context) error {
	if err := b.createVenv(ctx); err != nil {
		return err
	}
	args := []string{"pip", "install", "--requirements", "./" + b.recipe.main, "--constraints", packagesName, "--overrides", commitsName}
	if b.recipe.main == lockFile {
		args = []string{"sync", "--frozen", "--no-dev", "--no-install-local"}
	}
	_, err := b.runUV(ctx, append(args, "--compile-bytecode", "--python", venvName)...)
	return errors.Join(err, os.RemoveAll(filepath.Join(b.dir, ".downloads")))
}

// runUV returns what uv prints. Each build has its own cache of downloads: with a common one, the
// code that one job's packages run when they are built could change the packages of other jobs.
func (b build) runUV(ctx context.Context, args ...string) (string, error) {
	uv, err := exec.LookPath("uv")
	if err != nil {
		return "", errors.New("this machine has no uv on its PATH; install it, as with pip install uv")
	}
	cmd := exec.CommandContext(ctx, uv, args...)
	cmd.Dir = b.dir
	cmd.Env = append(slices.Clone(b.Environment), "NO_COLOR=1", "UV_NO_PROGRESS=1", "UV_NO_WRAP=1", "VIRTUAL_ENV=",
		"UV_PROJECT_ENVIRONMENT="+filepath.Join(b.dir, venvName),
		"UV_CACHE_DIR="+filepath.Join(b.dir, ".downloads"), "UV_LINK_MODE=hardlink",
		"UV_PYTHON_INSTALL_DIR="+filepath.Join(b.dir, ".python"))
	if b.lock != nil {
		cmd.ExtraFiles = []*os.File{b.lock}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	var out, complaint bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &complaint
	err = b.Sandbox.Run(cmd, sandbox.Access{Write: []string{b.dir}})
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	if err != nil && complaint.Len() > 0 {
		return "", fmt.Errorf("uv: %s", summarizeComplaint(complaint.String()))
	} else if err != nil {
		return "", fmt.Errorf("run uv in %s: %w", b.dir, err)
	}
	return out.String(), nil
}

// maxComplaint is the number of characters of uv's output in an error.
const maxComplaint = 800

// summarizeComplaint makes one line of what uv has printed. It keeps the beginning, which names the
// package, and the end, which has the cause.
func summarizeComplaint(printed string) string {
	text := []rune(printable.Escape(strings.Join(strings.Fields(printed), " ")))
	if len(text) > maxComplaint {
		text = slices.Concat(text[:maxComplaint/2], []rune(" ... "), text[len(text)-maxComplaint/2:])
	}
	return string(text)
}
