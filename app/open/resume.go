package open

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Resume is a checkpoint that a job continues from.
type Resume struct {
	URL    string // empty: the job starts from the beginning
	Step   ringleader.Step
	Forked bool // the checkpoint has another job digest, or other modules or examples

	run *checkpoints.Origin // of the run that continues from it; nil: unknown
}

// FindResume finds the checkpoint that --resume names: one checkpoint, or the newest good
// checkpoint of a run. Newer, damaged checkpoints of the run are named on warn. A checkpoint of
// another job is an error unless fork is set. If the job ends at the checkpoint, warn says that
// nothing is left to train. An empty runURL gives the zero Resume.
func (st Starter) FindResume(ctx context.Context, spec job.Spec, runURL string, fork bool, warn io.Writer) (Resume, error) {
	return st.findResume(ctx, spec, StartRequest{Resume: runURL, Fork: fork}, warn)
}

func (st Starter) findResume(ctx context.Context, spec job.Spec, r StartRequest, warn io.Writer) (Resume, error) {
	runURL := r.Resume
	fork := r.Fork
	if runURL == "" {
		return Resume{}, nil
	}
	c, err := st.Opener.Stores.readCheckpoint(ctx, toResume(runURL, cmp.Or(r.Store, spec.How.Store), warn), false)
	if err != nil {
		return Resume{}, fmt.Errorf("--resume %s: %w", runURL, err)
	}
	digest := spec.What.Digest()
	isFormer := c.Manifest.Job != digest && !fork && st.isFormerJob(ctx, spec.What, c)
	if isFormer {
		fmt.Fprintf(warn, "ringleader: note: an earlier version of ringleader wrote %s. It chose the users of each step in another way, and the job continues in the present way\n", c.URL)
		fork = true
	}
	if err := st.compareStream(ctx, spec.What, c, fork); err != nil {
		return Resume{}, exitcode.With(exitcode.Input, fmt.Errorf("--resume %s: %w", runURL, err))
	}
	last := spec.LastStep()
	if c.Manifest.Job != digest && !fork {
		needs := "--fork, and a how.store or --dir without checkpoints"
		if last > 0 && c.Manifest.Step >= last {
			needs += fmt.Sprintf(", and more steps: the checkpoint is at step %d, and the job ends at %d", c.Manifest.Step, last)
		}
		return Resume{}, exitcode.With(exitcode.Input,
			fmt.Errorf("--resume %s: its job digest is %s, this job's is %s%s: another \"what\" needs %s",
				runURL, c.Manifest.Job, digest, st.Opener.Stores.describeDifference(ctx, spec.What, c), needs))
	}
	differs := st.compareProgram(ctx, spec.What.Program, c)
	if differs != nil && !fork {
		return Resume{}, exitcode.With(exitcode.Input, fmt.Errorf("--resume %s: %w", runURL, differs))
	}
	if c.Manifest.Job != digest && !isFormer { // a former job has the same optimizer and data
		if err := st.checkMoments(ctx, &spec.What.Optimizer, c); err != nil {
			return Resume{}, fmt.Errorf("--resume %s: %w", runURL, err)
		}
		notes, err := st.Opener.checkForkInputs(ctx, spec.What, c)
		if err != nil {
			return Resume{}, fmt.Errorf("--resume %s: %w", runURL, err)
		}
		for _, note := range append(notes, st.Opener.Stores.noteUnfinished(ctx, c)...) {
			fmt.Fprintln(warn, "ringleader: note:", note)
		}
	}
	switch {
	case last > 0 && c.Manifest.Step > last:
		err := fmt.Errorf("--resume %s: it is at step %d, the job ends at %d", runURL, c.Manifest.Step, last)
		for _, warning := range program.WarnOfForkOrder(ctx, c.Job.What, spec.What, c.Manifest.Step) {
			err = fmt.Errorf("%w; %s", err, warning)
		}
		return Resume{}, exitcode.With(exitcode.Input, err)
	case last > 0 && c.Manifest.Step == last:
		fmt.Fprintf(warn, "ringleader: note: %s is at step %d, where the job ends: nothing is left to train\n", runURL, last)
	case c.Manifest.Job != digest && c.Manifest.Step > 0 && (spec.What.Steps > 0 || !spec.What.EndsWithStream()):
		noteSchedule(warn, spec.What, int64(c.Manifest.Step))
	}
	return Resume{URL: c.URL, Step: c.Manifest.Step, Forked: c.Manifest.Job != digest || differs != nil, run: c.run}, nil
}

// noteSchedule tells with which learning rate a fork goes on, because a schedule that has nearly
// ended learns little from new data.
func noteSchedule(warn io.Writer, w job.What, step int64) {
	rate := ""
	if w.Steps > 0 && !w.HasOwnOptimizer() {
		rate = fmt.Sprintf(", with a learning rate of %.3g", training.LearningRate(w.Optimizer, step, w.Steps))
	}
	fmt.Fprintf(warn, "ringleader: note: the fork continues the schedule at step %d%s; --start-from begins a new schedule\n", step, rate)
}

// checkMoments refuses a fork whose optimizer would misread the moments of the checkpoint.
func (st Starter) checkMoments(ctx context.Context, next *job.Optimizer, c *Checkpoint) error {
	if c.Manifest.Step == 0 {
		return nil // the moments are 0
	}
	text, err := st.Opener.Stores.readJobText(ctx, c)
	if err != nil {
		return err
	}
	var stored struct {
		What struct{ Optimizer struct{ Name string } }
	}
	_ = json.Unmarshal(text, &stored) // Go programs may store any JSON, with AdamW's moments
	earlier := &job.Optimizer{Name: cmp.Or(stored.What.Optimizer.Name, job.AdamW)}
	if next.CanContinue(earlier) {
		return nil
	}
	return exitcode.With(exitcode.Input, fmt.Errorf("it has the moments of %q, and what.optimizer.name is %s; "+
		"want the same optimizer, or --start-from for the weights alone",
		earlier.Name, next.Name))
}

// isFormerJob tells whether a checkpoint of an earlier version belongs to a job: it stores the same
// "what", which had another digest. A checkpoint whose job cannot be read belongs to another job.
func (st Starter) isFormerJob(ctx context.Context, what job.What, c *Checkpoint) bool {
	if err := st.Opener.Stores.readJob(ctx, c); err != nil {
		return false
	}
	former := c.Job.What
	if meta, err := st.Opener.ReadDataMeta(ctx, what.Data); err == nil && meta.IsData(former.DataDigest) {
		former.DataDigest = what.DataDigest
	}
	return former.Digest() == what.Digest()
}

// FindEarlier lists the good checkpoints that the run of a job already has in the job's store, up
// to the checkpoint from which the job resumes. It returns nothing if the job does not resume, or
// if the store cannot be listed.
func (s Stores) FindEarlier(ctx context.Context, spec job.Spec, resumed Resume) (earlier []checkpoints.Found) {
	if resumed.URL == "" || resumed.Forked {
		return nil
	}
	store, err := s.OpenStore(ctx, spec.How.Store)
	if err != nil {
		return nil
	}
	defer store.Close()
	catalog, err := runstore.Read(ctx, store)
	if err != nil {
		return nil
	}
	dir := path.Base(resumed.URL)
	run := catalog.FindWriter(dir)
	if resumed.run != nil {
		run = catalog.Find(resumed.run)
	}
	if !run.Has(dir) {
		return nil
	}
	described, err := runstore.DescribeUpTo(ctx, store, run, spec.What.Digest(), resumed.Step)
	if err != nil {
		return nil
	}
	for _, c := range run.Checkpoints {
		if described[c.Step].GetDirectory() == c.Dir {
			earlier = append(earlier, c.Found)
		}
	}
	return earlier
}

// HasCheckpoint tells whether a store exists, and has a complete checkpoint.
func (s Stores) HasCheckpoint(ctx context.Context, storeURL string) (bool, error) {
	store, err := s.OpenStore(ctx, storeURL)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer store.Close()
	found, err := checkpoints.List(ctx, store, "")
	return slices.ContainsFunc(found, func(f checkpoints.Found) bool { return f.Committed }), err
}
