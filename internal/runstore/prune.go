package runstore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/retention"
)

// Pruning deletes the checkpoints of a store's older completed runs. It may be killed at any time.
// A checkpoint loses its manifest first and its origin last, and a run loses its final checkpoint
// last, so whatever is left still shows to which completed run it belongs.
type Pruning struct {
	Checkpoints []OldCheckpoint // of old and of unknown runs, in the order of deletion

	store    checkpoints.Store
	oldRuns  []*Run // the oldest first
	recorded []prunedRun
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

// PlanPruning decides what goes if the newest keep completed runs stay, with all unfinished ones.
// keep is at least 1, so the store's name keeps its meaning. It changes nothing.
func PlanPruning(ctx context.Context, store checkpoints.Store, keep int) (*Pruning, error) {
	catalog, err := Read(ctx, store)
	if err != nil {
		return nil, err
	}
	if len(catalog.Checkpoints) == 0 {
		return nil, fmt.Errorf("no checkpoint lies directly below %s: %w", store.URL(), checkpoints.ErrNotExist)
	}
	p := &Pruning{store: store}
	p.recorded, err = readPruned(ctx, store)
	if err != nil {
		return nil, err
	}
	withRemains, err := addRemains(ctx, store, catalog)
	if err != nil {
		return nil, err
	}
	p.chooseRuns(catalog, withRemains, keep)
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
	return p, nil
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

// chooseRuns sets oldRuns. Only a run whose final checkpoint is complete takes one of the places.
func (p *Pruning) chooseRuns(complete, withRemains *Catalog, keep int) {
	var completed []int
	for _, r := range complete.Runs {
		if r.IsComplete() {
			completed = append(completed, r.Number())
		}
	}
	oldestKept := retention.FindOldestKeptRun(completed, keep)
	for _, r := range slices.Backward(withRemains.Runs) {
		if r.Number() < oldestKept && (r.IsComplete() || wasPruned(p.recorded, r)) {
			p.oldRuns = append(p.oldRuns, r)
		}
	}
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
		if c.Spared == "" && r.Has(c.Directory) {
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
		if c := &p.Checkpoints[i]; c.Spared == "" {
			if err := c.deleteFiles(ctx, p.store); err != nil {
				return fmt.Errorf("delete checkpoint %s: %w", c.Directory, err)
			}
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
