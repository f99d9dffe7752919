package runstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
)

// Keep marks the named run as kept, and returns its mark. The mark lists the checkpoint that the
// name means and the run's best one, in addition to those that it has listed before.
func (n *Named) Keep(ctx context.Context) (kept.Mark, error) {
	marks, err := n.ListMarks(ctx)
	if err != nil {
		return kept.Mark{}, err
	}
	first := slices.IndexFunc(n.Checkpoints, isCommitted)
	mark := kept.Mark{Run: n.Number, Checkpoints: []string{n.Checkpoints[first].Dir}}
	ranked, _, err := n.ListBest(ctx)
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return kept.Mark{}, err
	} else if err == nil { // many jobs have no metric
		mark.Checkpoints = append(mark.Checkpoints, ranked[0].Dir)
	}
	name := kept.NameRun(n.Number)
	for _, earlier := range marks {
		if earlier.Name == name {
			mark.Checkpoints = append(mark.Checkpoints, earlier.Checkpoints...)
		}
	}
	slices.Sort(mark.Checkpoints)
	mark.Checkpoints = slices.Compact(mark.Checkpoints)
	return mark, kept.Write(ctx, n.Store, name, mark)
}

// ListMarks returns the marks that are known to belong to the named run.
func (n *Named) ListMarks(ctx context.Context) ([]kept.Found, error) {
	if n.Doubt != nil {
		return nil, n.Doubt
	}
	if n.Run == nil {
		return nil, fmt.Errorf("it names no run with a checkpoint in %s: %w", n.Store.URL(), checkpoints.ErrNotExist)
	}
	marks, err := kept.Read(ctx, n.Store)
	return slices.DeleteFunc(marks, func(m kept.Found) bool {
		isOwn := m.Name == kept.NameRun(n.Number) || m.Run == n.Number || m.Run == 0 && slices.ContainsFunc(m.Checkpoints, n.Run.Has)
		return !isOwn
	}), err
}

// spareMarked spares the runs that the store marks as kept.
func (p *Pruning) spareMarked(ctx context.Context) error {
	files, err := p.store.List(ctx, kept.Dir+"/")
	if err != nil || slices.Equal(files, p.marks) {
		return err
	}
	marks, err := kept.Read(ctx, p.store)
	if err != nil {
		return err
	}
	p.marks = files
	for _, m := range marks {
		for _, r := range p.oldRuns {
			if m.Problem != nil || m.Run == r.Number() || slices.ContainsFunc(m.Checkpoints, r.Has) {
				p.spareRun(r, m.Explain())
			}
		}
	}
	return nil
}
