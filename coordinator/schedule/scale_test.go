package schedule

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// largeCluster is a cluster for measurements.
type largeCluster struct {
	t   testing.TB
	now time.Time
	s   *state.State
	v   View
}

const gangSize = 8

// newLargeCluster returns a cluster in which gangs of 8 train on the busy workers, and queued jobs
// wait for more workers than are idle.
func newLargeCluster(t testing.TB, busy, idle, queued int) *largeCluster {
	now := time.UnixMilli(1_000_000)
	c := &largeCluster{t: t, now: now, s: state.New(), v: View{Since: now.Add(-time.Hour), Workers: map[string]Worker{}, Steps: map[string]Progress{}}}
	for i := range busy / gangSize {
		id := fmt.Sprintf("running%05d", i)
		c.submitJob(id, gangSize)
		members := c.registerWorkers(gangSize)
		g := (&cluster{v: c.v}).newGeneration(&claim{Job: c.v.State.Job(id)}, members)
		g.Reason = "started"
		c.apply(&logpb.Command{Command: &logpb.Command_GenerationCreated{GenerationCreated: &logpb.GenerationCreated{JobId: id, Generation: g}}})
		for _, m := range g.Members {
			w := c.v.Workers[m.WorkerId]
			w.Holding, w.Prepared = Holding{Job: id, Generation: 1, Step: 5}, id
			c.v.Workers[m.WorkerId] = w
		}
		c.v.Steps[id] = Progress{1, 5}
	}
	c.registerWorkers(idle)
	for i := range queued {
		c.submitJob(fmt.Sprintf("queued%05d", i), idle+1)
	}
	c.v.State = c.s.View()
	return c
}

func (c *largeCluster) apply(cmd *logpb.Command) {
	if _, err := c.s.Apply(c.s.View().Index+1, cmd); err != nil {
		c.t.Fatal(err)
	}
}

func (c *largeCluster) registerWorkers(n int) (ids []string) {
	for range n {
		id := fmt.Sprintf("w%05d", len(c.v.Workers))
		c.apply(&logpb.Command{Command: &logpb.Command_WorkerRegistered{WorkerRegistered: &logpb.WorkerRegistered{
			Worker: &logpb.Worker{Id: id, Incarnation: "1", Address: "a:1", Device: "cpu", NumericsClass: "k"}}}})
		c.v.Workers[id] = Worker{Incarnation: "1", Attached: true, AttachedAt: c.now, Heard: c.now}
		ids = append(ids, id)
	}
	c.v.State = c.s.View()
	return ids
}

func (c *largeCluster) submitJob(id string, workers int) {
	c.apply(&logpb.Command{Command: &logpb.Command_JobSubmitted{JobSubmitted: &logpb.JobSubmitted{JobId: id, Spec: []byte("{}"),
		Demand: &logpb.Demand{Device: "cpu", Shards: int32(workers), MinWorkers: int32(workers), MaxWorkers: int32(workers), Store: "mem://store"}}}})
}

// raisePriorities gives every second job a higher priority than the one before it, and lets all
// gangs give up members.
func (c *largeCluster) raisePriorities() *largeCluster {
	i := int32(0)
	for j := range c.v.State.Jobs() {
		i++
		j.Demand.Priority, j.Demand.Pausable = i%2*i%100, true
		j.Demand.MinWorkers = max(1, j.Demand.MinWorkers/2)
	}
	return c
}

// wantRacks lets each job use the workers of one rack. There are up to a hundred racks.
func (c *largeCluster) wantRacks() *largeCluster {
	i := 0
	for w := range c.v.State.Workers() {
		w.Label = map[string]string{"rack": fmt.Sprint("r", i/gangSize%100), "room": "1"}
		i++
	}
	i = 0
	for j := range c.v.State.Jobs() {
		j.Demand.Where = map[string]string{"rack": fmt.Sprint("r", i%100)}
		i++
	}
	return c
}

// separateWorkers gives each worker a machine of its own, and submits jobs that fit.
func (c *largeCluster) separateWorkers(jobs int) *largeCluster {
	for w := range c.v.State.Workers() {
		w.Host = w.Id
	}
	for i := range jobs {
		c.submitJob(fmt.Sprintf("fitting%05d", i), gangSize)
	}
	c.v.State = c.s.View()
	return c
}

// breakGangs kills the first member of every nth gang. The others report the loss.
func (c *largeCluster) breakGangs(nth int) {
	gangs := 0
	for j := range c.v.State.Jobs() {
		if g := state.Current(j); g != nil {
			if gangs++; gangs%nth != 0 {
				continue
			}
			for _, m := range g.Members {
				w := c.v.Workers[m.WorkerId]
				if m == g.Members[0] {
					w.Attached, w.DetachedAt = false, c.now
				} else {
					w.Holding.Left, w.Holding.LeftAt, w.Holding.Culprit = true, c.now, g.Members[0].WorkerId
				}
				c.v.Workers[m.WorkerId] = w
			}
		}
	}
}

// TestDecisionIsLinear bounds how often a decision looks at a worker. BenchmarkDecide measures
// time.
func TestDecisionIsLinear(t *testing.T) {
	for name, c := range map[string]*largeCluster{
		"busy":            newLargeCluster(t, 2000, 0, 0),
		"half idle":       newLargeCluster(t, 1000, 1000, 0),
		"queue":           newLargeCluster(t, 0, 200, 2000),
		"busy with queue": newLargeCluster(t, 1000, 100, 1000),
		"priorities":      newLargeCluster(t, 1000, 100, 1000).raisePriorities(),
		"machines":        newLargeCluster(t, 0, 2000, 0).separateWorkers(100),
		"racks":           newLargeCluster(t, 1000, 100, 1000).raisePriorities().wantRacks(),
	} {
		for _, nth := range []int{0, 2} {
			if nth > 0 {
				c.breakGangs(nth)
			}
			s := surveyCluster(c.now, c.v, DefaultPolicy())
			reconcile(s, allocate(s))
			if items := c.v.State.WorkerCount() + c.v.State.JobCount(); s.looks > 8*items {
				t.Errorf("%s, every %dth gang broken: %d looks for %d workers and jobs", name, nth, s.looks, items)
			}
		}
	}
}

func BenchmarkDecide(b *testing.B) {
	for _, x := range []struct {
		name                    string
		busy, idle, queued, nth int
	}{
		{"1000busy", 1000, 0, 0, 0},
		{"10000busy", 10_000, 0, 0, 0},
		{"5000busy,5000idle", 5000, 5000, 0, 0},
		{"4000busy,6000idle,machines", 4000, 6000, 0, 0},
		{"200idle,9999queued", 0, 200, 9999, 0},
		{"10000busy,625gangsBroken", 10_000, 0, 0, 2},
		{"10000busy,5000queued,priorities", 10_000, 0, 5000, 0},
		{"5000busy,5000idle,5000queued,racks", 5000, 5000, 5000, 0},
	} {
		b.Run(x.name, func(b *testing.B) {
			c := newLargeCluster(b, x.busy, x.idle, x.queued)
			if strings.HasSuffix(x.name, "priorities") {
				c.raisePriorities()
			}
			if strings.HasSuffix(x.name, "racks") {
				c.wantRacks()
			}
			if strings.HasSuffix(x.name, "machines") {
				c.separateWorkers(30)
			}
			if x.nth > 0 {
				c.breakGangs(x.nth)
			}
			for b.Loop() {
				Decide(c.now, c.v, DefaultPolicy())
			}
		})
	}
}

// BenchmarkPlacement starts 1,250 queued jobs on 10,000 idle workers and applies the commands.
func BenchmarkPlacement(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		c := newLargeCluster(b, 0, 10_000, 0)
		for i := range 10_000 / gangSize {
			c.submitJob(fmt.Sprintf("j%05d", i), gangSize)
		}
		c.v.State = c.s.View()
		b.StartTimer()
		d := Decide(c.now, c.v, DefaultPolicy())
		if len(d.Commands) != 10_000/gangSize {
			b.Fatalf("%d gangs, want %d", len(d.Commands), 10_000/gangSize)
		}
		for _, cmd := range d.Commands {
			c.apply(cmd)
		}
	}
}
