package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/retention"
	"github.com/ringleader-dev/ringleader/job"
)

// Pruning deletes the checkpoints of a store's older completed runs. It may be killed at any time.
// A checkpoint loses its manifest first and its origin last, and a run loses its final checkpoint
// last, so whatever is left still shows to which completed run it belongs.
type Pruning struct {
	Checkpoints []OldCheckpoint // of old and of unknown runs, in the order of deletion
	Notes       []string        // why completed runs do not count

	store     checkpoints.Store
	keep      int
	completed []*Run // the latest first
	oldRuns   []*Run // the oldest first
	recorded  []prunedRun
	isIntact  map[string]bool    // by the directories that have been verified
	marks     []checkpoints.Info // as spareMarked has last read them
}

// OldCheckpoint is a checkpoint that a Pruning deletes, unless it is spared.
type OldCheckpoint struct {
	Directory string          `json:"directory"`
	Step      ringleader.Step `json:"step"`
	Runs      []int           `json:"runs"` // that have written it
	Bytes     int64           `json:"bytes"`
	Spared    string          `json:"spared,omitempty"` // why it stays
	Deleted   bool            `json:"deleted"`

	origin *checkpoints.Origin // the whole file, as it was read
	files  []string            // in the order of deletion
}

// PlanPruning decides what goes if the newest keep runs stay that have succeeded and are intact,
// with all later, unfinished and kept ones. keep is at least 1, so the store's name keeps its
// meaning. It changes nothing.
func PlanPruning(ctx context.Context, store checkpoints.Store, keep int) (*Pruning, error) {
	catalog, err := Read(ctx, store)
	if err != nil {
		return nil, err
	}
	if len(catalog.Checkpoints) == 0 {
		return nil, fmt.Errorf("no checkpoint lies directly below %s: %w", store.URL(), checkpoints.ErrNotExist)
	}
	p := &Pruning{store: store, keep: keep, isIntact: map[string]bool{}}
	p.recorded, err = readPruned(ctx, store)
	if err != nil {
		return nil, err
	}
	withRemains, err := addRemains(ctx, store, catalog)
	if err != nil {
		return nil, err
	}
	if err := p.chooseRuns(ctx, catalog, withRemains); err != nil {
		return nil, err
	}
	files, err := store.List(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	p.listCheckpoints(withRemains, files)
	for _, r := range p.oldRuns {
		if slices.ContainsFunc(r.Checkpoints, func(c Checkpoint) bool { return c.Origin == nil }) {
			p.spareRun(r, "some checkpoints of its run do not record it")
		}
	}
	unread := p.spareMarked(ctx)
	links, err := ListLinks(store.URL())
	p.SpareLinked(links)
	return p, errors.Join(unread, err)
}

// addRemains returns a catalog that also has the directories with an origin but no manifest.
func addRemains(ctx context.Context, store checkpoints.Store, complete *Catalog) (*Catalog, error) {
	all := &Catalog{Checkpoints: slices.Clone(complete.Checkpoints)}
	for _, f := range complete.Listed {
		if f.Committed || isNested(f) {
			continue
		}
		origin, err := checkpoints.ReadOrigin(ctx, store, f.Dir)
		if errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, err
		}
		if origin != nil {
			all.Checkpoints = append(all.Checkpoints, Checkpoint{Found: f, Origin: origin})
		}
	}
	all.sortIntoRuns()
	return all, nil
}

// chooseRuns sets oldRuns.
func (p *Pruning) chooseRuns(ctx context.Context, complete, withRemains *Catalog) error {
	p.completed = slices.DeleteFunc(slices.Clone(complete.Runs), func(r *Run) bool { return !r.IsComplete() })
	counted, err := p.countRuns(ctx, nil)
	if err != nil {
		return err
	}
	oldestKept := retention.FindOldestKeptRun(counted, p.keep)
	for _, r := range slices.Backward(withRemains.Runs) {
		isSurplus := r.IsComplete() && len(counted) == p.keep
		if r.Number() < oldestKept && (isSurplus || wasPruned(p.recorded, r)) {
			p.oldRuns = append(p.oldRuns, r)
		}
	}
	return nil
}

// countRuns returns the numbers of the runs that take the places, at most keep. A run counts if the
// store shows that it has succeeded, and if its final checkpoint verifies and is not among
// failed.
func (p *Pruning) countRuns(ctx context.Context, failed map[string]bool) (counted []int, _ error) {
	p.Notes = nil
	for _, r := range p.completed {
		if len(counted) == p.keep {
			break
		}
		dir := r.Newest().Dir
		if !r.HasSucceeded() || failed[dir] {
			p.Notes = append(p.Notes, fmt.Sprintf("run %d does not count, because its job has not succeeded", r.Number()))
			continue
		}
		why, err := p.findDoubt(ctx, r)
		if errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, err
		} else if err != nil {
			p.Notes = append(p.Notes, fmt.Sprintf("run %d does not count, because %s: %v", r.Number(), why, err))
			continue
		}
		counted = append(counted, r.Number())
	}
	return counted, nil
}

// findDoubt returns an error, and what it means, if a run that records no failure does not count.
func (p *Pruning) findDoubt(ctx context.Context, r *Run) (why string, _ error) {
	if err := p.verifyOnce(ctx, r.Newest().Dir); err != nil {
		return "its final checkpoint does not verify", err
	}
	return "the store does not show that it has passed its required evaluation", p.checkPassed(ctx, r)
}

// checkPassed returns an error if a run's required evaluation may have failed. An earlier version
// did not record that in the origin, but only an evaluation that passes leaves a point in the
// curves.
func (p *Pruning) checkPassed(ctx context.Context, r *Run) error {
	final := r.Newest()
	if final.Origin.End.Passed {
		return nil
	}
	m, _, err := checkpoints.ReadManifest(ctx, p.store, final.Dir)
	if err != nil {
		return err
	}
	text, err := checkpoints.ReadJob(ctx, p.store, final.Dir, m)
	if err != nil {
		return err
	}
	spec, _ := job.FromCanonical(text) // Go programs may store any JSON
	if !spec.How.Evaluate.Required {
		return nil
	}
	found, err := curves.HasEvaluation(ctx, curves.StoredRun{Store: p.store, Run: r.Number()}, final.Step)
	if found {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("its curves have no evaluation of step %d", final.Step))
}

// verifyOnce reads a whole checkpoint, unless it has proved intact before.
func (p *Pruning) verifyOnce(ctx context.Context, dir string) error {
	if p.isIntact[dir] {
		return nil
	}
	problems := checkpoints.Verify(ctx, p.store, dir)
	if len(problems) == 0 {
		problems = checkpoints.VerifyConstants(ctx, p.store, dir)
	}
	p.isIntact[dir] = len(problems) == 0
	return errors.Join(problems...)
}

// Discount takes the places from the runs that have ended with one of the directories, and spares
// older runs instead. Only a cluster knows that a job has failed if its workers did not record it.
func (p *Pruning) Discount(ctx context.Context, failed map[string]bool) error {
	counted, err := p.countRuns(ctx, failed)
	if err != nil {
		return err
	}
	for _, r := range p.oldRuns {
		if r.IsComplete() && (len(counted) < p.keep || r.Number() >= slices.Min(counted)) {
			p.spareRun(r, "a later run does not count")
		}
	}
	return nil
}

// listCheckpoints sets Checkpoints.
func (p *Pruning) listCheckpoints(catalog *Catalog, files []checkpoints.Info) {
	byDirectory := map[string][]checkpoints.Info{}
	for _, f := range files {
		if checkpoints.IsFile(f.Name) { // the others are people's own
			byDirectory[path.Dir(f.Name)] = append(byDirectory[path.Dir(f.Name)], f)
		}
	}
	var finals []OldCheckpoint
	for _, cp := range slices.Backward(catalog.Checkpoints) {
		c := OldCheckpoint{Directory: cp.Dir, Step: cp.Step, Runs: []int{}, origin: cp.Origin}
		isOld, isFinal := false, false
		for _, writer := range slices.Backward(cp.Origin.ListWriters()) {
			c.Runs = append(c.Runs, writer.RunNumber())
			if findRun(p.oldRuns, writer) == nil {
				c.Spared = fmt.Sprintf("run %d has it too", writer.RunNumber())
				continue
			}
			isOld = true
			isFinal = isFinal || Checkpoint{Origin: writer}.completesRun()
		}
		switch {
		case cp.Origin == nil:
			c.Runs = []int{}
			c.Spared = "its run is unknown"
		case !isOld:
			continue
		case cp.Origin.HasUnlisted || mayBeTakenOver(cp):
			c.Spared = "an unknown run may have it too"
		}
		c.addFiles(byDirectory[cp.Dir])
		if isFinal {
			finals = append(finals, c)
		} else {
			p.Checkpoints = append(p.Checkpoints, c)
		}
	}
	p.Checkpoints = append(p.Checkpoints, finals...)
}

// mayBeTakenOver reports whether a checkpoint may be the result of an earlier run, which version
// 0.9 did not record as a writer.
func mayBeTakenOver(c Checkpoint) bool {
	return c.Origin.Job == "" && !c.IsResult() && slices.Contains(c.Origin.Kept, int64(c.Step))
}

func (c *OldCheckpoint) addFiles(files []checkpoints.Info) {
	manifest := path.Join(c.Directory, checkpoints.ManifestName)
	origin := path.Join(c.Directory, checkpoints.OriginName)
	c.files = []string{manifest}
	for _, f := range files {
		c.Bytes += f.Size
		if f.Name != manifest && f.Name != origin {
			c.files = append(c.files, f.Name)
		}
	}
	c.files = append(c.files, origin)
}

// SpareRunsOf spares all checkpoints of the runs that have written a directory. A job that resumes
// one checkpoint also inherits the best ones of its run.
func (p *Pruning) SpareRunsOf(dir, why string) {
	for _, r := range p.oldRuns {
		if r.Has(dir) {
			p.spareRun(r, why)
		}
	}
}

func (p *Pruning) spareRun(r *Run, why string) {
	for i, c := range p.Checkpoints {
		if c.Spared == "" && !c.Deleted && r.Has(c.Directory) {
			p.Checkpoints[i].Spared = why
		}
	}
}

// Delete deletes the checkpoints that are not spared. It stops at the first error.
func (p *Pruning) Delete(ctx context.Context) error {
	if !slices.ContainsFunc(p.Checkpoints, func(c OldCheckpoint) bool { return c.Spared == "" }) {
		return nil
	}
	unrecorded := p.recordPruned(ctx, false)
	if unrecorded != nil && !errors.Is(unrecorded, checkpoints.ErrFull) {
		return unrecorded
	}
	for i := range p.Checkpoints {
		c := &p.Checkpoints[i]
		err := p.spareMarked(ctx) // someone may have kept a run meanwhile
		if err == nil && c.Spared == "" {
			err = c.deleteFiles(ctx, p.store)
		}
		if err != nil {
			return fmt.Errorf("delete checkpoint %s: %w", c.Directory, err)
		}
	}
	return p.recordPruned(ctx, true)
}

// deleteFiles reads the origin before each deletion. A training run that reaches the same state
// adds itself there, and afterwards verifies the checkpoint and writes what it lacks.
func (c *OldCheckpoint) deleteFiles(ctx context.Context, store checkpoints.Store) error {
	for _, name := range c.files {
		origin, err := checkpoints.ReadOrigin(ctx, store, c.Directory)
		if err != nil {
			return err
		}
		if !reflect.DeepEqual(origin, c.origin) {
			c.Spared = "another command has just changed it"
			return nil
		}
		if err := store.Delete(ctx, name); err != nil {
			return err
		}
	}
	c.Deleted = true
	return nil
}
