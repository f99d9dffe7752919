// Package removal decides which files of a store go with deleted jobs.
//
// A file goes if the lists of these jobs have it, no other list has, and no remaining run needs it.
// Earlier versions made no lists: see unlisted.go.
//
// The evidence is the content of lists, origins and manifests, which a copy of the store keeps. A
// file's own time is never a reason to remove it, since a copy gives every file a new one.
package removal

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
)

// Job is what a cluster knows of a job that it deletes.
type Job struct {
	ID               string
	Submitted, Ended time.Time
	IsNewStore       bool     // the store was made for the job
	HasTrained       bool     // it has had workers
	Checkpoints      []string // the directories in its record
}

// Content is what a deletion knows of one store.
type Content struct {
	Files   []checkpoints.Info // without the claim and the marks
	Lists   written.Lists
	Deleted []claim.Deleted // the jobs whose files go: those of this deletion and of earlier ones

	unlisted     unlistedFiles
	own, foreign []runstore.Checkpoint // written by the deleted jobs alone, and the rest
}

// Read reads a store for the deletion of some jobs. earlier are the jobs that its claim remembers.
// The error wraps checkpoints.ErrCorrupt if a list is damaged.
func Read(ctx context.Context, store checkpoints.Store, earlier []claim.Deleted, jobs []Job) (_ *Content, err error) {
	c := &Content{Deleted: slices.Clone(earlier)}
	if c.Files, err = store.List(ctx, ""); err != nil {
		return nil, err
	}
	c.Files = slices.DeleteFunc(c.Files, func(f checkpoints.Info) bool { return f.Name == claim.FileName || kept.IsMark(f.Name) })
	catalog, err := runstore.Read(ctx, store)
	if err != nil {
		return nil, err
	}
	// A file is announced before it is written, so lists that are read last have all of the above.
	if c.Lists, err = written.Read(ctx, store); err != nil {
		return nil, err
	}
	if c.unlisted, err = readUnlisted(ctx, store, c.Files, c.Lists); err != nil {
		return nil, err
	}
	for _, j := range jobs {
		c.Deleted = slices.DeleteFunc(c.Deleted, func(d claim.Deleted) bool { return d.Job == j.ID })
		c.Deleted = append(c.Deleted, c.unlisted.describeJob(j))
	}
	for _, cp := range catalog.Checkpoints {
		if c.judgeCheckpoint(cp) == "" {
			c.own = append(c.own, cp)
		} else {
			c.foreign = append(c.foreign, cp)
		}
	}
	return c, nil
}

func (c *Content) isDeleted(id string) bool {
	return slices.ContainsFunc(c.Deleted, func(d claim.Deleted) bool { return d.Job == id })
}

// findOtherWriter returns a job that has written a file and is not deleted, or "".
func (c *Content) findOtherWriter(f checkpoints.Info) string {
	for _, id := range c.Lists.Writers(f.Name, f.Size) {
		if !c.isDeleted(id) {
			return id
		}
	}
	return ""
}

// countWriters returns how many of the deleted jobs have written a file.
func (c *Content) countWriters(f checkpoints.Info) (count int) {
	listed := c.Lists.Writers(f.Name, f.Size)
	for _, d := range c.Deleted {
		if slices.Contains(listed, d.Job) || d.Unlisted && c.unlisted.isOf(d, f.Name) {
			count++
		}
	}
	return count
}

// judgeFile returns why a file is not surely one of the deleted jobs', or "".
func (c *Content) judgeFile(f checkpoints.Info) string {
	const foreign = "the job has not written it"
	switch other := c.findOtherWriter(f); {
	case f.Name == checkpoints.PrunedName: // no job writes it, and no checkpoint needs it
		return ""
	case !IsOwnName(f.Name):
		return foreign
	case other != "":
		return fmt.Sprintf("run %.100q has written it", other)
	case c.countWriters(f) > 0:
		return ""
	case slices.ContainsFunc(c.Deleted, func(d claim.Deleted) bool { return d.Unlisted }):
		return "nothing shows that the job has written it"
	}
	return foreign
}

// judgeCheckpoint is judgeFile for a whole checkpoint. Its origin also shows the runs that have
// reached the same state and made no list.
func (c *Content) judgeCheckpoint(cp runstore.Checkpoint) string {
	manifest := checkpoints.Info{Name: path.Join(cp.Dir, checkpoints.ManifestName)}
	if why := c.judgeFile(manifest); why != "" {
		return why
	}
	if cp.Origin != nil && (cp.Origin.HasUnlisted || len(cp.Origin.ListWriters()) > c.countWriters(manifest)) {
		return "another run may have it too"
	}
	return ""
}

// FindContinuation returns why the whole store stays if a run may have gone on in it after the
// deleted jobs, or "". That run may need any of their files.
func (c *Content) FindContinuation() string {
	hasCheckpoint := map[string]bool{}
	for _, cp := range c.foreign {
		if len(c.own) > 0 && !slices.ContainsFunc(c.own, func(own runstore.Checkpoint) bool { return precedes(cp, own) }) {
			return fmt.Sprintf("a run has gone on in it, with the checkpoint %s", cp.Dir)
		}
		for _, id := range c.Lists.Writers(cp.Dir, 0) {
			hasCheckpoint[id] = true
		}
	}
	// A run without a checkpoint of its own may have resumed one of the deleted jobs', unless it
	// came before them all.
	for _, id := range c.Lists.ListJobs() {
		last := c.Lists.LastWrite(id)
		mayFollow := func(d claim.Deleted) bool { return last.IsZero() || !last.Before(d.From) }
		if !c.isDeleted(id) && !hasCheckpoint[id] && slices.ContainsFunc(c.Deleted, mayFollow) {
			return fmt.Sprintf("run %.100q has written to it, and may continue the job", id)
		}
	}
	return ""
}

// precedes reports whether a is known to be of an earlier run than b, or an earlier step of it.
func precedes(a, b runstore.Checkpoint) bool {
	return a.Problem == nil && cmp.Or(cmp.Compare(a.Origin.RunNumber(), b.Origin.RunNumber()), cmp.Compare(a.Step, b.Step)) < 0
}

// leadsTo reports whether a may be a step on the way to b, and so the best checkpoint of b's run.
func leadsTo(a, b runstore.Checkpoint) bool {
	isRunOfB := func(o *checkpoints.Origin) bool { return slices.ContainsFunc(b.Origin.ListWriters(), o.IsSameRun) }
	return a.Step <= b.Step && (a.Problem != nil || b.Problem != nil || slices.ContainsFunc(a.Origin.ListWriters(), isRunOfB))
}

// Left is a file that stays.
type Left struct{ Name, Reason string }

// SortFiles divides the files into those that go, in the order of their removal, and those that
// stay. A checkpoint that stays keeps all that it needs to be resumed, exported and compared.
func (c *Content) SortFiles() (gone []checkpoints.Info, left []Left, keepsCheckpoint bool) {
	whole := c.listWholeFolders()
	keepsCheckpoint = len(c.foreign) > 0
	quietSince := c.findQuietTime()
	for _, f := range c.Files {
		reason := cmp.Or(whole[path.Dir(f.Name)], c.judgeFile(f))
		switch {
		case reason != "":
		case keepsCheckpoint && (sharedName.MatchString(f.Name) || written.IsCurve(f.Name) || written.IsList(f.Name)):
			reason = "a checkpoint that stays may need it"
		case path.Dir(f.Name) == outputs.Dir && f.Modified.After(quietSince):
			// A list cannot tell an output from a person's file of the same name and size.
			reason = "it was replaced after the job's end"
		}
		if reason == "" {
			gone = append(gone, f)
		} else {
			left = append(left, Left{f.Name, reason})
		}
	}
	slices.SortStableFunc(gone, func(a, b checkpoints.Info) int { return rankRemoval(a) - rankRemoval(b) })
	return gone, left, keepsCheckpoint
}

// listWholeFolders returns the folders that stay as they are, with the reasons.
func (c *Content) listWholeFolders() map[string]string {
	whole := map[string]string{}
	for _, f := range c.Files {
		if path.Base(f.Name) == claim.FileName {
			whole[path.Dir(f.Name)] = "it belongs to another store"
		}
	}
	for _, cp := range c.foreign {
		whole[cp.Dir] = c.judgeCheckpoint(cp)
		for _, own := range c.own {
			if leadsTo(own, cp) {
				whole[own.Dir] = "its run has gone on to " + cp.Dir
			}
		}
	}
	return whole
}

// findQuietTime returns the time after which no file is the work of the deleted jobs, nor of a
// program that has copied the whole store.
func (c *Content) findQuietTime() time.Time {
	var times []time.Time
	for _, d := range c.Deleted {
		times = append(times, d.Until)
	}
	for _, f := range c.Files {
		if path.Dir(f.Name) != outputs.Dir && c.judgeFile(f) == "" {
			times = append(times, f.Modified.Add(LastWrites))
		}
	}
	return slices.MaxFunc(append(times, time.Time{}), time.Time.Compare)
}

// FindLastWrite returns when the store last got a list of the deleted jobs, or the zero time. A
// copy makes it later, so it is fit only to delay a deletion.
func (c *Content) FindLastWrite() (last time.Time) {
	for _, f := range c.Files {
		isOwn := written.IsList(f.Name) && c.findOtherWriter(f) == "" || written.IsCurve(f.Name) && c.Lists.Writers(f.Name, f.Size) == nil
		if isOwn && f.Modified.After(last) {
			last = f.Modified
		}
	}
	return last
}
