package open

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// planFirstEpoch decides what.program.first_epoch. A job that continues a run takes the run's. That
// of a fork depends on the number of its examples, which only the loading finds out.
func (j Opening) planFirstEpoch(ctx context.Context, o *program.Options) error {
	w := o.What
	if j.Resumed == "" || w.Program.Stream {
		return nil
	}
	c, err := j.Opener.Stores.peekNamed(ctx, j.newRequest(j.Resumed, nil))
	if object.IsUnread(err) {
		return fmt.Errorf("--resume %s: %w", j.Resumed, err)
	} else if err != nil {
		return nil // FindResume reports it
	}
	if !j.Forks {
		o.What.Program.FirstEpoch = c.Job.What.Program.FirstEpoch
		return nil
	}
	o.ChooseFirstEpoch = func(examples int, hasTrainer bool) job.FirstEpoch {
		source := c.Job.What
		w.Program.Examples = examples
		if w.Program.Shuffle == "" && source.Program.Shuffle == job.ShuffleAll {
			w.Program.Shuffle = job.ShuffleAll // as the preflight has chosen for the source
		}
		// A trainer's validations and checkpoints are at multiples of steps.
		mayBegin := !hasTrainer && !w.Program.Waivers().Has(string(objection.ForkEpochs))
		return program.ChooseFirstEpoch(ctx, source, w, c.Manifest.Step, mayBegin)
	}
	return nil
}

// checkFirstEpoch refuses a job that has the first epoch of a fork, and starts before it.
func checkFirstEpoch(w job.What, start Start) error {
	if first := w.Program.FirstEpoch.Step; int64(start.Step) < first {
		return exitcode.With(exitcode.Input, fmt.Errorf("what.program.first_epoch is that of a fork at step %d, "+
			"and the job starts at step %d; remove the field", first, start.Step))
	}
	return nil
}
