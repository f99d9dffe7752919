package backends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/runstore"
)

// Run is the one run that a name means. A store can hold several.
type Run struct {
	Store checkpoints.Store // the caller closes it
	// Checkpoints are what the name stands for, in the order in which a reader tries them.
	Checkpoints []checkpoints.Found
	// Number selects the run's curves and log lines. 0: the store shows no run.
	Number int

	catalog *runstore.Catalog
	run     *runstore.Run // nil: the name stands for none of the store's runs
	// doubt says why Checkpoints may not begin with the right one. Reading the name then fails.
	doubt error
}

// FindRun opens the run that a name means: see OpenRun, and docs/reference/resuming.md. A
// checkpoint means the latest run that has written it. warn may be nil.
func (o Opener) FindRun(ctx context.Context, runURL string, warn io.Writer) (*Run, error) {
	store, dir, err := o.OpenRun(ctx, runURL)
	if err != nil {
		return nil, err
	}
	r, err := o.chooseRun(ctx, store, dir, runURL, warn)
	if err != nil {
		store.Close()
		return nil, WithStoreCode(fmt.Errorf("run %s: %w", runURL, err))
	}
	return r, nil
}

// ListRun returns the checkpoints that a result of OpenRun stands for. For a store, the run that it
// means comes first, with its newest checkpoint in front, and the other checkpoints follow. Only a
// store without a complete checkpoint stands for those below it, with a warning. warn may be nil.
//
// A store does not show which run a directory has trained, so prefer FindRun.
func ListRun(ctx context.Context, store checkpoints.Store, dir string, warn io.Writer) ([]checkpoints.Found, error) {
	if dir != "" {
		return []checkpoints.Found{{Dir: dir, Committed: true}}, nil
	}
	r, err := Opener{}.chooseRun(ctx, store, "", "", warn)
	if err != nil {
		return nil, err
	}
	return r.Checkpoints, nil
}

func warnf(w io.Writer, format string, args ...any) {
	fmt.Fprintln(cmp.Or(w, io.Discard), "ringleader: warning:", printable.Escape(fmt.Sprintf(format, args...)))
}

func isNested(f checkpoints.Found) bool    { return path.Base(f.Dir) != f.Dir }
func isCommitted(f checkpoints.Found) bool { return f.Committed }

// chooseRun is FindRun for the results of OpenRun. runURL may be empty.
func (o Opener) chooseRun(ctx context.Context, store checkpoints.Store, dir, runURL string, warn io.Writer) (*Run, error) {
	r := &Run{Store: store, catalog: &runstore.Catalog{}, Checkpoints: []checkpoints.Found{{Dir: dir, Committed: true}}}
	if dir != "" && (!checkpoints.IsDir(dir) || o.follower != nil) {
		return r, nil // a renamed copy belongs to no run, and a checkpoint has nothing to follow
	}
	catalog, err := o.follower.readCatalog(ctx, store)
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return nil, err
	}
	r.catalog = cmp.Or(catalog, r.catalog)
	if dir != "" { // it can be read without the permission to list
		r.setRun(r.catalog.FindWriter(dir))
		return r, nil
	}
	if len(r.catalog.Checkpoints) == 0 {
		if _, err := store.Stat(ctx, checkpoints.ManifestName); err == nil {
			return r, nil // the store was opened at a checkpoint
		}
		r.Checkpoints = r.catalog.Listed
		if i := slices.IndexFunc(r.Checkpoints, isCommitted); i >= 0 {
			warnf(warn, "%s has no checkpoint of its own, so it stands for those below it; the newest is %s", store.URL(), r.Checkpoints[i].Dir)
		}
		return r, err
	}
	isDirectory := r.chooseTrained(runURL, warn)
	if !isDirectory {
		r.chooseOfStore(o.OwnStore != "" && FindPlace(o.OwnStore) == FindPlace(store.URL()), warn)
	}
	r.setRun(o.follower.chooseRun(r.catalog, r.run))
	r.listCheckpoints(!isDirectory)
	if r.run != nil && !(isDirectory && r.run.IsComplete() && r.Number == FindLastTrained(runURL)) {
		r.checkUnreadable(warn)
	}
	return r, nil
}

func (r *Run) setRun(run *runstore.Run) {
	r.run = run
	if run != nil {
		r.Number = run.Number()
	}
}

func readTrainedAt(runURL string) []trainedRun {
	dir, err := LocalPath(runURL)
	if err != nil || runURL == "" {
		return nil
	}
	return readTrained(dir)
}

// FindLastTrained returns the number of the last run that a directory has begun, even if that run
// has no checkpoint. It returns 0 for any other name.
func FindLastTrained(runURL string) int {
	if trained := readTrainedAt(runURL); trained != nil {
		return trained[0].number()
	}
	return 0
}

// chooseTrained chooses the last run that a directory has trained and that has a checkpoint. It
// returns false if the name is no directory, or if the directory's records do not tell.
func (r *Run) chooseTrained(runURL string, warn io.Writer) bool {
	trained := readTrainedAt(runURL)
	for i, t := range trained {
		run := t.findIn(r.catalog)
		if t.OnlyNumber && run == nil {
			warnf(warn, "no checkpoint records the run of %s, so the directory stands for its store", runURL)
			return false
		}
		if run == nil {
			continue
		}
		if i > 0 {
			warnf(warn, "the last run of %s has no checkpoint, so the directory stands for its earlier run %d", runURL, run.Number())
		} else if t.Origin.Run == 0 && len(r.catalog.Runs) > 1 {
			warnf(warn, "%s does not record its run, and stands for run %d of the %d in its store", runURL, run.Number(), len(r.catalog.Runs))
		}
		if step := run.Newest().Step; step < t.resultStep() {
			warnf(warn, "%s has ended at step %d, but its run now has only step %d", runURL, t.resultStep(), step)
		}
		r.setRun(run)
		return true
	}
	if trained != nil {
		r.Number = trained[0].number()
		r.doubt = fmt.Errorf("its run has no readable checkpoint, and those in %s belong to other runs: %w", r.Store.URL(), checkpoints.ErrNotExist)
	}
	return trained != nil
}

// chooseOfStore chooses the run that the name of a store means.
func (r *Run) chooseOfStore(isOwnStore bool, warn io.Writer) {
	r.setRun(r.catalog.FindResult())
	if isOwnStore {
		r.setRun(r.catalog.FindResumable())
	}
	chosen := r.run.Newest()
	latest := r.catalog.Runs[0]
	isTied := slices.ContainsFunc(r.catalog.Checkpoints, func(c runstore.Checkpoint) bool { return c.Step == chosen.Step && c.Dir != chosen.Dir })
	if latest != r.run {
		warnf(warn, "%s stands for %s, which is of an earlier run; the latest run has %s, and has not completed",
			r.Store.URL(), chosen.Dir, latest.Newest().Dir)
	} else if isTied && !r.run.IsComplete() {
		warnf(warn, "%s has checkpoints of several runs at step %d, and stands for %s", r.Store.URL(), chosen.Step, chosen.Dir)
	}
}

// listCheckpoints sets Checkpoints to the run's, which the store's other checkpoints may follow.
func (r *Run) listCheckpoints(withOthers bool) {
	r.Checkpoints = nil
	if r.run == nil {
		return
	}
	newest := r.run.Newest()
	isOwn := map[string]bool{}
	for _, c := range r.run.Checkpoints {
		isOwn[c.Dir] = true
	}
	var unfinished, own, others []checkpoints.Found
	for _, f := range r.catalog.Listed {
		switch {
		case isNested(f) || f.Dir == newest.Dir:
		case !f.Committed && f.Step > newest.Step && !r.run.IsComplete():
			unfinished = append(unfinished, f) // readers report that they skip it
		case isOwn[f.Dir]:
			own = append(own, f)
		case withOthers:
			others = append(others, f)
		}
	}
	r.Checkpoints = slices.Concat(unfinished, []checkpoints.Found{newest.Found}, own, others)
}

// checkUnreadable looks for a checkpoint that was written after the chosen one and whose origin
// cannot be read. The name may mean that checkpoint. Damage is skipped with a warning, but a denial
// may pass, and must not make a reader settle for an older model.
func (r *Run) checkUnreadable(warn io.Writer) {
	chosen := r.run.Newest()
	for _, c := range r.catalog.Checkpoints {
		switch {
		case c.Problem == nil || runstore.CompareWritten(c, chosen) <= 0:
		case c.IsDenied():
			r.doubt = fmt.Errorf("%s is newer than %s, and cannot be read; want access to it, or the name of a checkpoint: %w", c.Dir, chosen.Dir, c.Problem)
		default:
			warnf(warn, "%s is newer than %s, but its run is unknown: %v", c.Dir, chosen.Dir, c.Problem)
		}
	}
}

// ListStored returns the complete checkpoints of all runs in the store, the named run's first. It
// also returns the numbers of the runs that have written each directory, from the lowest.
func (r *Run) ListStored() (stored []checkpoints.Found, writers map[string][]int) {
	writers = map[string][]int{}
	for _, run := range slices.Backward(r.catalog.Runs) {
		for _, c := range run.Checkpoints {
			writers[c.Dir] = append(writers[c.Dir], run.Number())
		}
	}
	all := *r
	if len(r.catalog.Runs) > 0 {
		all.run = cmp.Or(r.run, r.catalog.Runs[0])
		all.listCheckpoints(true)
	}
	return slices.DeleteFunc(slices.Clone(all.Checkpoints), func(f checkpoints.Found) bool { return !f.Committed }), writers
}

// FindStep returns the directory of the run's checkpoint at a step.
func (r *Run) FindStep(step ringleader.Step) (string, error) {
	var dirs []string
	for _, f := range r.Checkpoints {
		if f.Step == step && r.run.Has(f.Dir) {
			dirs = append(dirs, f.Dir)
		}
	}
	if r.doubt != nil || len(dirs) != 1 {
		return "", WithStoreCode(cmp.Or(r.doubt, fmt.Errorf("the run in %s has %d checkpoints of step %d; "+
			"want a directory that `ringleader checkpoint list` shows", r.Store.URL(), len(dirs), step)))
	}
	return dirs[0], nil
}

// SelectNumber makes r stand for the run with a number, such as a job's, if the store has that run.
func (r *Run) SelectNumber(number int) {
	if run := r.catalog.FindNumber(number); run != nil {
		r.setRun(run)
		r.listCheckpoints(false)
		r.doubt = nil
	}
}

// noteUnfinished returns a note if a source is the result of a how.stop_at, or a checkpoint of a
// run that has not completed.
func (o Opener) noteUnfinished(ctx context.Context, source *Checkpoint) []string {
	step := source.Manifest.Step
	origin, _ := o.ReadOrigin(ctx, source.URL)
	if origin == nil || origin.End != nil && origin.End.Complete {
		return nil
	}
	r, err := o.FindRun(ctx, source.URL, nil)
	if err != nil {
		return nil
	}
	defer r.Store.Close()
	if origin.End == nil && (r.run == nil || r.run.IsComplete()) {
		return nil
	}
	return []string{fmt.Sprintf("the source has not finished training: the job starts from its step %d, %s", step, printable.Escape(source.URL))}
}
