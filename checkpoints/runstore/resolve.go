package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Resolver decides which run and which checkpoint a name means. Commands, servers and workers all
// use it, and docs/reference/runs.md has its rules as a table.
type Resolver struct {
	OpenStore func(ctx context.Context, url string) (checkpoints.Store, error)
	// IsRelayed reports whether a URL is another machine's, even if it looks like a local path.
	IsRelayed func(url string) bool
	Follower  *Follower // nil: each request stands alone
}

// Purpose says what the caller will do with a run.
type Purpose int

// The purposes.
const (
	// ToRead prefers a run that has succeeded, which the caller will describe or evaluate.
	ToRead Purpose = iota
	// ToResume prefers the run with the highest step, if the name is the job's own store.
	ToResume
	// ToReplay takes the last run that a directory has begun, even if it has no checkpoint.
	ToReplay
	// ToUse takes only the checkpoint with which a run has succeeded: see result.go.
	ToUse
	// ToWatch takes the latest run that has a checkpoint, as RUN/step-last does.
	ToWatch
)

// Request asks what a name means.
type Request struct {
	Name     string         // a path or URL; for a job, its store or one of its checkpoints
	Job      *rpcpb.JobInfo // nil unless the user has named a job
	Purpose  Purpose
	OwnStore string    // of the job that resumes
	Warn     io.Writer // may be nil
}

// Resolve opens the run that a name means. A checkpoint means the latest run that has written it.
func (r Resolver) Resolve(ctx context.Context, q Request) (*Named, error) {
	store, dir, err := r.Open(ctx, q)
	if err != nil {
		return nil, err
	}
	n, err := r.ResolveIn(ctx, store, dir, q)
	if err != nil {
		store.Close()
		return nil, WithStoreCode(fmt.Errorf("run %s: %w", q.Name, err))
	}
	return n, nil
}

// ResolveIn is Resolve for the results of Open. The request's name may be empty.
func (r Resolver) ResolveIn(ctx context.Context, store checkpoints.Store, dir string, q Request) (*Named, error) {
	n := &Named{Store: store, catalog: &Catalog{}, Checkpoints: []checkpoints.Found{{Dir: dir, Committed: true}}}
	if dir != "" && (!checkpoints.IsDir(dir) || r.Follower != nil) {
		return n, nil // a renamed copy belongs to no run, and a checkpoint has nothing to follow
	}
	catalog, err := r.Follower.readCatalog(ctx, store)
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return nil, err
	}
	n.catalog = cmp.Or(catalog, n.catalog)
	trained := ReadTrained(q.Name)
	if problem := checkRecords(q.Name); problem != nil {
		n.reportStandIn(q, fmt.Sprintf("%s may stand for a different run than it has trained: %v", q.Name, problem), "")
	}
	switch {
	case q.Job.GetRun() != 0:
		n.chooseOfJob(q.Job)
	case dir != "":
		n.setRun(n.catalog.FindWriter(dir))
		if problem := n.findProblem(func(c Checkpoint) bool { return c.Dir == dir }); n.Run == nil && problem != nil {
			warnf(q.Warn, "%v", problem)
		}
	case q.Purpose == ToReplay && trained != nil:
		n.Number = trained[0].Number()
		n.setRun(trained[0].FindIn(n.catalog))
		n.listCheckpoints(false)
	case len(n.catalog.Checkpoints) == 0:
		if _, err := store.Stat(ctx, checkpoints.ManifestName); err == nil {
			return n, nil // the store was opened at a checkpoint
		}
		n.chooseNested(q)
	default:
		isDirectory := n.chooseTrained(ctx, q, trained)
		if !isDirectory {
			n.chooseOfStore(q)
		}
		if q.Purpose != ToWatch {
			n.setRun(r.Follower.chooseRun(n.catalog, n.Run))
		}
		n.IsStore = !isDirectory
		n.listCheckpoints(false)
		isRecorded := isDirectory && n.Number == trained[0].Number()
		n.checkUnassigned(ctx, q, isRecorded)
	}
	if dir != "" {
		return n, nil // a checkpoint can be read without the permission to list
	}
	return n, err
}

// resumes reports whether the request comes from a job that resumes its own store.
func (q Request) resumes(store checkpoints.Store) bool {
	return q.Purpose == ToResume && q.OwnStore != "" && FindPlace(q.OwnStore) == FindPlace(store.URL())
}

// chooseOfJob chooses the run in a job's record.
func (n *Named) chooseOfJob(j *rpcpb.JobInfo) {
	n.Number = int(j.Run)
	n.setRun(findFirst(n.catalog.Runs, func(r *Run) bool {
		// A run without a checkpoint leaves its number to the next one.
		isOtherJob := r.Origin != nil && r.Origin.Job != "" && r.Origin.Job != j.JobDigest
		return r.Number() == n.Number && !isOtherJob
	}))
	n.listCheckpoints(false)
}

// chooseNested lets a folder without a checkpoint of its own stand for those below it.
func (n *Named) chooseNested(q Request) {
	n.Checkpoints = n.catalog.Listed
	if i := slices.IndexFunc(n.Checkpoints, isCommitted); i >= 0 && q.Purpose != ToUse {
		warnf(q.Warn, "%s has no checkpoint of its own, so it stands for those below it; the newest is %s"+adviseNaming,
			n.Store.URL(), n.Checkpoints[i].Dir)
	}
}

// chooseTrained chooses the last run that a directory has trained and that has a checkpoint. It
// returns false if the name is no directory, or if the directory's records do not tell.
func (n *Named) chooseTrained(ctx context.Context, q Request, trained []Trained) bool {
	for i, t := range trained {
		run := t.FindIn(n.catalog)
		if t.OnlyNumber && run == nil && !mayBePruned(ctx, n.Store) {
			n.reportStandIn(q, "no checkpoint records the run of "+q.Name, ", so the directory stands for its store"+adviseNaming)
			return false
		}
		if run == nil {
			continue
		}
		if i > 0 {
			n.reportStandIn(q, fmt.Sprintf("the last run of %s has no checkpoint", q.Name),
				fmt.Sprintf(", so the directory stands for its earlier run %d"+adviseNaming, run.Number()))
		} else if t.Origin.Run == 0 && len(n.catalog.Runs) > 1 {
			n.reportStandIn(q, q.Name+" does not record its run",
				fmt.Sprintf(", and stands for run %d of the %d in its store"+adviseNaming, run.Number(), len(n.catalog.Runs)))
		}
		if step := run.Newest().Step; step < t.resultStep() {
			n.reportStandIn(q, fmt.Sprintf("%s has ended at step %d, but its run now has only step %d; a later checkpoint is missing or damaged",
				q.Name, t.resultStep(), step), "")
		}
		n.setRun(run)
		return true
	}
	if trained != nil {
		n.Number = trained[0].Number()
		n.Doubt = fmt.Errorf("its run has no readable checkpoint, and those in %s belong to other runs: %w; "+
			"if it had one, that is gone: %s", n.Store.URL(), checkpoints.ErrNotExist, goneAdvice)
		n.Doubt = errors.Join(n.Doubt, n.findProblem(func(Checkpoint) bool { return true }))
	}
	return trained != nil
}

// chooseOfStore chooses the run that the name of a store means.
func (n *Named) chooseOfStore(q Request) {
	if q.Purpose == ToWatch {
		n.setRun(n.catalog.Runs[0])
		return
	}
	isOwnStore, warn := q.resumes(n.Store), q.Warn
	n.setRun(n.catalog.FindResult())
	if isOwnStore {
		n.setRun(n.catalog.FindResumable())
	}
	chosen := n.Run.Newest()
	latest := n.catalog.Runs[0]
	isTied := slices.ContainsFunc(n.catalog.Checkpoints, func(c Checkpoint) bool { return c.Step == chosen.Step && c.Dir != chosen.Dir })
	switch {
	case q.Purpose == ToUse && !n.Run.HasSucceeded(): // readResult decides
	case chosen.hasFailed() && !isOwnStore:
		warnf(warn, "no run in %s has succeeded, so it stands for %s, which has failed its required evaluation"+adviseNaming,
			n.Store.URL(), chosen.Dir)
	case latest != n.Run:
		outcome := "has not completed"
		if latest.Newest().hasFailed() {
			outcome = "has failed its required evaluation"
		}
		warnf(warn, "%s stands for %s, which is of an earlier run; the latest run has %s, and %s"+adviseNaming,
			n.Store.URL(), chosen.Dir, latest.Newest().Dir, outcome)
	case isTied && !n.Run.IsComplete():
		warnf(warn, "%s has checkpoints of several runs at step %d, and stands for %s"+adviseNaming,
			n.Store.URL(), chosen.Step, chosen.Dir)
	}
}

// adviseNaming ends a warning about a name that may not mean the checkpoint that the user expects.
const adviseNaming = "; to use a different checkpoint, name one from `ringleader checkpoint list`"

func warnf(w io.Writer, format string, args ...any) {
	fmt.Fprintln(cmp.Or(w, io.Discard), "ringleader: warning:", printable.Escape(fmt.Sprintf(format, args...)))
}

// FindLogged returns the number of the run whose log a name means, or 0 for all runs. People read
// a log to learn why a run has not completed. So a directory means its last run even if that has no
// checkpoint, and a store means all of its runs.
func (r Resolver) FindLogged(ctx context.Context, q Request) int {
	if q.Job != nil {
		return int(q.Job.Run)
	}
	if trained := ReadTrained(q.Name); trained != nil {
		return trained[0].Number()
	}
	if runname.Parse(FollowLink(q.Name)).Kind == runname.Newest {
		return 0
	}
	return r.FindNumber(ctx, q)
}

// FindNumber returns Named.Number for callers that need no checkpoint. If the run cannot be
// determined, it warns and returns 0.
func (r Resolver) FindNumber(ctx context.Context, q Request) int {
	if q.Job != nil {
		return int(q.Job.Run)
	}
	n, err := r.Resolve(ctx, q)
	if err != nil {
		warnf(q.Warn, "the files may be those of any run in the store: %v", err)
		return 0
	}
	defer n.Store.Close()
	n.WarnOfDoubt(q.Warn)
	return n.Number
}
