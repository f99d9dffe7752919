package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

const unable = "no module named groups"

func (c *cluster) startOlderWorker(id string) *fakeWorker {
	return c.attachFake(&fakeWorker{id: id, older: true}, id+"-1")
}

func (f *fakeWorker) answerPrepare(err string) {
	p := waitForMessage(f, (*rpcpb.AttachResponse).GetPrepare)
	f.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Prepared{Prepared: &rpcpb.Prepared{JobId: p.JobId, Error: err}}})
	synctest.Wait()
}

// TestOlderWorkers: two workers of an earlier version are the largest class. They get a job only if
// they can prepare it.
func TestOlderWorkers(t *testing.T) {
	for answer, want := range map[string]string{"": "[a b]", unable: "[c]"} {
		testCluster(t, 1, func(t *testing.T, c *cluster) {
			a, b, _ := c.startOlderWorker("a"), c.startOlderWorker("b"), c.startWorker("c")
			c.waitFor("all are attached", func() bool { return countAttached(c) == 3 })
			j := c.submitJob("", newSpec(t, workerRange(1, 2)))
			a.answerPrepare(answer)
			b.answerPrepare(answer)
			j = c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_RUNNING)
			if got := fmt.Sprint(j.Generations[0].Members); got != want {
				t.Errorf("answer %q: the first gang is %s, want %s", answer, got, want)
			}
			if told := strings.Contains(fmt.Sprint(j.Events), "worker a cannot get ready"); told != (answer != "") {
				t.Errorf("answer %q: history %v", answer, j.Events)
			}
		})
	}
}

// TestOlderWorkerIsAskedAgain: a worker that gets another job while it prepares does not answer.
func TestOlderWorkerIsAskedAgain(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w := c.startOlderWorker("a")
		first := c.submitJob("", newSpec(t, workerRange(1, 1)))
		w.answerPrepare("")
		a := w.waitForAssign()
		c.controlJob(first.Id, rpcpb.JobAction_JOB_ACTION_PAUSE)
		w.reportLeft(a, 0, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
		c.waitForState(first.Id, rpcpb.JobState_JOB_STATE_PAUSED)
		second := c.submitJob("", newSpec(t, workerRange(1, 1)))
		waitForMessage(w, (*rpcpb.AttachResponse).GetPrepare)
		c.controlJob(first.Id, rpcpb.JobAction_JOB_ACTION_RESUME)
		a = w.waitForAssign()
		c.controlJob(first.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		w.reportLeft(a, 0, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
		w.answerPrepare("")
		c.waitForState(second.Id, rpcpb.JobState_JOB_STATE_RUNNING)
	})
}

// TestMemberIsToldToFork: the assignment names the fork, and only notes of members reach the
// history.
func TestMemberIsToldToFork(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w := c.startWorker("c")
		spec := newSpec(t, func(s *job.Spec) { *s = parseProgramJob(t, s.How.Store) })
		j, err := c.tool.Submit(t.Context(), &rpcpb.SubmitJobRequest{
			Spec: spec, ResumeUrl: "file:///elsewhere/step-00000001-0123abcd", ResumeStep: 1, Fork: true,
		})
		if err != nil {
			t.Fatal(err)
		}
		if assign := waitForMessage(w, (*rpcpb.AttachResponse).GetAssign); !assign.Fork || len(assign.Members) != 1 {
			t.Errorf("assignment %v; want a fork by c alone", assign)
		}
		a := c.startOlderWorker("a")
		c.waitFor("both are attached", func() bool { return countAttached(c) == 2 })
		for f, text := range map[*fakeWorker]string{w: "of a member", a: "of a stranger"} {
			f.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Noted{Noted: &rpcpb.Noted{JobId: j.Id, Text: text}}})
		}
		synctest.Wait()
		told := fmt.Sprint(c.getJob(j.Id).Events)
		if !strings.Contains(told, "note: of a member") || strings.Contains(told, "stranger") {
			t.Errorf("history %s", told)
		}
	})
}
