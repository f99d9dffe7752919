package state

import (
	"fmt"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestKeysOutliveOldJobs ends more jobs than the state keeps. The same submission must stay the
// same job until MaxArchived more jobs have ended.
func TestKeysOutliveOldJobs(t *testing.T) {
	archiveLimit = 100
	t.Cleanup(func() { archiveLimit = MaxArchived })
	m := &checkedState{t, New()}
	submitAndCancel := func(id, key string) {
		for _, c := range []*logpb.Command{submitCommand(id, key, newDemand()), controlCommand(id, cancelAction)} {
			if _, err := m.Apply(m.view.Index+1, c); err != nil {
				t.Fatal(err)
			}
		}
	}
	submitAndCancel("nightly", "key")
	submitAndCancel("other", "")
	for i := range MaxEndedJobs {
		submitAndCancel(fmt.Sprintf("x%d", i), fmt.Sprint(i))
	}
	if r := m.mustApply(submitCommand("next", "", newDemand())); r.Duplicate || m.view.Job("other") != nil {
		t.Error("a job without a key is still there")
	}
	if j := m.view.Job("nightly"); !IsArchived(j) || StateName(j.State) != "cancelled" || m.view.Job("x0") == nil || IsArchived(m.view.Job("x0")) {
		t.Errorf("the oldest job is %v", j)
	}
	if r := m.mustApply(submitCommand("nightly2", "key", newDemand())); !r.Duplicate || r.Job.Id != "nightly" {
		t.Errorf("the same submission is job %v", r.Job)
	}
	m.mustRefuse(submitCommand("yearly", "key", newDemand()), ErrExists) // another spec
	for i := range archiveLimit {
		submitAndCancel(fmt.Sprintf("y%d", i), fmt.Sprint("y", i))
	}
	m.mustApply(submitCommand("last", "", newDemand()))
	if n := m.View().JobCount(); n != MaxEndedJobs+archiveLimit+2 || m.view.JobByKey("key") != nil {
		t.Errorf("%d jobs are kept; the first one is %v", n, m.view.JobByKey("key"))
	}
}

// TestJobsAreArchivedAsTheyEnded: the job that was submitted first ends last.
func TestJobsAreArchivedAsTheyEnded(t *testing.T) {
	archiveLimit = 1
	t.Cleanup(func() { archiveLimit = MaxArchived })
	m := newCheckedState(t, upkeepCommand(), submitCommand("long", "", newDemand()))
	for i := range int64(MaxEndedJobs + 2) {
		id := fmt.Sprint("x", i)
		for _, c := range []*logpb.Command{submitCommand(id, "", newDemand()), atSecond(i, controlCommand(id, cancelAction))} {
			if _, err := m.Apply(m.view.Index+1, c); err != nil {
				t.Fatal(err)
			}
		}
	}
	m.mustApply(atSecond(9999, controlCommand("long", cancelAction)))
	archived := &logpb.JobsArchived{EndedMs: map[string]int64{}}
	for _, j := range m.view.JobsToArchive() {
		archived.EndedMs[j.Id] = j.EndedMs
	}
	// The leader stores the records meanwhile.
	m.mustApply(&logpb.Command{Command: &logpb.Command_JobRetried{JobRetried: &logpb.JobRetried{JobId: "x2"}}})
	m.mustApply(atSecond(9999, controlCommand("x2", cancelAction)))
	m.mustApply(&logpb.Command{Command: &logpb.Command_JobsArchived{JobsArchived: archived}})
	if v := m.view; len(archived.EndedMs) != 3 || v.Job("x0") != nil || !IsArchived(v.Job("x1")) || IsArchived(v.Job("x2")) || IsArchived(v.Job("long")) {
		t.Errorf("after archiving %v: %v, %v, %v, %v", archived, v.Job("x0"), v.Job("x1"), v.Job("x2"), v.Job("long"))
	}
}
