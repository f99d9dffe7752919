package job

import (
	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Start names the checkpoint whose weights are the first parameters of a job. The job is a new one:
// it begins at step 0, with moments of 0 and a schedule of its own.
type Start struct {
	// a checkpoint, or a run; submitting the job replaces a run by its newest good checkpoint. The
	// place is not part of the digest.
	From string `yaml:"from" json:"from"`
	// state digest of that checkpoint; filled in when the job is submitted
	State string `yaml:"state" json:"state"`
}

// StartRate multiplies the default learning rate of a job that starts from a checkpoint.
// docs/internals/quality.md says how it was chosen.
const StartRate = .25

// DrawSeed returns the seed for the order of the examples. A job that starts from a checkpoint
// mixes in that state. Otherwise a short job that runs every day would draw the same users each
// time.
func (w *What) DrawSeed() uint64 {
	state, err := ringleader.ParseDigest(w.Start.State)
	if err != nil {
		return w.Seed
	}
	return w.Seed ^ uint64(state)
}

func (c *checker) checkStart(w *What) {
	if w.Start == (Start{}) {
		return
	}
	c.checkPlace("what.start.from", w.Start.From, "s3://bucket/run")
	if _, err := ringleader.ParseDigest(w.Start.State); err != nil && w.Start.State != "" {
		c.AddError("what.start.state", "is %q; want the 16 hex digits of a state digest, or nothing",
			check.ClipText(w.Start.State))
	}
}
