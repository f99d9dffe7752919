package fates

import (
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// lateOpening is much longer than the assemble deadline of the jobs in this file.
const lateOpening = 10 * time.Second

// neededWorkerPreparesLate: the gang needs both workers, so it waits for the late one. The opening
// of the data begins once.
func neededWorkerPreparesLate(c *cluster) *rpcpb.JobInfo {
	c.dataDelay = map[string]time.Duration{"w1": lateOpening}
	c.startWorkers([]string{"w0", "w1"})
	j := c.submitJob(2, "how.workers.min=2", "how.deadlines.assemble=3s")
	c.waitFor("the job's reason names the late worker", func() bool {
		now, err := c.tool.Get(c.Context(), j.Id)
		return err == nil && now.Reason == "waiting: 1 of min 2 workers with cpu; 1 of 2 workers still prepare: w1"
	})
	j, _ = c.waitForSuccess(j)
	if took := time.Duration(j.EndedMs-j.SubmittedMs) * time.Millisecond; len(j.Generations) != 2 || took > lateOpening+time.Second {
		c.Errorf("the job took %v with generations %v: want about %v and two generations; history:\n%s", took, j.Generations, lateOpening, eventsOf(j))
	}
	return j
}

// workerPreparesVeryLate: the members wait for a late one for as long as the job allows.
func workerPreparesVeryLate(c *cluster) *rpcpb.JobInfo {
	c.dataDelay = map[string]time.Duration{"w1": 40 * time.Second}
	c.startWorkers([]string{"w0", "w1", "w2"})
	j, _ := c.waitForSuccess(c.submitJob(3, "how.deadlines.assemble=1m"))
	if len(j.Generations) != 1 {
		c.Errorf("%d generations, want 1; history:\n%s", len(j.Generations), eventsOf(j))
	}
	return j
}

// startWithLateWorker starts a job on w0, which waits at step 5, and on w1, which opens the data
// when w0 is at step 2.
func (c *cluster) startWithLateWorker() (w0 *process, j *rpcpb.JobInfo) {
	c.dataDelay = map[string]time.Duration{"w1": lateOpening}
	w0 = c.startWorker("w0", 2, 5)
	c.startWorker("w1")
	j = c.submitJob(2, "how.deadlines.assemble=3s")
	c.waitAtStep(2, w0)
	<-time.After(lateOpening)
	synctest.Wait()
	c.resumeFrom(2, w0)
	c.waitAtStep(5, w0)
	return w0, j
}

// workerPreparesLate: the gang begins without the late worker, which joins when it is ready.
func workerPreparesLate(c *cluster) *rpcpb.JobInfo {
	w0, j := c.startWithLateWorker()
	<-time.After(time.Second) // the leader asks the gang to regroup
	synctest.Wait()
	c.resumeFrom(5, w0)
	j, _ = c.waitForSuccess(j)
	if len(j.Generations) != 3 || len(j.Generations[1].Members) != 1 || len(j.Generations[2].Members) != 2 {
		c.Errorf("generations %v: want 3, the second without the late worker; history:\n%s", j.Generations, eventsOf(j))
	}
	c.checkHistory(j, "worker w1 is not ready: ", "joined: w1")
	return j
}

// memberDiesDuringOpening: a member dies while all open the data. The others finish that, and then
// form a gang without waiting for the state of the dead member.
func memberDiesDuringOpening(c *cluster) *rpcpb.JobInfo {
	c.dataDelay = map[string]time.Duration{"w0": lateOpening, "w1": lateOpening, "w2": lateOpening}
	ws := c.startWorkers([]string{"w0", "w1", "w2"})
	j := c.submitJob(3)
	<-time.After(time.Second)
	c.cutPower(ws[2])
	j, _ = c.waitForSuccess(j)
	if took := time.Duration(j.EndedMs-j.SubmittedMs) * time.Millisecond; took > lateOpening+2*time.Second {
		c.Errorf("the job took %v, want about %v; history:\n%s", took, lateOpening, eventsOf(j))
	}
	return j
}

// lateWorkerFails: the late worker cannot open the data. The gang is not interrupted for it.
func lateWorkerFails(c *cluster) *rpcpb.JobInfo {
	c.noData = "w1"
	w0, j := c.startWithLateWorker()
	c.waitForEvent(j, "worker w1 cannot get ready to join: open data")
	c.resumeFrom(5, w0)
	j, _ = c.waitForSuccess(j)
	if len(j.Generations) != 2 {
		c.Errorf("generations %v: want 2; history:\n%s", j.Generations, eventsOf(j))
	}
	return j
}
