package fates

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// stoppedJob has the fields of all jobs of TestStops. Their last step has no validation.
var stoppedJob = []string{"what.steps=11", "what.shards=3", "how.store=store", "how.checkpoint.every=4", "how.checkpoint.keep=1"}

var toyJob = []string{
	"what.program.file=toy.py", "what.program.source=toy", "what.examples_per_shard=1",
	"what.validate.every=2", "what.stop.min=miss", "what.stop.patience=9",
}

// subject is a kind of job.
type subject struct {
	name string
	set  []string
}

var subjects = []subject{
	{"PinnerFormer", []string{
		"what.data=data", "what.users_per_shard=1", "what.model.preset=tiny", "what.model.window=4",
		"what.model.width=16", "what.model.dim=16", "what.model.item_hidden=16", "what.negatives.in_batch=0", "what.negatives.random=4",
		"how.evaluate.every=2", "how.checkpoint.every=2", "how.checkpoint.keep_best=1",
	}},
	{"program", toyJob},
	{"own optimizer", append([]string{"what.optimizer.name=program"}, toyJob...)},
}

// phase is what a job does when an event comes.
type phase struct {
	name  string
	point string // of the obstacle
	step  ringleader.Step
	// The phase lasts until the event has had its effect. The others end some seconds after it.
	isEndless bool
	shown     string // a part of the job's reason
	stored    int64  // a step that not even SIGKILL may cost
}

var phases = []phase{
	{name: "loading", point: "load", shown: "load the job"},
	{name: "a step", point: "gradient", step: 7, shown: "started"},
	{name: "waiting for data", point: "data", step: 7, isEndless: true, shown: errOutage.Error()},
	{name: "a validation", point: "evaluate", step: bestStep, isEndless: true, shown: "waiting for"},
	{name: "a validation with a checkpoint", point: "evaluate", step: 8, isEndless: true, shown: "waiting for", stored: 8},
	{name: "the last evaluation", point: "evaluate", step: 11, isEndless: true, shown: "waiting for its evaluation", stored: 11},
	{name: "storing a checkpoint", point: "put", step: 8, shown: "waiting until the checkpoint"},
	{name: "a join", point: "join", shown: "load the job"},
}

// cell is one phase of one job, with its cluster.
type cell struct {
	*cluster
	phase
	obstacle  *obstacle
	job       *rpcpb.JobInfo
	completed int64 // steps when the event comes

	validates, isStoreFailing bool
}

// events return when they have had their effect, and let the job go on.
var events = []struct {
	name   string
	happen func(c *cell)
}{
	{"SIGTERM to one", func(c *cell) {
		c.terminate(c.workers[0])
		c.await("a gang without it", func(j *rpcpb.JobInfo) bool {
			return !slices.Contains(newestGeneration(j).Members, "w0") || j.EndedMs > 0
		})
		if g := newestGeneration(c.job); c.job.EndedMs == 0 && g.FirstStep < c.completed {
			c.Errorf("the job goes on at step %d; want %d", g.FirstStep, c.completed)
		}
	}},
	{"SIGTERM to all", func(c *cell) {
		c.terminate(c.workers...)
		c.checkStored(c.completed)
		c.startWorkers([]string{"w0", "w1"})
	}},
	{"SIGKILL to one", func(c *cell) { c.cutPower(c.workers[0]) }},
	{"SIGKILL to all", func(c *cell) {
		for _, w := range c.workers {
			c.cutPower(w)
		}
		c.checkStored(c.stored)
		c.startWorkers([]string{"new0", "new1"})
	}},
	{"cancel", func(c *cell) {
		c.controlJob(c.job, rpcpb.JobAction_JOB_ACTION_CANCEL)
		c.awaitState(rpcpb.JobState_JOB_STATE_CANCELLED)
		c.checkStored(c.completed)
		if _, err := c.tool.Retry(c.Context(), c.job.Id); err != nil {
			c.Fatal(err)
		}
	}},
	{"pause", func(c *cell) {
		c.controlJob(c.job, rpcpb.JobAction_JOB_ACTION_PAUSE)
		c.awaitState(rpcpb.JobState_JOB_STATE_PAUSED)
		if c.checkStored(c.completed); c.job.EndedMs == 0 {
			c.controlJob(c.job, rpcpb.JobAction_JOB_ACTION_RESUME)
		}
	}},
	{"preemption", func(c *cell) {
		n := len(c.workers)
		queue := &rpcpb.Queue{Name: "urgent", Weight: 1, Quotas: []*rpcpb.Quota{{Device: "cpu", Guarantee: int32(n)}}}
		if err := c.tool.SetQueue(c.Context(), queue); err != nil {
			c.Fatal(err)
		}
		urgent := c.submitStopped(toyJob, "what.steps=1", "how.store=other", "how.queue=urgent", fmt.Sprint("how.workers.min=", n))
		c.await("the end of the urgent job", func(*rpcpb.JobInfo) bool { return c.getJob(urgent).EndedMs > 0 })
		c.checkStored(c.completed)
	}},
	{"a store that fails", func(c *cell) {
		c.refusePuts()
		c.isStoreFailing = true
		c.obstacle.remove()
		// The first failure may come after exactly a second, and must not race with a poll.
		<-time.After(240 * time.Millisecond)
		c.await("a failure, or an end with all stored", func(j *rpcpb.JobInfo) bool {
			return strings.Contains(eventsOf(j), "store unavailable") || j.EndedMs > 0
		})
		<-time.After(2 * time.Second)
		if j := c.getJob(c.job); j.EndedMs == 0 && !strings.Contains(j.Reason, "waiting until the checkpoint") && !strings.Contains(j.Reason, "tries again") {
			c.Errorf("the job stands still with the reason %q", j.Reason)
		}
		c.store.Inject(nil)
	}},
}

// TestStops lets each event happen in each phase of each kind of job. The job says what it is
// doing, the event has its effect within seconds, no planned stop loses a step, and the job ends
// with the digest and the best checkpoint of an undisturbed one.
func TestStops(t *testing.T) {
	for i, s := range subjects {
		var want string
		testCluster(t, func(in *cluster) { want = startCell(in, s, phase{}).finish() })
		for j, p := range phases {
			for k, e := range events {
				if (3*i+j+k)%cellStride != 0 {
					continue
				}
				t.Run(s.name+"/"+p.name+"/"+e.name, func(t *testing.T) {
					testCluster(t, func(in *cluster) {
						c := startCell(in, s, p)
						defer c.obstacle.remove()
						c.awaitPhase()
						e.happen(c)
						if got := c.finish(); got != want {
							t.Errorf("state digest %s, undisturbed %s", got, want)
						}
					})
				})
			}
		}
	}
}

// startCell submits a job to two workers.
func startCell(in *cluster, s subject, p phase) *cell {
	c := &cell{cluster: in, phase: p, obstacle: newObstacle(p.point, p.step), validates: slices.Contains(s.set, "what.validate.every=2")}
	c.Cleanup(func() {
		if c.Failed() && c.job != nil {
			c.Logf("the job is %s: %s; history:\n%s", c.job.State, c.job.Reason, eventsOf(c.job))
		}
	})
	c.configure = c.obstacle.install
	var holds []ringleader.Step
	if p.point == "join" {
		holds = []ringleader.Step{7}
	}
	ws := c.startWorkers([]string{"w0", "w1"}, holds...)
	c.waitFor("two workers attached", func() bool { return c.countAttached() == 2 })
	if c.job = c.submitStopped(s.set); p.point == "join" {
		c.waitAtStep(7, ws...)
		c.startWorker("joiner")
		<-time.After(1500 * time.Millisecond) // the leader asks the gang to regroup
		c.resumeFrom(7, ws...)
	}
	return c
}

func (c *cell) submitStopped(kind []string, set ...string) *rpcpb.JobInfo {
	c.Helper()
	spec, err := job.Parse([]byte("name: test"), home, slices.Concat(stoppedJob, kind, []string{"what.data_digest=" + dataDigest}, set)...)
	if err != nil {
		c.Fatal(err)
	}
	canonical, err := job.Canonical(spec)
	if err != nil {
		c.Fatal(err)
	}
	j, err := c.tool.Submit(c.Context(), &rpcpb.SubmitJobRequest{Spec: canonical})
	if err != nil {
		c.Fatal(err)
	}
	return j
}

func (c *cell) getJob(j *rpcpb.JobInfo) *rpcpb.JobInfo {
	c.Helper()
	j, err := c.tool.Get(c.Context(), j.Id)
	if err != nil {
		c.Fatal(err)
	}
	return j
}

// effectLimit bounds each wait of a cell. It is less than the 30 s that schedulers leave a process
// between SIGTERM and SIGKILL.
const effectLimit = 20 * time.Second

func (c *cell) await(what string, isDone func(*rpcpb.JobInfo) bool) {
	c.Helper()
	for began := time.Now(); ; <-time.After(250 * time.Millisecond) {
		if c.job = c.getJob(c.job); isDone(c.job) {
			return
		} else if time.Since(began) > effectLimit {
			c.Fatalf("after %v still not: %s", effectLimit, what)
		}
	}
}

// awaitState waits for a state. A job that only had to store its last step may succeed instead.
func (c *cell) awaitState(want rpcpb.JobState) {
	c.Helper()
	c.await(want.String(), func(j *rpcpb.JobInfo) bool { return j.State == want || j.State == rpcpb.JobState_JOB_STATE_SUCCEEDED })
}

// awaitPhase waits until the job has been in its phase for a while.
func (c *cell) awaitPhase() {
	c.Helper()
	c.await("the phase", func(*rpcpb.JobInfo) bool { return c.obstacle.reached.Load() })
	<-time.After(2500 * time.Millisecond)
	if c.job = c.getJob(c.job); !strings.Contains(c.job.Reason, c.shown) {
		c.Errorf("the reason %q does not say what the job is doing; want %q", c.job.Reason, c.shown)
	}
	if c.completed = c.job.Progress.GetStep(); !c.isEndless {
		time.AfterFunc(time.Second, c.obstacle.remove)
	}
}

func (c *cell) terminate(ws ...*process) {
	c.Helper()
	for _, w := range ws {
		w.stop()
	}
	c.await("the end of the workers", func(*rpcpb.JobInfo) bool {
		return !slices.ContainsFunc(ws, func(w *process) bool { return len(w.ended) == 0 })
	})
}

func (c *cell) checkStored(step int64) {
	c.Helper()
	if c.job = c.getJob(c.job); step > 0 && (len(c.job.Checkpoints) == 0 || newestCheckpoint(c.job).Step < step) {
		c.Errorf("step %d is not stored", step)
	}
}

// finish lets the job end, checks its best checkpoint, and returns its last digest.
func (c *cell) finish() string {
	c.Helper()
	c.obstacle.remove()
	c.waitFor("the end of the job", func() bool {
		<-time.After(250 * time.Millisecond)
		c.job = c.getJob(c.job)
		return c.job.EndedMs > 0 || time.Since(time.UnixMilli(c.job.SubmittedMs)) > 2*time.Minute
	})
	j := c.job
	if j.State != rpcpb.JobState_JOB_STATE_SUCCEEDED || !strings.Contains(eventsOf(j), "evaluation at step 11: miss") {
		c.Fatal("the job has not succeeded with an evaluation of its last step")
	}
	// A job without validations trains on while its store fails.
	isSkipped := c.isStoreFailing && !c.validates && strings.Contains(eventsOf(j), fmt.Sprintf("step %d skipped", bestStep))
	if j.Best.GetStep() != bestStep && !isSkipped || j.BestEvaluation.GetStep() != bestStep {
		c.Errorf("the best checkpoint is %v, and the best evaluation %v; want step %d", j.Best, j.BestEvaluation, bestStep)
	} else if problems := checkpoints.Verify(c.Context(), c.store, j.Best.Directory); len(problems) > 0 {
		c.Errorf("the best checkpoint: %v", problems)
	}
	return newestCheckpoint(j).StateDigest
}
