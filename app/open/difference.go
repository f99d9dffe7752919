package open

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/jobview"
	"github.com/ringleader-dev/ringleader/program"
)

// describeDifference names the fields of "what" in which a job differs from that of a checkpoint,
// as " (what.seed differs)". It returns nothing if it cannot tell.
func (s Stores) describeDifference(ctx context.Context, now job.What, c *Checkpoint) string {
	if s.readJob(ctx, c) != nil {
		return ""
	}
	return jobview.Describe(now, c.Job.What)
}

// compareProgram refuses to continue a program whose files or examples are not those of the
// checkpoint's job. The job digest covers only the program's own file, and 64 examples.
func (st Starter) compareProgram(ctx context.Context, now job.Program, c *Checkpoint) error {
	const orFork = "or --fork and a how.store or --dir without checkpoints"
	if now.File == "" || st.Opener.Stores.readJob(ctx, c) != nil {
		return nil
	}
	if edited := jobview.NameEdited(now, c.Job.What.Program); edited != "" {
		return fmt.Errorf("it was trained with other code (changed: %s); want the same files, %s", edited, orFork)
	}
	if was := c.Job.What.Program.Corrections; now.Numerics != "" && now.Corrections != was {
		return fmt.Errorf("it was trained with what.program.corrections %q, and this job has %q; expected the same, %s",
			was, now.Corrections, orFork)
	}
	if was := c.Job.What.Program.Host; now.Numerics != "" && now.Host != was {
		return fmt.Errorf("it was trained with what.program.host %q, and this job has %q; pass --resume without a job file, %s", was, now.Host, orFork)
	}
	if !program.SameData(now.DataSample, c.Job.What.Program.DataSample) {
		return fmt.Errorf("the examples of %s differ from those with which it was trained; want the same data, %s",
			filepath.Base(now.File), orFork)
	}
	return nil
}

// compareStream refuses to continue a stream whose positions would mean other examples in this job.
// That holds for a fork too, unless it has epochs: then it has positions of its own.
func (st Starter) compareStream(ctx context.Context, now job.What, c *Checkpoint, fork bool) error {
	if !now.Program.Stream || fork && now.Epochs > 0 || c.Manifest.Step == 0 || st.Opener.Stores.readJob(ctx, c) != nil || !c.Job.What.Program.Stream {
		return nil
	}
	if field := program.NameStreamChange(&c.Job.What, &now); field != "" {
		return fmt.Errorf("it has positions in a stream, which mean other examples in this job (changed: %s); "+
			"want no such change, --fork with what.epochs, or --start-from, which begins the stream anew", field)
	}
	return nil
}
