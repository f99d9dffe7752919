package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/removal"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// storeRemoval says what a deletion does to one store. A dry run and the deletion make it alike.
type storeRemoval struct {
	place place.Place  // spelled below Config.Stores, if it lies there
	jobs  []*logpb.Job // that are deleted, and have this store
	err   error        // why these jobs cannot be deleted now

	kept string       // why all files stay; empty: those of the jobs are removed
	heir *claim.Claim // replaces the claim of a store that stays, or nil

	files           []checkpoints.Info // in the order of their removal, without the claim
	left            []*rpcpb.LeftFile  // the other files
	keepsCheckpoint bool               // one of the other files is a checkpoint

	lastWrite time.Time // of the jobs, by the clock of the store; may be zero
	marks     []kept.Found
}

// locateStore returns the place of a URL without links, other than those in Config.Stores itself.
func (c *Coordinator) locateStore(url string) place.Place {
	root := place.Of(c.cfg.Stores)
	return place.Of(url).Resolve().Move(root.Resolve(), root)
}

// planStores decides about the stores of the jobs that are deleted. others are the jobs that stay.
func (c *Coordinator) planStores(ctx context.Context, jobs, others []*logpb.Job) (removals []*storeRemoval) {
	byPlace := map[place.Place]*storeRemoval{}
	for _, j := range jobs {
		p := c.locateStore(j.Demand.Store)
		if byPlace[p] == nil {
			byPlace[p] = &storeRemoval{place: p}
			removals = append(removals, byPlace[p])
		}
		byPlace[p].jobs = append(byPlace[p].jobs, j)
	}
	users, readers := map[place.Place][]*logpb.Job{}, map[place.Place]*logpb.Job{}
	for _, j := range others {
		if p := c.locateStore(j.Demand.Store); byPlace[p] != nil {
			users[p] = append(users[p], j)
		}
		for _, source := range listNeeded(j) {
			p := c.locateStore(source)
			if checkpoints.IsDir(p.Base()) {
				p = p.Parent()
			}
			readers[p] = j
		}
	}
	var reads errgroup.Group
	reads.SetLimit(filesAtOnce)
	for _, r := range removals {
		reads.Go(func() error {
			if r.err = c.planStore(ctx, r, users[r.place]); r.err != nil {
				r.err = fmt.Errorf("job %s: store %s: %w", r.jobs[0].Id, r.place, r.err)
			}
			// A worker looks for a checkpoint in the place that a job names, and below it.
			for p := r.place; r.err == nil && len(r.files) > 0 && p.Below(place.Of(c.cfg.Stores)); p = p.Parent() {
				if reader := readers[p]; reader != nil {
					r.err = fmt.Errorf("job %s: %w: job %s of %s starts from its checkpoint, and has not ended",
						r.jobs[0].Id, state.ErrState, reader.Id, reader.Owner)
				}
			}
			return nil
		})
	}
	_ = reads.Wait() // each removal has its error
	return removals
}

// listNeeded returns the runs and checkpoints that a job may still read. It needs them until it
// ends, since its own checkpoints may turn out to be damaged.
func listNeeded(j *logpb.Job) (urls []string) {
	if state.Ended(j) {
		return nil
	}
	spec, _ := job.FromCanonical(j.Spec) // the coordinators have checked it
	return slices.DeleteFunc([]string{j.ResumeUrl, spec.What.Start.From}, func(url string) bool { return url == "" })
}

// planStore reads a store and decides about it. users are the remaining jobs that name it.
func (c *Coordinator) planStore(ctx context.Context, r *storeRemoval, users []*logpb.Job) error {
	if !c.managesStore(r.place) {
		r.kept = "it is not below the coordinators' --stores"
		return nil
	}
	store, err := c.cfg.OpenStore(ctx, r.place.String())
	if err != nil {
		return err
	}
	defer store.Close()
	held, unclaimed := claim.Read(ctx, store)
	if errors.Is(unclaimed, checkpoints.ErrCorrupt) {
		r.kept = "its " + claim.FileName + " is damaged"
		return nil
	} else if unclaimed != nil && !checkpoints.IsDamage(unclaimed) {
		return unclaimed
	}
	if r.marks, err = kept.Read(ctx, store); err != nil {
		return err
	}
	content, err := removal.Read(ctx, store, held.Deleted, r.describeJobs())
	if errors.Is(err, checkpoints.ErrCorrupt) {
		r.kept = "a list of its files is damaged: " + err.Error()
		return nil
	} else if err != nil {
		return err
	}
	r.lastWrite = content.FindLastWrite()
	r.decide(content, held, users)
	return nil
}

func (r *storeRemoval) describeJobs() (jobs []removal.Job) {
	for _, j := range r.jobs {
		described := removal.Job{
			ID: j.Id, Submitted: time.UnixMilli(j.SubmittedMs), Ended: time.UnixMilli(j.EndedMs),
			IsNewStore: j.Id == r.place.Base(), HasTrained: len(j.Generations) > 0,
		}
		for _, c := range state.ListCheckpoints(j) {
			described.Checkpoints = append(described.Checkpoints, c.Directory)
		}
		jobs = append(jobs, described)
	}
	return jobs
}

// sortFiles divides the files of a store that does not stay as a whole.
func (r *storeRemoval) sortFiles(content *removal.Content) {
	var left []removal.Left
	r.files, left, r.keepsCheckpoint = content.SortFiles()
	for _, f := range left {
		r.left = append(r.left, &rpcpb.LeftFile{Name: strings.ToValidUTF8(f.Name, "?"), Reason: f.Reason})
	}
}

// decide chooses the files that are removed. held is zero if the store has no claim.
func (r *storeRemoval) decide(content *removal.Content, held claim.Claim, users []*logpb.Job) {
	holder := slices.IndexFunc(r.jobs, func(j *logpb.Job) bool { return j.Id == held.Job && j.Owner == held.Owner })
	// Another person's job that was refused this store has nothing in it.
	users = slices.DeleteFunc(users, func(j *logpb.Job) bool {
		return j.Owner != r.jobs[max(holder, 0)].Owner && state.Ended(j) && !state.IsArchived(j) && len(j.Checkpoints) == 0
	})
	// A person who deletes a job also ends its own mark, but no other.
	keeper := slices.IndexFunc(r.marks, func(m kept.Found) bool { return !r.hasJob(m.Job) })
	switch {
	case held.Job != "" && holder < 0:
		r.kept = fmt.Sprintf("it belongs to job %.100q", held.Job)
	case len(users) > 0:
		r.kept = "job " + users[len(users)-1].Id + " has it too"
	case keeper >= 0:
		r.kept = r.marks[keeper].Explain()
	case held.Job == "" && !r.hasWritten(content):
		r.kept = "it has no " + claim.FileName + ", and may have files of another job"
	default:
		if r.kept = content.FindContinuation(); r.kept == "" {
			r.sortFiles(content)
		}
	}
	// The claim remembers the deleted jobs, so that their files go with the last job of the store.
	for _, j := range users {
		if held.Job != "" && j.Owner == held.Owner && (holder >= 0 || j.Id == held.Job) {
			r.heir = &claim.Claim{Holder: held.Holder, Job: j.Id, Ancestors: held.Ancestors}
			r.heir.Deleted = content.Deleted[max(0, len(content.Deleted)-claim.MaxDeleted):]
		}
	}
}

func (r *storeRemoval) hasJob(id string) bool {
	return slices.ContainsFunc(r.jobs, func(j *logpb.Job) bool { return j.Id == id })
}

// isMarked reports whether a mark in the store keeps one of its jobs, or may.
func (r *storeRemoval) isMarked(j *logpb.Job) bool {
	return slices.ContainsFunc(r.marks, func(m kept.Found) bool {
		isOfRun := m.Run != 0 && m.Run == readRunNumber(j) || slices.Contains(m.Checkpoints, findResult(j))
		return m.Job == j.Id || m.Problem != nil || m.Job == "" && isOfRun
	})
}

// managesStore reports whether the coordinators may read and remove the store at a place.
func (c *Coordinator) managesStore(p place.Place) bool {
	root := place.Of(c.cfg.Stores)
	return c.hasStores() && p.Below(root) && !claim.IsReserved(p, root)
}

// hasWritten reports whether a store without a claim, as earlier versions left it, is that of the
// deleted jobs: it was new for one of them or has its list, or they know each checkpoint in it.
func (r *storeRemoval) hasWritten(content *removal.Content) bool {
	listed, trained := map[string]bool{}, false
	for _, j := range r.jobs {
		if j.Id == r.place.Base() || content.Lists.HasJob(j.Id) {
			return true
		}
		for _, c := range state.ListCheckpoints(j) {
			listed[c.Directory] = true
		}
		trained = trained || len(j.Generations) > 0 || len(listed) > 0
	}
	return !slices.ContainsFunc(content.Files, func(f checkpoints.Info) bool {
		return !trained && removal.IsOwnName(f.Name) || removal.IsManifest(f.Name) && !listed[path.Dir(f.Name)]
	})
}

// removeStore carries out a removal. The claim goes last, so that the next leader decides as this
// one has. It stays with a checkpoint, which still has its owner.
func (l *leadership) removeStore(ctx context.Context, r *storeRemoval) error {
	for _, m := range r.marks {
		if !r.hasJob(m.Job) {
			continue
		}
		err := l.c.useStore(ctx, r.place, func(store checkpoints.Store) error { return l.removeFiles(ctx, store, []string{m.Name}) })
		if err != nil {
			return err
		}
	}
	if r.heir != nil {
		return l.c.useStore(ctx, r.place, func(store checkpoints.Store) error { return claim.Write(ctx, store, *r.heir, false) })
	}
	if r.kept != "" {
		return nil
	}
	// Through the store of all stores, the emptied folders go too.
	root := place.Of(l.c.cfg.Stores)
	prefix := strings.TrimPrefix(r.place.String()[len(root.String()):], "/") + "/"
	var names []string
	for _, f := range r.files {
		names = append(names, prefix+f.Name)
	}
	if !r.keepsCheckpoint {
		names = append(names, prefix+claim.FileName)
	}
	return l.c.useStore(ctx, root, func(store checkpoints.Store) error {
		if s, ok := store.(checkpoints.Sweeper); ok && len(r.left) == 0 {
			// Unfinished writes need another permission in S3, and are no reason to keep a job.
			_, _ = s.Sweep(ctx, prefix, time.Now())
		}
		return l.removeFiles(ctx, store, names)
	})
}

// removeFiles removes files while this node leads. After the next leader has ended the deletion, a
// new job may have files of the same names.
func (l *leadership) removeFiles(ctx context.Context, store checkpoints.Store, names []string) error {
	for _, name := range names {
		if err := cmp.Or(ctx.Err(), l.confirm()); err != nil {
			return err
		}
		if err := store.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (c *Coordinator) useStore(ctx context.Context, p place.Place, use func(checkpoints.Store) error) error {
	store, err := c.cfg.OpenStore(ctx, p.String())
	if err != nil {
		return err
	}
	defer store.Close()
	return use(store)
}
