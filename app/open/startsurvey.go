package open

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
)

// surveyPause lies between attempts at a store that does not answer.
const surveyPause = 500 * time.Millisecond

// survey is a situation, with what was noticed while it was read.
type survey struct {
	situation
	notes    []string
	warnings []string        // about the sources
	verified map[string]bool // by URL
}

// surveyStore reads what decideStart needs. A store that does not answer is tried again for
// how.deadlines.store, and is then an error: it must never be taken for an empty one.
func (st Starter) surveyStore(ctx context.Context, spec job.Spec, r StartRequest) (*survey, error) {
	r.ResumeName = strings.TrimRight(cmp.Or(r.ResumeName, r.Resume), "/")
	r.StartName = strings.TrimRight(cmp.Or(r.StartName, spec.What.Start.From), "/")
	if name := runname.Parse(r.Resume); name.NeedsLookup() {
		// The rule has to know if this is a checkpoint of the job's own store.
		if isOwn, _ := runstore.LocateInStore(name.Run, r.Store); isOwn {
			url, err := st.Opener.Stores.Names().Expand(ctx, runstore.Request{Name: r.Resume})
			if object.IsUnread(err) {
				return nil, fmt.Errorf("--resume %s: %w", r.Resume, err)
			} else if err == nil {
				r.Resume = url
			}
		}
	}
	s := &survey{situation: situation{StartRequest: r, next: checkpoints.FirstRun}, verified: map[string]bool{}}
	stores, isEmpty := []string{r.Store}, true
	if a := r.Attempt; a != nil && FindPlace(a.Store) != FindPlace(r.Store) {
		// How.store has changed.
		stores = append(stores, a.Store)
	}
	for _, url := range slices.DeleteFunc(stores, func(url string) bool { return url == "" }) {
		hasAny, err := st.readPatiently(ctx, url, time.Duration(spec.How.Deadlines.Store), s)
		mayNotList := errors.Is(err, checkpoints.ErrDenied) && !errors.Is(err, checkpoints.ErrUnavailable) && !errors.Is(err, job.ErrStartUnknown)
		if mayNotList && r.Attempt == nil || err != nil && st.Impatient {
			// Then a worker looks again.
			s.denied = err
		} else if errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, refuseStart(url, err)
		} else if err != nil {
			return nil, fmt.Errorf("how.store %s: %w", url, err)
		}
		isEmpty = isEmpty && !hasAny && err == nil
	}
	slices.SortStableFunc(s.stored, func(a, b storedCheckpoint) int {
		return cmp.Or(cmp.Compare(b.origin.RunNumber(), a.origin.RunNumber()), cmp.Compare(b.step, a.step))
	})
	isStore, isInStore := runstore.LocateInStore(r.Resume, r.Store)
	if s.namesStore = isStore || isInStore; isStore && isEmpty && !r.Fork && !st.Impatient {
		s.notes = append(s.notes, fmt.Sprintf("--resume %s names the job's own store, which has no checkpoint yet, so the job starts at step 0", r.ResumeName))
		s.Resume, s.namesStore = "", false
	}
	if s.Resume == "" {
		s.ResumeName, s.Fork = "", false
	}
	if len(s.stored) > 0 {
		s.resumed = st.surveySource(ctx, s.Resume, s)
		s.started = st.surveySource(ctx, spec.What.Start.From, s)
	}
	return s, nil
}

// hasTrainerWaivers reports whether a run that a job may continue has the job's waivers. It ignores
// the waivers of objections.
func (s *survey) hasTrainerWaivers(ctx context.Context, stores Stores, w job.What) bool {
	hasSame := func(p job.Program) bool { return p.TrainerWaivers() == w.Program.TrainerWaivers() }
	if s.Resume != "" {
		if c, err := stores.PeekResumed(ctx, s.Resume, s.Store); err == nil && hasSame(c.Job.What.Program) {
			return true
		}
	}
	return slices.ContainsFunc(s.stored, func(c storedCheckpoint) bool { return hasSame(c.what.Program) })
}

// refuseStart returns the error for a job that has to wait for its store.
func refuseStart(storeURL string, cause error) error {
	return fmt.Errorf("how.store %s: %w: %w", storeURL, job.ErrStartUnknown, cause)
}

// HasRunFrom reports whether a job's store has a run whose sources were given under these names.
// It is false if the store cannot be read at the first attempt.
func (o Opener) HasRunFrom(ctx context.Context, spec job.Spec, names job.StartNames) bool {
	var s survey
	s.FromScratch = true // do not wait for a checkpoint that cannot be read
	_, err := Starter{Opener: o}.readStored(ctx, spec.How.Store, time.Duration(spec.How.Deadlines.Store), &s)
	return err == nil && slices.ContainsFunc(s.stored, func(c storedCheckpoint) bool {
		return c.origin != nil && c.origin.Resume == strings.TrimRight(names.ResumeName, "/") &&
			c.origin.StartFrom == strings.TrimRight(names.StartName, "/")
	})
}

// surveySource is peekSource for a source that a continuing run can do without. It warns if the
// source exists but cannot be read, because a change of it then goes unnoticed.
func (st Starter) surveySource(ctx context.Context, name string, s *survey) checkpoints.Source {
	source, err := st.peekSource(ctx, name)
	if !s.namesStore && (object.IsUnread(err) || errors.Is(err, checkpoints.ErrCorrupt)) {
		s.warnings = append(s.warnings, fmt.Sprintf("the source cannot be compared with those of earlier runs: %v", err))
	}
	return source
}

// peekSource returns the checkpoint that a name stands for. The empty name has the zero Source.
func (st Starter) peekSource(ctx context.Context, name string) (checkpoints.Source, error) {
	if name == "" {
		return checkpoints.Source{}, nil
	}
	c, err := st.Opener.Stores.readNamed(ctx, runstore.Request{Name: name}, func(store checkpoints.Store, c *Checkpoint) (err error) {
		c.Manifest, _, err = checkpoints.ReadManifest(ctx, store, c.dir)
		return err
	})
	if err != nil {
		return checkpoints.Source{}, err
	}
	return checkpoints.Source{URL: c.URL, Job: c.Manifest.Job.String(), State: c.Manifest.State.String()}, nil
}

func (st Starter) readPatiently(ctx context.Context, url string, limit time.Duration, s *survey) (hasAny bool, err error) {
	for began := time.Now(); ; {
		hasAny, err = st.readStored(ctx, url, limit, s)
		if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, checkpoints.ErrUnavailable) {
			err = WithStoreCode(fmt.Errorf("%w: %w", checkpoints.ErrUnavailable, err))
		}
		if !errors.Is(err, checkpoints.ErrUnavailable) || st.Impatient || time.Since(began) >= limit {
			return hasAny, err
		}
		select {
		case <-time.After(surveyPause):
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}
