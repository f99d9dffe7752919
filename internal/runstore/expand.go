package runstore

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/runstore/runname"
)

// Expand replaces RUN/step-best or RUN/step-00000300 by the URL of that checkpoint. It returns any
// other name unchanged.
func (r Resolver) Expand(ctx context.Context, q Request) (string, error) {
	name := runname.Parse(q.Name)
	if !name.NeedsLookup() {
		return q.Name, nil
	}
	if q.Job != nil {
		dir, err := name.LookUp(q.Job)
		return name.Run + "/" + dir, exitcode.With(exitcode.Input, err)
	}
	return r.lookUp(ctx, name, q.Warn)
}

// lookUp returns the URL of the checkpoint that a name selects in a store.
func (r Resolver) lookUp(ctx context.Context, name runname.Name, warn io.Writer) (string, error) {
	if name.Kind == runname.ByStep {
		warn = nil
	}
	n, err := r.Resolve(ctx, Request{Name: name.Run, Warn: warn})
	if err != nil {
		return "", err
	}
	defer n.Store.Close()
	if name.Kind == runname.ByStep {
		dir, err := n.FindStep(ringleader.Step(name.Step))
		return n.Store.URL() + "/" + dir, err
	}
	ranked, notes, err := n.ListBest(ctx)
	if err != nil {
		return "", err
	}
	for _, note := range notes {
		fmt.Fprintln(cmp.Or(warn, io.Discard), "note:", printable.Escape(note))
	}
	return n.Store.URL() + "/" + ranked[0].Dir, nil
}
