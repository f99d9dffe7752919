package state

import (
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestOnlyTypedEntriesAddFields applies the same commands as this version and as earlier ones write
// them. The job fails with the words of a broken record, which count only without fields.
func TestOnlyTypedEntriesAddFields(t *testing.T) {
	for _, typed := range []bool{false, true} {
		failed := &logpb.JobFailed{JobId: "a", Error: Broken + ", says a worker"}
		if typed {
			failed.Detail = history.Failed("").ToLog()
		}
		s := New()
		for i, cmd := range []*logpb.Command{
			{Command: &logpb.Command_JobSubmitted{JobSubmitted: &logpb.JobSubmitted{
				JobId: "a", ResumeStep: 7, Demand: &logpb.Demand{Shards: 1, MinWorkers: 1, MaxWorkers: 1},
			}}},
			{Command: &logpb.Command_JobFailed{JobFailed: failed}},
		} {
			cmd.Typed = typed
			if _, err := s.Apply(uint64(i+1), cmd); err != nil {
				t.Fatal(err)
			}
		}
		j := s.View().Job("a")
		for _, e := range j.Events {
			if (e.Detail != nil) != typed || typed && e.Detail.Step != 7 {
				t.Errorf("typed %t: event %v", typed, e)
			}
		}
		_, err := s.Apply(3, &logpb.Command{Command: &logpb.Command_JobRetried{JobRetried: &logpb.JobRetried{JobId: "a"}}})
		if IsBroken(j) == typed || (err == nil) != typed {
			t.Errorf("typed %t: broken %t, retry: %v", typed, IsBroken(j), err)
		}
	}
}
