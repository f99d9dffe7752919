package pyenv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

const (
	// keepFor is the time after its last use at which an environment is removed.
	keepFor = 7 * 24 * time.Hour
	// buildLimit ends a build whose packages compile, or download, without end.
	buildLimit = 2 * time.Hour
	// pollInterval is how often a build advances the heartbeat, and a waiting process tries a lock.
	pollInterval = 100 * time.Millisecond
	// interpreterName is a link in the folder of a build to the Python that it was built on.
	interpreterName = ".interpreter"
)

// Cache is a directory of shared packages. Each recipe has a folder HASH, which uv writes, a file
// HASH.lock that its users lock, and a file HASH.done. That has the size in bytes, and the time of
// the last use.
type Cache struct {
	Dir         string           // empty: below the user's directory for caches
	Size        int64            // bytes; 0: a quarter of the disk. See pruneCache
	Sandbox     *sandbox.Sandbox // runs uv, because the build of a package is code of the job
	Environment []string         // variables of uv, NAME=VALUE
	Patience    time.Duration    // how long a build waits for an index that is away
	Heartbeat   *atomic.Uint64   // advanced during a build; may be nil
	Log         *slog.Logger

	granted  []string            // see grantVariables
	redactor *printable.Redactor // of the secrets among them
}

// markUsed fails unless the packages in a folder are complete.
func markUsed(dir string) error { return os.Chtimes(dir+".done", time.Time{}, time.Now()) }

// findInterpreter returns the program to which the Python of an environment links.
func findInterpreter(dir string) (string, error) {
	return filepath.EvalSymlinks(filepath.Join(dir, venvName, "bin", "python"))
}

// skipOrphans returns the folder for the packages of a recipe. It passes over finished folders
// whose Python is gone or is another program now. A running job may still hold these, so they are
// left to pruneCache.
func skipOrphans(dir string) string {
	for {
		if _, err := os.Stat(dir + ".done"); err != nil {
			return dir
		}
		now, err := findInterpreter(dir)
		was, unknown := os.Readlink(filepath.Join(dir, interpreterName)) // an old one has no link
		if err == nil && (unknown != nil || was == now) {
			return dir
		}
		dir += "+"
	}
}

// openShared locks the shared packages of an environment, and builds them if necessary.
func (c Cache) openShared(ctx context.Context, e *Environment, made recipe) (err error) {
	e.lock, err = os.OpenFile(e.shared+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	for err == nil {
		if tryLock(e.lock, unix.LOCK_SH) && markUsed(e.shared) == nil {
			c.pruneCache(filepath.Dir(e.shared))
			return nil
		}
		// A conversion that fails gives up the shared lock: see flock(2).
		if tryLock(e.lock, unix.LOCK_EX) {
			err = c.buildOnce(ctx, made, e)
			continue
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

func (c Cache) createDir() (dir string, err error) {
	if dir = c.Dir; dir == "" {
		if dir, err = os.UserCacheDir(); err != nil {
			return "", err
		}
		dir = filepath.Join(dir, "ringleader", "environments")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}

func tryLock(f *os.File, how int) bool { return unix.Flock(int(f.Fd()), how|unix.LOCK_NB) == nil }

// buildOnce builds an environment unless another process has just done that. The caller has the
// exclusive lock.
func (c Cache) buildOnce(ctx context.Context, made recipe, e *Environment) error {
	if markUsed(e.shared) == nil {
		return nil
	}
	began := time.Now()
	c.Log.Info("building the environment", "from", made.main)
	c.pruneCache(filepath.Dir(e.shared))
	err := errors.Join(os.RemoveAll(e.shared), os.Mkdir(e.shared, 0o700))
	if err == nil {
		err = runner{Cache: c, home: e.shared, dir: filepath.Join(e.shared, made.dir), lock: e.lock}.installShared(ctx, made)
	}
	if err == nil {
		var python string
		if python, err = findInterpreter(e.shared); err == nil {
			err = os.Symlink(python, filepath.Join(e.shared, interpreterName))
		}
	}
	if err == nil { // after a power cut, a finished environment must be whole
		size := strconv.AppendInt(nil, measureFolder(e.shared), 10)
		err = errors.Join(unix.Syncfs(int(e.lock.Fd())), os.WriteFile(e.shared+".done", size, 0o600))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(e.shared+".done"), os.RemoveAll(e.shared))
	}
	c.Log.Info("built the environment", "took", time.Since(began).Round(100*time.Millisecond).String())
	return nil
}

// showProgress advances the heartbeat until stop is called. The context ends after buildLimit.
func (c Cache) showProgress(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithTimeoutCause(ctx, buildLimit, fmt.Errorf("uv has not ended within %v", buildLimit))
	done := make(chan struct{})
	go func() {
		defer close(done)
		for c.Heartbeat != nil {
			select {
			case <-time.After(pollInterval):
				c.Heartbeat.Add(1)
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(); <-done }
}
