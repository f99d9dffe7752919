package local

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/program"
)

// Package open decides from the store where a job starts. The directory of a local run only
// records which command it belongs to, so that the files of two runs are never mixed.
const originFile = ".origin" // the command's --resume and --fork; absent without them

func describeOrigin(resume string, fork bool) string {
	if resume == "" {
		return ""
	}
	return fmt.Sprintf("--resume %s --fork=%t\n", resume, fork)
}

// recordAttempt writes what readAttempt reads, except for the job.
func (p *Plan) recordAttempt() (err error) {
	switch path := filepath.Join(p.Dir, originFile); {
	case p.attempt != nil || containsRun(p.Dir, p.Resume):
	case p.Resume == "":
		err = os.RemoveAll(path)
	default:
		err = atomicfile.WriteFile(path, []byte(describeOrigin(cmp.Or(p.Names.ResumeName, p.Resume), p.Fork)), 0o666)
	}
	return cmp.Or(err, open.RecordStart(p.Dir, p.Job, p.start))
}

// readAttempt returns the run in Dir if it began with the same --resume and --fork, or nil.
func (o *Options) readAttempt() *open.Attempt {
	recorded, _ := os.ReadFile(filepath.Join(o.Dir, originFile))
	spellings := []string{describeOrigin(o.Resume, o.Fork), describeOrigin(cmp.Or(o.Names.ResumeName, o.Resume), o.Fork)}
	if !slices.Contains(spellings, string(recorded)) {
		return nil // claimDir refuses a directory with other files
	}
	return open.ReadAttempt(o.Dir)
}

// requestStart describes the options to package open.
func (o *Options) requestStart(ctx context.Context, stores open.Stores) open.StartRequest {
	store := cmp.Or(o.Job.How.Store, filepath.Join(o.Dir, open.RunStore))
	r := open.StartRequest{StartNames: o.Names, Store: store, Resume: o.Resume, Fork: o.Fork, Attempt: o.attempt, Missing: o.Missing}
	if !containsRun(o.Dir, o.Resume) || !containsRun(o.Resume, o.Dir) {
		return r
	}
	if isUnused(ctx, stores, o.Dir) { // the directory stands for its store also on a new disk
		r.Resume, r.ResumeName = store, o.Resume
	}
	has, err := stores.HasCheckpoint(ctx, store)
	if origin, _ := os.ReadFile(filepath.Join(o.Dir, originFile)); err == nil && !has && len(origin) > 0 {
		r.Store = "" // the run did not begin at step 0, and must not do so now
	} else if err == nil && !has {
		r.Fork = false
	}
	return r
}

// OpenJob completes Job, which is as it was read from its file, and decides where it starts. It
// sets Program, and adds to Notes. See open.Starter.OpenAtStart.
func (o *Options) OpenJob(ctx context.Context, opener open.Opener, show *progress.Display) error {
	if !o.OwnsDir {
		o.attempt = o.readAttempt()
		o.OwnsDir = o.attempt != nil || isUnused(ctx, opener.Stores, o.Dir)
	}
	if err := o.dropClusterFields(); err != nil {
		return err
	}
	starter := open.Starter{Opener: opener, JobOptions: open.JobOptions{
		StoresFiles: !o.NoStoreFiles, Prelude: o.Prelude, Lender: o.Lender, TrainsHere: true,
	}}
	if starter.StoresFiles {
		starter.Copy = o.Copy
	}
	seats := program.Seats{Workers: min(o.Workers, o.Job.What.Shards), Joiners: o.Joiners}
	if o.Job.What.HasProgram() && o.Job.How.Device == "cuda" {
		seats.GPUs = opener.CountGPUs()
	}
	o.Lender.Expect(seats)
	m, start, err := starter.OpenAtStart(ctx, &o.Job, o.requestStart(ctx, opener.Stores), noteWriter{show})
	if m != nil {
		o.Program, o.Notes = open.DescribeProgram(m), append(o.Notes, m.Notes()...)
	}
	o.start, o.hasStart = start, err == nil && o.Job.What.DataDigest != ""
	return cmp.Or(err, o.checkDir(start.Forked))
}

// isUnused tells whether a directory has at most what a run writes before its job.
func isUnused(ctx context.Context, stores open.Stores, dir string) bool {
	names, _ := ListFiles(dir)
	isEarly := func(name string) bool {
		if name == open.RunStore {
			has, err := stores.HasCheckpoint(ctx, filepath.Join(dir, name))
			return !has && err == nil
		}
		return name == lockFile || name == originFile || name == open.RunNumber || name == open.RunHistory
	}
	return len(names) == 0 || slices.Contains(names, lockFile) && len(slices.DeleteFunc(names, isEarly)) == 0
}

// ListFiles returns the names that keep a directory from counting as empty. A new volume has
// lost+found, and a killed process may leave temporary files.
func ListFiles(dir string) (names []string, _ error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !(e.Name() == "lost+found" && e.IsDir()) && !strings.HasPrefix(e.Name(), atomicfile.TempPrefix) {
			names = append(names, e.Name())
		}
	}
	return names, err
}
