package pyenv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// OldestUV is the first version of uv that has all options of this package.
const OldestUV = "0.8.14"

// Names in the folder of a build. They are hidden, so no file of a project has them.
const (
	venvName      = ".venv"
	downloadsName = ".downloads"
)

// runner runs uv for one job.
type runner struct {
	Cache
	home   string         // gets the environment, the downloads, and a Python if uv needs one
	dir    string         // in which uv runs
	access sandbox.Access // beside home
	lock   *os.File       // uv inherits it, so the lock lasts until uv has ended; may be nil

	returnsLog bool // runUV returns uv's standard error, and not its standard output
}

func (r runner) venv() string { return filepath.Join(r.home, venvName) }

// complaint is what uv has printed before it failed.
type complaint string

// maxComplaint is the number of characters of uv's output in an error.
const maxComplaint = 800

// Error makes one line of a complaint. It keeps the beginning, which names the package, and the
// end, which has the cause.
func (c complaint) Error() string {
	text := []rune(printable.Escape(strings.Join(strings.Fields(printable.HideCredentials(string(c))), " ")))
	if len(text) > maxComplaint {
		text = slices.Concat(text[:maxComplaint/2], []rune(" ... "), text[len(text)-maxComplaint/2:])
	}
	if c.matches(unknownOption) {
		return "uv: " + string(text) + "; want uv " + OldestUV + " or later"
	}
	return "uv: " + string(text)
}

// uv has one exit code for many causes, so its words tell them apart.
var (
	unknownOption = regexp.MustCompile(`^error: (unexpected argument|the argument .* cannot be used)`)
	serverAway    = regexp.MustCompile(`HTTP status (server error|client error \((408|429))|error sending request|timed out|` +
		`response body error|Could not resolve host|Failed to connect to`)
	badCertificate = regexp.MustCompile(`invalid peer certificate`)
	loginRefused   = regexp.MustCompile(`401 Unauthorized|403 Forbidden|Missing credentials`)
	lockDiffers    = regexp.MustCompile(`needs to be updated|No solution found`)
	packagesDiffer = regexp.MustCompile(`(?m)^(Add|Update|Remove) `)
	buildFailed    = regexp.MustCompile(`Failed to (build|generate)`)
)

func (c complaint) matches(words *regexp.Regexp) bool { return words.MatchString(string(c)) }

func isAway(err error) bool {
	c, _ := errors.AsType[complaint](err)
	return c.matches(serverAway) && !c.matches(badCertificate)
}

// runUV returns what uv prints. While a server is away, it tries again for the time Patience.
func (r runner) runUV(ctx context.Context, args ...string) (string, error) {
	var limit time.Time
	for pause := r.Patience / 64; ; pause = min(2*pause, r.Patience/8) {
		out, err := r.runOnce(ctx, args)
		if limit.IsZero() {
			limit = time.Now().Add(r.Patience)
		}
		if !isAway(err) || !time.Now().Before(limit) {
			return out, err
		}
		r.Log.Warn("waiting for the package index", "error", err)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}

// runOnce gives each build its own cache of downloads: with a common one, the code that one job's
// packages run when they are built could change the packages of other jobs.
func (r runner) runOnce(ctx context.Context, args []string) (string, error) {
	uv, err := exec.LookPath("uv")
	if err != nil {
		return "", errors.New("this machine has no uv on its PATH; install it, as with pip install uv")
	}
	cmd := exec.CommandContext(ctx, uv, args...)
	cmd.Dir = r.dir
	cmd.Env = append(slices.Clone(r.Environment), "NO_COLOR=1", "UV_NO_PROGRESS=1", "UV_NO_WRAP=1", ownVariable+"=",
		"VIRTUAL_ENV="+r.venv(), "UV_PROJECT_ENVIRONMENT="+r.venv(),
		"UV_CACHE_DIR="+filepath.Join(r.home, downloadsName), "UV_LINK_MODE=hardlink",
		"UV_PYTHON_INSTALL_DIR="+filepath.Join(r.home, ".python"))
	if r.lock != nil {
		cmd.ExtraFiles = []*os.File{r.lock}
	}
	cmd.WaitDelay = time.Second
	var out, printed bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &printed
	err = r.Sandbox.Run(cmd, sandbox.Access{Read: r.access.Read, Write: append([]string{r.home}, r.access.Write...), Variables: r.granted})
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	if err != nil && printed.Len() > 0 {
		c := complaint(r.redactor.Hide(printed.String()))
		if c.matches(loginRefused) {
			return "", fmt.Errorf("%w; %s", c, adviseLogin(r.granted))
		}
		return "", c
	} else if err != nil {
		return "", fmt.Errorf("run uv in %s: %w", r.dir, err)
	}
	if r.returnsLog {
		return r.redactor.Hide(printed.String()), nil
	}
	return out.String(), nil
}

// chooseIndex returns the variables of uv. Variables precede files in uv, but the mirror of a
// worker stands for PyPI, and must not replace the index that a job names.
func (l *Layout) chooseIndex(variables []string) []string {
	if l.index == "" && !l.settings.hasDefaultIndex() && !l.metadata.getTable("tool", "uv").hasDefaultIndex() {
		return variables
	}
	variables = slices.DeleteFunc(slices.Clone(variables), func(entry string) bool {
		return strings.HasPrefix(entry, "UV_DEFAULT_INDEX=") || strings.HasPrefix(entry, "UV_INDEX_URL=")
	})
	if l.index != "" && !strings.Contains(l.index, "${") { // /etc/uv/uv.toml would precede it too
		variables = append(variables, "UV_DEFAULT_INDEX="+l.index)
	}
	return variables
}
