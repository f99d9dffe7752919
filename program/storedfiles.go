package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// fetchCopy sets Options.Copy from Options.Files. Without a usable copy the job's hashes still
// guard its code, so that is only a warning. But a store that is away will come back with the copy.
func (p *Program) fetchCopy(ctx context.Context) (err error) {
	o := &p.options
	if o.Copy != nil || o.Files.Archive == "" || o.OpenStore == nil {
		return nil
	}
	if o.Copy, err = project.FetchCopy(ctx, o.OpenStore, o.Files); err == nil {
		return nil
	}
	last := err
	if o.UseStore != nil { // the job's own store has the copy from its first checkpoint on
		last = o.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) (err error) {
			o.Copy, err = project.LoadCopy(ctx, store, project.NameCopy(o.Files.Archive), o.Files)
			return err
		})
	}
	if errors.Is(last, checkpoints.ErrUnavailable) || ctx.Err() != nil {
		return fmt.Errorf("read the job's stored files %s: %w", o.Files.Archive, err)
	}
	if last != nil && project.IsLoss(o.Files, err) {
		o.warn(project.Warning{Kind: project.OfFiles, Text: project.WarnOfUnreadable(o.Files.Archive, err)})
	}
	return nil
}

// unpackCopy prepares the request that serves the job's stored files, if it has any.
func (p *Program) unpackCopy(ctx context.Context) error {
	o := &p.options
	if err := p.fetchCopy(ctx); err != nil || o.Copy == nil {
		return err
	}
	o.readWritten(ctx)
	folder, err := o.Sandbox.NewFolder()
	if err != nil {
		return fmt.Errorf("make a folder for the job's stored files: %w", err)
	}
	p.releases = append(p.releases, func() { _ = folder.Remove() })
	isReplay := o.Debug != nil && o.Debug.ReplayFolder != ""
	o.served = &pyproc.ServeFilesRequest{
		Always: o.OnlyStoredFiles || isReplay, StoredMs: o.Copy.Record.StoredMs, OnCluster: o.Copy.Record.OnCluster,
		FindsOutputs: o.ListsUsage && !o.KeepsCopy, Waived: append([]string{}, o.What.Program.ObjectionWaivers()...),
		Written: o.listWritten().ListNames(),
	}
	o.loadsInTurns = o.Debug == nil && o.Copy.LoadsInTurns() // a debugger may stop in the loading
	if o.served.Tree, o.served.Index, err = o.Copy.Unpack(folder.Path); err == nil {
		err = p.placeProgram()
	}
	if err != nil {
		return fmt.Errorf("unpack the job's stored files: %w", err)
	}
	o.access.Write = append(o.access.Write, folder.Path)
	return o.Sandbox.Chown(folder.Path)
}

// serveFiles gives an interpreter the job's stored files, if it has any.
func (l loader) serveFiles(ctx context.Context) error {
	if l.options.served == nil {
		return nil
	}
	return l.call(ctx, *l.options.served, nil)
}

// placeProgram moves the program into the unpacked copy if it needs a folder that is gone. A script
// has a directory without asking for one, and a trained model must outlive its own. Any other
// program needs the directory that its job names.
func (p *Program) placeProgram() error {
	c, served, w := p.options.Copy, p.options.served, &p.options.What.Program
	folder := filepath.Dir(w.File)
	needsDirectory := !w.Script && !served.Always
	if w.File != c.Main { // the user has named the project's new place
		served.MovedFrom, served.MovedTo = project.FindMove(filepath.Dir(c.Main), folder)
	} else if isGone(folder) && (c.HasFurtherFiles() || cmp.Or(w.Project, w.Directory) != "") {
		served.MovedFrom, served.MovedTo = "/", served.Tree
		w.File = filepath.Join(served.Tree, w.File)
		if w.Project != "" {
			w.Project = filepath.Join(served.Tree, w.Project)
		}
		p.note(fmt.Sprintf("%s is missing or not accessible, so the program runs in a temporary folder with its stored files; "+
			"what it writes there is dropped", printable.Escape(folder)))
	}
	if w.Directory == "" || needsDirectory || !isGone(w.Directory) {
		return nil
	}
	w.Directory = filepath.Join(served.Tree, filepath.Clean("/"+w.Directory))
	return os.MkdirAll(w.Directory, 0o755)
}

// isGone is also true for a folder in another person's home.
func isGone(folder string) bool { return unix.Access(folder, unix.X_OK) != nil }

// describeBuild returns the program from which its environment is built. uv reads the project's
// folder itself, so an edited project is replaced by the unpacked copy.
func (o *Options) describeBuild() job.Program {
	w, c := o.What.Program, o.Copy
	if c != nil && c.Project != "" && c.Project == w.Project && len(c.ListEditedOnDisk(w.File)) > 0 {
		w.File = filepath.Join(o.served.Tree, w.File)
		w.Project = filepath.Join(o.served.Tree, w.Project)
	}
	return w
}

// CaptureFiles sets Description.Copy for a program that was opened with Options.ListsUsage, and
// adds warnings to its notes. selected is its project, or nil. See project.Loading for began.
func (p *Program) CaptureFiles(selected *project.Project, began time.Time) {
	o, w := &p.options, &p.options.What.Program
	if p.Copy = o.Copy; o.served != nil && o.served.MovedTo != "" || !filepath.IsAbs(w.File) {
		return // the program's paths are not those of a copy
	}
	given := w.Env.Map()
	var inherited []string
	for _, entry := range withoutLauncher(o.Environment) {
		name, _, _ := strings.Cut(entry, "=")
		if _, isGiven := given[name]; !isGiven && !sandbox.IsSecret(entry) {
			inherited = append(inherited, name)
		}
	}
	var warnings []string
	p.Copy, warnings = project.Capture(project.Loading{
		Usage: p.usage, Program: *w, Selected: selected, Base: o.Copy, KeepsBase: o.KeepsCopy, Began: began, ScriptBegan: o.Prelude.Began,
		Environment: inherited, HasSecret: o.hasSecret,
	})
	p.AddWarnings(warnings...)
	for _, f := range p.listDataFiles(false) { // a script builds its caches before the loading
		if !o.Prelude.Began.IsZero() && f.Modified > o.Prelude.Began.UnixNano() {
			p.Made = append(p.Made, checkpoints.WrittenFile{Name: w.NameFile(f.Path), Size: f.Size, Blocks: f.Blocks})
		}
	}
	isStored := map[string]bool{} // and so an input, which someone has edited meanwhile
	for name := range p.Copy.Roles {
		isStored[w.NameFile(name)] = true
	}
	p.Made = slices.DeleteFunc(p.Made, func(f checkpoints.WrittenFile) bool { return isStored[f.Name] })
}

// AddWarnings adds the texts of some project.Warning to the notes.
func (d *Description) AddWarnings(texts ...string) {
	d.Notes, d.Warnings = append(d.Notes, texts...), append(d.Warnings, texts...)
}
