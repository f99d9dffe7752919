package state

import (
	"iter"
	"slices"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// maxForgotten bounds the records of forgotten jobs. The oldest ones go first.
const maxForgotten = 1_000

// ForgottenJobs iterates over the jobs that workers have trained and that the log lacks, the oldest
// first.
func (v View) ForgottenJobs() iter.Seq[*logpb.ForgottenJob] { return slices.Values(v.forgotten) }

// ForgottenJob returns the record of such a job, or nil.
func (v View) ForgottenJob(id string) *logpb.ForgottenJob {
	for _, f := range v.forgotten {
		if f.Id == id {
			return f
		}
	}
	return nil
}

func (s *State) recordForgotten(f *logpb.ForgottenJob) {
	all := slices.Clone(s.view.forgotten) // views that were given out stay as they are
	all = slices.DeleteFunc(all, func(old *logpb.ForgottenJob) bool { return old.Id == f.Id })
	s.view.forgotten = lastN(append(all, f), maxForgotten)
}
