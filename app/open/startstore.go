package open

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
)

// This file reads one store into a survey. A read that fails must never look like the absence of a
// checkpoint, because the run would then begin again.

// readStored adds the checkpoints of a store to a survey. hasAny also counts those below it. limit
// bounds each request.
func (st Starter) readStored(ctx context.Context, url string, limit time.Duration, s *survey) (hasAny bool, _ error) {
	opening, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	store, err := st.Opener.Stores.OpenStore(opening, url)
	if err != nil {
		return false, err
	}
	defer store.Close()
	reader := runstore.Reader{Limit: limit}
	catalog, err := reader.Read(ctx, store)
	if errors.Is(err, checkpoints.ErrDenied) && !st.Impatient {
		// The permission to list is optional. But an expired token denies all reads for a while.
		if _, unread := checkpoints.ReadOrigin(opening, store, ""); unread != nil && !checkpoints.IsDamage(unread) {
			return false, WithStoreCode(fmt.Errorf("%w: %w", job.ErrStartUnknown, err))
		}
	}
	if err != nil {
		return false, WithStoreCode(err)
	}
	hasAny = slices.ContainsFunc(catalog.Listed, func(f checkpoints.Found) bool { return f.Committed })
	described, err := describeAll(ctx, store, catalog, limit)
	if err != nil {
		return hasAny, WithStoreCode(err)
	}
	var trained *runstore.Run // by the request's directory
	if a := s.Attempt; a != nil {
		trained = cmp.Or(a.trained, &runstore.Trained{Origin: checkpoints.Origin{Run: a.Run}, OnlyNumber: true}).FindIn(catalog)
	}
	if err := s.checkDenied(catalog, trained); err != nil {
		return hasAny, err
	}
	s.next = max(s.next, catalog.NextNumber())
	s.noteProblems(catalog)
	for _, run := range catalog.Runs {
		ofAttempt := run == trained || s.isRunOfKey(run)
		for _, cp := range run.Checkpoints {
			if c, isReadable := described[cp.Dir]; isReadable {
				c.origin = cp.Origin
				c.run = run
				c.ofAttempt = ofAttempt
				s.stored = append(s.stored, c)
			}
		}
	}
	return hasAny, nil
}

func (s *survey) isRunOfKey(run *runstore.Run) bool {
	if s.KeyRun != 0 {
		return run.Number() == s.KeyRun
	}
	origin := run.Newest().Origin
	return s.Key != "" && origin != nil && origin.Key == s.Key
}

// describeAll reads the manifest and the job of each checkpoint, and adds what is wrong with them
// to its Problem in the catalog. The result lacks the directories that the store denies.
func describeAll(ctx context.Context, store checkpoints.Store, catalog *runstore.Catalog, limit time.Duration) (map[string]storedCheckpoint, error) {
	stored := make([]storedCheckpoint, len(catalog.Checkpoints))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(runstore.ParallelReads)
	for i := range catalog.Checkpoints {
		cp := &catalog.Checkpoints[i]
		if cp.IsDenied() {
			continue
		}
		reads.Go(func() error {
			err := object.RetryDenied(ctx, func() (err error) {
				ctx, cancel := context.WithTimeout(ctx, limit)
				defer cancel()
				stored[i], err = describeStored(ctx, store, cp.Found)
				return err
			})
			cp.Problem = errors.Join(err, cp.Problem)
			if cp.IsDenied() || checkpoints.IsDamage(err) {
				return nil
			}
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	described := map[string]storedCheckpoint{}
	for i, cp := range catalog.Checkpoints {
		if !cp.IsDenied() {
			described[cp.Dir] = stored[i]
		}
	}
	return described, nil
}

// describeStored reads the small files of a checkpoint. After damage it returns the intact parts.
func describeStored(ctx context.Context, store checkpoints.Store, f checkpoints.Found) (storedCheckpoint, error) {
	c := storedCheckpoint{url: JoinURL(store.URL(), f.Dir), step: f.Step, damaged: true}
	m, _, err := checkpoints.ReadManifest(ctx, store, f.Dir)
	if err != nil {
		return c, err
	}
	text, err := checkpoints.ReadJob(ctx, store, f.Dir, m)
	spec, _ := job.FromCanonical(text) // Go programs may store any JSON
	c.digest = m.Job
	c.what = spec.What
	c.damaged = err != nil
	return c, err
}

// checkDenied returns an error if the job may have to continue from a checkpoint that the store
// denies. trained is the run of the request's directory, or nil.
func (s *survey) checkDenied(catalog *runstore.Catalog, trained *runstore.Run) error {
	_, namesCheckpoint := runstore.LocateInStore(s.Resume, s.Store)
	if s.FromScratch || namesCheckpoint && s.Attempt == nil || len(catalog.Checkpoints) == 0 {
		return nil
	}
	last := slices.MaxFunc(catalog.Checkpoints, runstore.CompareWritten)
	// All of the directory's run may be archived, while later runs are readable.
	isOvertaken := s.Attempt != nil && trained == nil && catalog.Runs[0].Number() > s.Attempt.Run
	for _, c := range catalog.Checkpoints {
		isNeeded := c.Dir == last.Dir || isOvertaken || trained != nil && c.Dir == trained.Newest().Dir
		if c.IsDenied() && isNeeded {
			return waitForDenied(c.Dir, c.Problem)
		}
	}
	return nil
}

// waitForDenied returns an error that makes a job wait, as it does for a store that is away.
func waitForDenied(dir string, denial error) error {
	return exitcode.With(exitcode.Unreachable, fmt.Errorf("%w: %s may be the newest checkpoint of this run, and cannot be read; "+
		"restore it, or pass --from-scratch to begin a new run: %w", checkpoints.ErrUnavailable, dir, denial))
}

// noteProblems adds a note for each damaged checkpoint, and one for all that the store denies.
func (s *survey) noteProblems(catalog *runstore.Catalog) {
	var denied []runstore.Checkpoint
	for _, c := range catalog.Checkpoints {
		if c.IsDenied() {
			denied = append(denied, c)
		} else if c.Problem != nil {
			s.notes = append(s.notes, fmt.Sprintf("a file of checkpoint %s is damaged: %v", c.Dir, c.Problem))
		}
	}
	if len(denied) > 0 {
		s.notes = append(s.notes, fmt.Sprintf("the job skips and keeps the checkpoints that it cannot read (%d), such as %s: %v",
			len(denied), denied[0].Dir, denied[0].Problem))
	}
}

// verifyStored reads all of a checkpoint, once, and marks it if it is damaged or denied.
func (st Starter) verifyStored(ctx context.Context, s *survey, c *storedCheckpoint) error {
	if c.damaged || s.verified[c.url] {
		return nil
	}
	err := object.RetryDenied(ctx, func() error {
		_, err := st.Opener.Stores.VerifyCheckpoint(ctx, c.url, io.Discard)
		return err
	})
	isDamaged := checkpoints.IsDamage(err)
	if isDamaged {
		s.notes = append(s.notes, fmt.Sprintf("skipped checkpoint: %v", err))
		err = nil
	} else if err != nil && !errors.Is(err, checkpoints.ErrDenied) {
		return err
	}
	s.verified[c.url] = true
	for i := range s.stored { // each of its writers has an entry
		if same := &s.stored[i]; same.url == c.url {
			same.damaged = isDamaged
			same.denied = err
		}
	}
	return nil
}
