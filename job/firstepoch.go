package job

// FirstEpoch says where a fork has begun to count its own epochs.
//
// A job's place in its data follows from its step. That fails for a fork with more data or another
// batch size, whose source has needed other steps for an epoch. Such a fork begins a new epoch at
// its first step, and counts only the epochs that its source has completed. The zero value is that
// of a job which has trained all of its epochs itself.
type FirstEpoch struct {
	Step  int64 `yaml:"step" json:"step,omitzero"`
	After int64 `yaml:"after" json:"after,omitzero"` // the epochs that are complete at Step
}

// FindPlace returns the step at which a job that is no fork would be at the same place in its
// epochs. The steps before the fork, which only checks compute, keep their numbers.
func (f FirstEpoch) FindPlace(step, stepsOfEpoch int64) int64 {
	if step < f.Step {
		return step
	}
	return f.After*stepsOfEpoch + step - f.Step
}

func (c *checker) checkFirstEpoch(w *What) {
	f := w.Program.FirstEpoch
	isValid := f.Step > 0 && f.Step <= 1<<40 && f.After >= 0 && f.After <= f.Step && !w.Program.Stream
	if f != (FirstEpoch{}) && !isValid {
		c.AddError("what.program.first_epoch", "has the step %d after %d epochs; expected no value: opening a fork fills it in", f.Step, f.After)
	}
}
