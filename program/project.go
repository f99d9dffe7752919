package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/job/project/pyenv"
)

// setUpProject unpacks the program's project or its stored files, and opens its environment. It
// changes the options so that they name both. Close releases them.
func (p *Program) setUpProject(ctx context.Context) error {
	o, w := &p.options, &p.options.What.Program
	o.Sandbox = cmp.Or(o.Sandbox, sandbox.Unconfined(o.User))
	if w.Archive != "" {
		if err := p.unpackProject(ctx); err != nil {
			return fmt.Errorf("what.program.archive %s: %w", w.Archive, err)
		}
	} else if err := p.unpackCopy(ctx); err != nil {
		return err
	}
	if w.Environment != "" {
		if err := p.openEnvironment(ctx); err != nil {
			return fmt.Errorf("what.program.environment %s: %w", w.Environment, err)
		}
	}
	var err error
	if p.folders, err = openFolders(o); err != nil {
		return err
	}
	p.releases = append(p.releases, p.folders.close)
	return p.protectFiles()
}

// unpackProject gives each opened program its own copy, which it may change.
func (p *Program) unpackProject(ctx context.Context) error {
	o, w := &p.options, &p.options.What.Program
	files, err := o.readProject(ctx, w.Archive)
	if err != nil {
		return err
	}
	folder, err := o.Sandbox.NewFolder()
	if err != nil {
		return err
	}
	p.releases = append(p.releases, func() { _ = folder.Remove() })
	if err := files.Unpack(folder.Path); err != nil {
		return err
	}
	w.Project, w.File = folder.Path, filepath.Join(folder.Path, w.File)
	o.access.Write = []string{folder.Path}
	return o.Sandbox.Chown(folder.Path)
}

func (o *Options) readProject(ctx context.Context, url string) (*project.Project, error) {
	if o.OpenStore == nil {
		return nil, errors.New("no store can be opened: Options.OpenStore is nil")
	}
	folder, name := path.Split(url)
	store, err := o.OpenStore(ctx, folder)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	archive, err := store.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	return project.Read(progressReader{archive, o.Heartbeat}, name)
}

// progressReader advances a heartbeat, which may be nil, with each read.
type progressReader struct {
	io.Reader
	heartbeat *atomic.Uint64
}

func (r progressReader) Read(b []byte) (int, error) {
	if r.heartbeat != nil {
		r.heartbeat.Add(1)
	}
	return r.Reader.Read(b)
}

// openEnvironment makes the options name the Python and the variables of the program's environment.
func (p *Program) openEnvironment(ctx context.Context) error {
	o, w := &p.options, &p.options.What.Program
	cache := pyenv.Cache{
		Dir: o.Environments, Size: o.EnvironmentsSize, Sandbox: o.Sandbox, Environment: o.Environment,
		Patience: indexWaits * o.Assemble, Heartbeat: o.Heartbeat,
		Log: cmp.Or(o.Log, slog.New(slog.NewTextHandler(os.Stderr, nil))),
	}
	build := o.describeBuild()
	built, err := cache.Open(ctx, pyenv.Request{
		Program: build, Python: o.Python, Access: o.access, Secrets: o.Secrets, CheckLock: o.Advise,
		ReadSources: func() (map[string][]byte, error) {
			files, err := project.Collect(build)
			if err != nil {
				return nil, err
			}
			return files.Sources(), nil
		},
	})
	if err != nil {
		return err
	}
	p.releases = append(p.releases, built.Close)
	if !o.Advise && o.Log != nil { // this worker may lack a package that the first one has built
		for _, note := range built.Notes {
			o.Log.Warn(note)
		}
	}
	w.Packages, o.Python, o.Environment = built.Packages, built.Python(), built.Activate(o.Environment)
	o.access.Read, p.environment = built.Dirs(), built
	return nil
}

// indexWaits is how many times Options.Assemble a build waits for a package index that is away.
const indexWaits = 3

// explainEnvironment adds what is known about the environment to the notes of an opened program, or
// to the error of a program that lacks a module.
func (p *Program) explainEnvironment(err error) error {
	e := p.environment
	switch failed, _ := errors.AsType[*Error](err); {
	case e == nil:
	case err == nil && p.options.Advise:
		p.Notes = append(p.Notes, e.Notes...)
	case failed != nil && strings.Contains(failed.Text, "ModuleNotFoundError"): // Python's name
		failed.Text = strings.TrimSuffix(strings.Join(slices.Concat([]string{failed.Text}, e.Notes, []string{e.Unused}), "; "), "; ")
	}
	return err
}

// Packages returns the value of what.program.packages for the opened program.
func (p *Program) Packages() string { return p.options.What.Program.Packages }

func (p *Program) releaseProject() {
	for _, release := range p.releases {
		release()
	}
	p.releases = nil
}
