package program

import "github.com/ringleader-dev/ringleader/job"

// plan has the fields of a job that a trainer of Lightning or Hugging Face has too. The opening
// refuses a trainer that disagrees with them.
type plan struct {
	Batch    int      `json:"batch"` // examples of a step
	Seed     uint64   `json:"seed"`
	Shuffle  string   `json:"shuffle"`
	DropLast bool     `json:"drop_last"`
	Validate int64    `json:"validate"` // a job.Period
	Stop     job.Stop `json:"stop"`
	Waive    []string `json:"waive"`
}

func describePlan(w *job.What) plan {
	return plan{
		Batch: w.Shards * w.UsersPerShard, Seed: w.Seed, Shuffle: w.Program.Shuffle, DropLast: w.Program.DropLast,
		Validate: int64(w.Validation.Every), Stop: w.Stop, Waive: append([]string{}, w.Program.Waive.List()...),
	}
}
