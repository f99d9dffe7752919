package coordinator

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// projectRemoval says what a deletion does to the archive of one project. Checkpoints name the
// archive too, and cannot be evaluated without it.
type projectRemoval struct {
	place place.Place
	kept  string // why the archive stays; empty: it is removed
	marks bool   // it stays for a store that no job will name any more
}

// keptSuffix makes the name of a file that keeps an archive from all later deletions. A store of an
// earlier version has no copy of its project.
const keptSuffix = ".kept"

const neededByStore = "checkpoints that stay may need it"

func (c *Coordinator) markProject(ctx context.Context, archive place.Place) error {
	text := "A store that has outlived its job may need the archive beside this file.\n"
	return c.useStore(ctx, archive.Parent(), func(store checkpoints.Store) error {
		return checkpoints.WriteObject(ctx, store, archive.Base()+keptSuffix, []byte(text), false)
	})
}

// spareMarked keeps an archive that markProject has marked.
func (c *Coordinator) spareMarked(ctx context.Context, r *projectRemoval) error {
	return c.useStore(ctx, r.place.Parent(), func(store checkpoints.Store) error {
		_, err := store.Stat(ctx, r.place.Base()+keptSuffix)
		if err == nil {
			r.kept = neededByStore
		} else if !errors.Is(err, checkpoints.ErrNotExist) {
			return err
		}
		return nil
	})
}

// planProjects decides about the archives of the deleted jobs, and returns them by job. others are
// the jobs that stay.
func (l *leadership) planProjects(ctx context.Context, stores []*storeRemoval, others []*logpb.Job) (map[string]*projectRemoval, error) {
	byJob, byPlace, owners := map[string]*projectRemoval{}, map[place.Place]*projectRemoval{}, map[string][]*projectRemoval{}
	for _, s := range stores {
		for _, j := range s.jobs {
			p, _, err := l.findProject(ctx, j)
			if err != nil {
				return nil, err
			} else if p.IsZero() {
				continue
			}
			if byPlace[p] == nil {
				byPlace[p] = &projectRemoval{place: p}
				owners[j.Owner] = append(owners[j.Owner], byPlace[p])
			}
			r := byPlace[p]
			byJob[j.Id] = r
			switch {
			case !l.c.hasStores() || !p.Below(place.Of(l.c.cfg.Stores).Join(claim.ProjectsFolder)):
				r.kept = "it is not among the coordinators' projects"
			case s.err != nil:
				r.kept = neededByStore
			case s.keepsCheckpoint, s.kept != "" && (state.IsArchived(j) || len(j.Generations) > 0 || j.Restored):
				r.kept, r.marks = neededByStore, r.marks || s.heir == nil
			}
		}
	}
	for _, j := range others {
		// Only for its owner's sake is the store of an old job read.
		if len(byPlace) == 0 || lacksOutcome(j) && owners[j.Owner] == nil {
			continue
		}
		p, known, err := l.findProject(ctx, j)
		if err != nil {
			return nil, err
		}
		if r := byPlace[p]; r != nil {
			r.kept = "job " + j.Id + " has it too"
		} else if !known {
			for _, r := range owners[j.Owner] {
				r.kept = "job " + j.Id + ", which an earlier version has archived, may have it too"
			}
		}
	}
	for _, r := range byPlace {
		if r.kept == "" {
			if err := l.c.spareMarked(ctx, r); err != nil {
				return nil, err
			}
		}
	}
	return byJob, nil
}

// findProject returns the archive of a job's project, or the zero place. For a job that an earlier
// version has archived, only a checkpoint has it, and known is false if that is out of reach.
func (l *leadership) findProject(ctx context.Context, j *logpb.Job) (_ place.Place, known bool, _ error) {
	if !lacksOutcome(j) {
		return place.Of(state.ProjectOf(j)), true, nil
	}
	if p, found := l.oldProjects.Load(j.Id); found {
		return p.(place.Place), true, nil
	}
	_, spec, err := l.c.findOldCheckpoint(ctx, j)
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return place.Place{}, false, fmt.Errorf("find the project of job %s: %w", j.Id, err)
	} else if err != nil && !checkpoints.IsDamage(err) {
		return place.Place{}, false, nil
	}
	p := place.Of(state.ProjectOf(&logpb.Job{Spec: spec}))
	l.oldProjects.Store(j.Id, p)
	return p, true, nil
}
