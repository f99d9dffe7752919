package claim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// Guard checks the places that a job names for the job's submitter. Workers and coordinators read
// and write with their own rights, so this check is all that keeps people apart.
type Guard struct {
	Person
	Stores place.Place // the coordinators' --stores, or zero
	// Private are the files and folders of this process: its directory and its secrets. They may be
	// relative, or empty.
	Private []string
	Open    func(ctx context.Context, url string) (object.Store, error)
	// IsCheckpoint reports whether a folder's name is that of a checkpoint.
	IsCheckpoint func(name string) bool
	// List returns the names of the files below a URL. It is needed only without Recall.
	List func(ctx context.Context, url string) ([]string, error)
	// Recall returns what the coordinators remember of the store at a place, or with below of those
	// below it. A claim file takes precedence. nil: the guard lists the files below a place
	// instead.
	Recall func(p place.Place, below bool) []Found
}

// Places are the paths and URLs that a job names. Each may be empty.
type Places struct {
	Store, Resume, Start, Data string
	// Alias is another name of Store, such as its path without the links of another machine.
	Alias string
}

// Verdict is what a Guard has learned about a job that it admits.
type Verdict struct {
	Guest     bool     // the store is, or lies in, that of another person, and stays so
	Ancestors []Holder // of the job's sources
}

// ErrRelative refuses a place that depends on a worker's working directory.
var ErrRelative = errors.New("invalid place")

// ErrUnreadable says that a store has a claim which this process may not read. Another one may.
var ErrUnreadable = errors.New(FileName + " cannot be read, so the owner of the store is unknown")

// IsRefusal reports whether an error of this package is about the job, and not about a store.
func IsRefusal(err error) bool { return errors.Is(err, ErrForeign) || errors.Is(err, ErrRelative) }

// use is a way in which a job touches a place.
type use int

const (
	writing  use = iota
	forking      // reads a checkpoint in or below the place
	learning     // reads the data set at the place
)

// Check returns an error if the person may not use one of the places, or if a store is away.
func (g Guard) Check(ctx context.Context, named Places) (v Verdict, _ error) {
	for _, n := range []struct {
		field, url string
		use        use
	}{
		{"how.store", named.Store, writing}, {"how.store", named.Alias, writing},
		{"resume", named.Resume, forking}, {"what.start.from", named.Start, forking}, {"what.data", named.Data, learning},
	} {
		if n.url == "" {
			continue
		}
		if err := g.checkUse(ctx, n.url, n.use, &v); err != nil {
			return v, fmt.Errorf("%s %s: %w", n.field, n.url, err)
		}
	}
	return v, nil
}

func (g Guard) checkUse(ctx context.Context, url string, u use, v *Verdict) error {
	if name := runname.Parse(url); u == forking && (name.Kind == runname.ByScore || name.Kind == runname.ByRecency) {
		// The checkpoint may lie anywhere below its run.
		if err := g.checkUse(ctx, name.Run, u, v); err != nil {
			return err
		}
	}
	named, err := place.Parse(url)
	if err != nil && g.Limited {
		return fmt.Errorf("%w: %w", ErrRelative, err)
	}
	roots := []place.Place{g.Stores, g.Stores.Resolve()}
	spellings := slices.Compact([]place.Place{named, named.Resolve().Move(roots[1], roots[0])})
	for _, p := range spellings {
		if err := g.checkReserved(p, u, roots); err != nil {
			return err
		}
	}
	if err := g.checkPrivate(named, u); err != nil {
		return err
	}
	if u != writing && !slices.ContainsFunc(spellings, func(p place.Place) bool { return p.Within(g.Stores) }) {
		return nil // files elsewhere are shared by all who can name them
	}
	for _, p := range spellings {
		claims, err := g.findClaims(ctx, p, u == writing || u == forking && !g.IsCheckpoint(p.Base()))
		if err != nil {
			return err
		}
		for _, f := range claims {
			check := f.CheckForking
			switch {
			case u == writing:
				check = f.CheckWriting
				v.Guest = v.Guest || p.Within(f.Place) && !f.Damaged && f.Owner != g.Name
			case u == forking && !f.Damaged:
				v.Ancestors = AddAncestors(g.Name, v.Ancestors, append(slices.Clip(f.Ancestors), f.Holder)...)
			}
			if err := check(g.Person); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckServing returns an error unless coordinators may give the person the files of a store. If
// its claim is damaged, their own jobs decide, so that the owner still gets the files.
func (g Guard) CheckServing(ctx context.Context, store place.Place) error {
	if !g.Limited {
		return nil
	}
	claims, err := g.findAt(ctx, store)
	if errors.Is(err, ErrUnreadable) {
		return fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if len(claims) == 1 && claims[0].Damaged {
		if known := g.Recall(store, false); len(known) > 0 {
			claims = known
		}
	}
	for _, f := range claims {
		err = cmp.Or(err, f.CheckReading(g.Person))
	}
	return err
}

// checkReserved refuses the places that are of all people: --stores itself, and its reserved
// folders.
func (g Guard) checkReserved(p place.Place, u use, roots []place.Place) error {
	for _, root := range roots {
		switch {
		case !g.Limited:
		case IsReserved(p, root):
			return fmt.Errorf("%w: the folders %s and %s of --stores belong to the coordinators; want another place",
				ErrForeign, ProjectsFolder, RecordsFolder)
		case root.Within(p) && u != learning:
			return fmt.Errorf("%w: it contains --stores, which belongs to all people; want the store of one job", ErrForeign)
		}
	}
	return nil
}

// findClaims returns the claims of the store at a place and of the stores around it, and with below
// those of the stores inside it. For a person without limits it reads as little as Verdict needs.
func (g Guard) findClaims(ctx context.Context, p place.Place, below bool) (claims []Found, _ error) {
	for at := p; !at.IsZero() && at != g.Stores && (at == p || g.Limited || at.Within(g.Stores)); at = at.Parent() {
		found, err := g.findAt(ctx, at)
		isFar := at != p && !at.Within(g.Stores) // a file of that name may be another program's
		// What a coordinator cannot read, a worker checks.
		if err != nil && (!errors.Is(err, ErrUnreadable) || !isFar && g.Recall == nil && g.Limited) {
			return nil, err
		}
		if isFar {
			found = slices.DeleteFunc(found, func(f Found) bool { return f.Damaged })
		}
		claims = append(claims, found...)
	}
	if !below || !g.Limited {
		return claims, nil
	}
	inside, err := g.findBelow(ctx, p)
	return append(claims, inside...), err
}

// findAt returns the claim of the store at a place, or else what the coordinators remember of it.
func (g Guard) findAt(ctx context.Context, p place.Place) ([]Found, error) {
	f := Found{Place: p}
	store, err := g.Open(ctx, p.String())
	if err == nil {
		defer store.Close()
		if f.Claim, err = Read(ctx, store); isUnreadable(err) && (g.Recall == nil || g.Recall(p, false) == nil) {
			return nil, fmt.Errorf("store %s: %w: %w", p, ErrUnreadable, err)
		}
	}
	switch f.Damaged = errors.Is(err, object.ErrCorrupt); {
	case err == nil, f.Damaged:
		return []Found{f}, nil
	case g.Recall != nil:
		return g.Recall(p, false), nil // also if the store is away: a worker checks again
	}
	return nil, unlessAbsent(err)
}

func (g Guard) findBelow(ctx context.Context, p place.Place) (claims []Found, _ error) {
	if g.Recall != nil {
		return g.Recall(p, true), nil
	}
	files, err := g.List(ctx, p.String())
	for _, f := range files {
		if dir, name := path.Split(f); name == FileName && dir != "" {
			found, err := g.findAt(ctx, p.Join(dir))
			if err != nil {
				return nil, err
			}
			claims = append(claims, found...)
		}
	}
	return claims, unlessAbsent(err)
}

// isUnreadable reports whether the read of a file was denied, and the file is not just missing. S3
// denies a missing object to a caller that may not list, and the error then has both kinds.
func isUnreadable(err error) bool {
	return errors.Is(err, object.ErrDenied) && !errors.Is(err, object.ErrNotExist)
}

// unlessAbsent returns nil for an error that says that there is nothing to read. The files of a
// store that a worker may not open cannot leak through it.
func unlessAbsent(err error) error {
	if errors.Is(err, object.ErrUnavailable) {
		return err
	}
	return nil
}
