package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
	"github.com/ringleader-dev/ringleader/job/project"
)

// recordLimit bounds how long a program waits until the store knows of a file that it writes.
const recordLimit = 5 * time.Second

// listDataFiles returns the data files that a store may record: those that are among the job's
// stored files, or the others.
func (p *Program) listDataFiles(areStored bool) (files []checkpoints.DataFile) {
	w := &p.options.What.Program
	for _, f := range p.DataFiles {
		// Each worker unpacks an uploaded project anew, and the job covers its content.
		isUploaded := w.Archive != "" && strings.HasPrefix(f.Path, w.Project+"/")
		// Files has the same paths, but with secrets hidden.
		hasSecret := !slices.Contains(p.Files, f.Path)
		if !isUploaded && !hasSecret && slices.Contains(p.served, f.Path) == areStored {
			files = append(files, f)
		}
	}
	return files
}

// completeInputs adds the fingerprint to the data sample. It leaves no hash of a secret there.
func (p *Program) completeInputs() {
	o, found := &p.options, &p.Inputs
	for name, value := range found.Variables {
		if _, isGiven := o.Secrets.Map()[name]; isGiven || sandbox.IsSecret(name) {
			found.Variables[name] = inputs.Set
			if strings.HasPrefix(value, inputs.Unset) {
				found.Variables[name] = inputs.Unset
			}
		}
	}
	maps.DeleteFunc(found.Arrays, func(name, _ string) bool { return o.hasSecret(name) })
	p.Made = slices.DeleteFunc(p.Made, func(f checkpoints.WrittenFile) bool { return o.hasSecret(f.Name) })
	for _, f := range p.listDataFiles(false) {
		// Its parts may grow.
		if shared := p.SharedNames[f.Path]; shared != "" && !o.What.Program.Stream {
			name := o.What.Program.NameFile(f.Path)
			found.Files = append(found.Files, inputs.File{Shared: shared, Name: name, Hash: cmp.Or(f.Whole, f.Blocks), IsSampled: f.IsSampled()})
		}
	}
	if found.Update = p.Update; p.DataSample != "" {
		p.DataSample = found.AddTo(p.DataSample)
	}
}

// CompareInputs returns the objections to the inputs that differ from those of an earlier opening.
// Some may be to files that the job has written: see checkpoints.Written.Excuse.
func (d *Description) CompareInputs(was *job.Program, w inputs.Wording) []objection.Objection {
	found := d.Inputs.Compare(was.DataSample, w)
	for _, name := range d.Rewritten {
		found = append(found, objection.File.ObjectTo(name, "the program finds other content than "+w.Than, w.OfData))
	}
	return found
}

// OutdateOutputs dates what a refused loading has written before any source, so that the user's
// next run does not trust a cache of the wrong inputs. It is for her own command. A worker has
// other rights than its program, and so asks the program to do this.
func (d *Description) OutdateOutputs() {
	longAgo := time.Date(1980, time.January, 2, 0, 0, 0, 0, time.UTC) // as in usercode/caches.py
	for _, name := range d.Outputs {
		_ = os.Chtimes(name, time.Time{}, longAgo) // it may have been a temporary file
	}
}

// compareInputs leaves out a worker whose inputs are not those of the job's submission.
func (p *Program) compareInputs(ctx context.Context, w *job.What) error {
	o := &p.options
	found := p.CompareInputs(&w.Program, inputs.Wording{
		Than:     "at the job's submission",
		OfData:   "give all workers the same data and files, and pass a credential through how.secrets",
		OfValues: "set it in what.program.env, or alike for all workers",
	})
	now := job.Program{Numerics: p.Numerics(), DataSample: p.DataSample}
	if w.Mixed == "allow" { // the arrays and the gradient may depend on the processor
		found = slices.DeleteFunc(found, func(o objection.Objection) bool { return objection.Array.Covers(o.Name) })
		now = job.Program{}
	}
	if len(found) > 0 { // another process may have written a file during the loading
		o.readWritten(ctx)
	}
	found = slices.Concat(o.listWritten(), p.Made).Excuse(found, &w.Program, &now, false)
	if err := w.Program.Waivers().Check(found...); err != nil && (o.Debug == nil || o.Debug.ReplayFolder == "") {
		return p.blameHost(&Error{Text: err.Error(), Local: true, cause: err})
	}
	for _, left := range found {
		o.warn(project.Warning{Kind: project.OfFiles, Text: fmt.Sprintf("the job's files differ: %s (%s)", left.Reason, left.Name)})
	}
	return nil
}

// readWritten asks for the files that other processes and jobs of the program have written.
func (o *Options) readWritten(ctx context.Context) {
	if o.UseStore == nil {
		return
	}
	var own, shared checkpoints.Written
	err := o.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) (err error) {
		own, err = checkpoints.ReadWritten(ctx, store)
		return err
	})
	err = errors.Join(err, o.useProjects(ctx, func(ctx context.Context, store checkpoints.Store) (err error) {
		shared, err = checkpoints.ReadShared(ctx, store, o.Copy.Main)
		return err
	}))
	o.Written = append(own, shared...)
	if err != nil && o.Log != nil { // it matters only if such a file differs
		o.Log.Warn("the files that the job has written are unknown", "error", err)
	}
}

// useProjects calls do with the cluster's folder of the job's stored files, if it has one.
func (o *Options) useProjects(ctx context.Context, do func(context.Context, checkpoints.Store) error) error {
	if !o.Files.OnCluster || o.Copy == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recordLimit)
	defer cancel()
	folder, _ := path.Split(o.Files.Archive)
	store, err := o.OpenStore(ctx, folder)
	if err != nil {
		return err
	}
	defer store.Close()
	return do(ctx, store)
}

// listWritten also has the files that the submitter's loading has made.
func (o *Options) listWritten() checkpoints.Written {
	written := slices.Clone(o.Written)
	for _, name := range o.Copy.ListWritten() {
		written = append(written, checkpoints.WrittenFile{Name: name})
	}
	return written
}

// recordWritten tells the job's store of files that the program writes.
func (o *Options) recordWritten(files checkpoints.Written) {
	files = slices.DeleteFunc(files, func(f checkpoints.WrittenFile) bool { return o.hasSecret(f.Name) })
	if o.UseStore == nil || len(files) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), recordLimit)
	defer cancel()
	err := o.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) error { return o.recorder.Record(ctx, store, files) })
	if err != nil && o.Note != nil {
		o.Note("a restart may object to a file that the program has written, since the store does not know of it: " + err.Error())
	}
	err = o.useProjects(ctx, func(ctx context.Context, store checkpoints.Store) error { return files.Share(ctx, store, o.Copy.Main) })
	if err != nil && o.Log != nil {
		o.Log.Warn("other jobs may object to a file that this one has written", "error", err)
	}
}
