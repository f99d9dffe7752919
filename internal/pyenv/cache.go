// Package pyenv builds the Python environments that jobs ask for, with uv, and keeps them in a
// cache that the workers of one machine may share. Begin with ReadRecipe and Cache.Open.
package pyenv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

const (
	// keepFor is the time after its last use at which an environment is removed.
	keepFor = 7 * 24 * time.Hour
	// buildLimit ends a build whose packages compile, or download, without end.
	buildLimit = 2 * time.Hour
	// pollInterval is how often a build advances the heartbeat, and a waiting process tries a lock.
	pollInterval = 100 * time.Millisecond
)

// Cache is a directory of environments. Each has a folder HASH, which uv writes, a file HASH.lock
// that its users lock, and a file HASH.done whose time is that of the last use.
type Cache struct {
	Dir         string           // empty: below the user's directory for caches
	Sandbox     *sandbox.Sandbox // runs uv, because the build of a package is code of the job
	Environment []string         // variables of uv, NAME=VALUE
	Heartbeat   *atomic.Uint64   // advanced during a build; may be nil
	Log         *slog.Logger
}

// Environment is a built environment. It is not removed before Close.
type Environment struct {
	Dir  string // a program must be able to read it
	lock *os.File
}

// Python returns the path of the interpreter.
func (e *Environment) Python() string { return filepath.Join(e.Dir, venvName, "bin", "python") }

// Close ends the use.
func (e *Environment) Close() {
	_ = os.Chtimes(e.Dir+".done", time.Time{}, time.Now()) // without it, it is built again earlier
	_ = e.lock.Close()
}

// Open returns the environment of a recipe. It builds the environment, or waits for another process
// that does, unless the cache has it. A build that fails leaves nothing behind.
func (c Cache) Open(ctx context.Context, r Recipe) (*Environment, error) {
	dir, err := c.createDir()
	if err != nil {
		return nil, err
	}
	e := &Environment{Dir: filepath.Join(dir, r.hashRecipe())}
	if e.lock, err = os.OpenFile(e.Dir+".lock", os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, err
	}
	ctx, stop := c.showProgress(ctx)
	defer stop()
	for err == nil {
		if tryLock(e.lock, unix.LOCK_SH) && os.Chtimes(e.Dir+".done", time.Time{}, time.Now()) == nil {
			pruneCache(dir)
			return e, nil
		}
		// A conversion that fails gives up the shared lock: see flock(2).
		if tryLock(e.lock, unix.LOCK_EX) {
			err = c.buildOnce(ctx, r, e)
			continue
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return nil, errors.Join(err, e.lock.Close())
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
func (c Cache) buildOnce(ctx context.Context, r Recipe, e *Environment) error {
	if _, err := os.Stat(e.Dir + ".done"); err == nil {
		return os.Chtimes(e.Dir+".done", time.Time{}, time.Now())
	}
	began := time.Now()
	c.Log.Info("building the environment", "from", r.main)
	err := errors.Join(os.RemoveAll(e.Dir), os.Mkdir(e.Dir, 0o700))
	if err == nil {
		err = build{c, r, e.Dir, e.lock}.installPackages(ctx)
	}
	if err == nil { // after a power cut, a finished environment must be whole
		err = errors.Join(unix.Syncfs(int(e.lock.Fd())), os.WriteFile(e.Dir+".done", nil, 0o600))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(e.Dir))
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

// pruneCache removes the environments that were not used for keepFor, and those that a killed
// process has left unfinished. The next call tries again what fails. Lock files stay, so that all
// processes lock the same file.
func pruneCache(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !entry.IsDir() || strings.Contains(entry.Name(), ".") {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		lock, err := os.Open(path + ".lock")
		if err != nil {
			continue
		}
		if tryLock(lock, unix.LOCK_EX) {
			if info, err := os.Stat(path + ".done"); err != nil || time.Since(info.ModTime()) > keepFor && os.Remove(path+".done") == nil {
				_ = os.RemoveAll(path)
			}
		}
		_ = lock.Close()
	}
}
