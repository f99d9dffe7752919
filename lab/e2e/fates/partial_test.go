package fates

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/memnet"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

// In this file a worker's name is the letter of its machine and a digit.

var partialJob = slices.Concat(subjects[0].set, []string{
	"what.steps=60", "what.optimizer.lr=0.02", "how.evaluate.every=4", "how.checkpoint.every=4", "how.workers.max=6", "how.deadlines.store=2s",
})

// partialFault leaves all processes alive.
type partialFault struct {
	name string
	// loses tells whether a packet from or to a victim is lost. nil: the victim lacks the store.
	loses func(p memnet.Packet, inward bool, began time.Time) bool
	path  string // is in one line of the history with the victim's machine
	// A gang cannot train with the victim.
	separates bool
}

var partialFaults = []partialFault{
	{"small packets only", func(p memnet.Packet, _ bool, _ time.Time) bool { return p.Bytes > 4000 }, "path from .* small packets pass", true},
	{"one direction only", func(_ memnet.Packet, inward bool, _ time.Time) bool { return inward }, "path from .* the other direction works", true},
	{"forgotten connections", func(p memnet.Packet, _ bool, began time.Time) bool { return !p.Opened.After(began) }, "with paths to", false},
	{"no leader", func(p memnet.Packet, _ bool, _ time.Time) bool { return strings.HasPrefix(p.Acceptor, "127.") }, "coordinators", false},
	{"no store", nil, "store", false},
}

type victim struct {
	name, prefix string // of the workers' names
	joins        bool
	min          int
}

var victims = []victim{
	{"a joiner", "c", true, 2},
	{"a member", "b1", false, 2},
	{"a machine", "a", false, 2},
	{"a machine that the job needs", "b", false, 4},
}

// TestPartialFaults: the history names the machine and the path, and the job trains and stores
// checkpoints meanwhile if it can. It ends with the digest and the best step of an undisturbed job.
func TestPartialFaults(t *testing.T) {
	slowtest.Mark(t)
	var calm *rpcpb.JobInfo
	testCluster(t, func(c *cluster) { c.set = partialJob; calm, _ = c.waitForSuccess(oneWorker(c)) })
	if calm.Best == nil {
		t.Fatalf("no step is the best:\n%s", eventsOf(calm))
	}
	for _, f := range partialFaults {
		for _, v := range victims {
			t.Run(f.name+"/"+v.name, func(t *testing.T) {
				testCluster(t, func(c *cluster) {
					cell := &partialCell{cluster: c, lossy: &memnet.Lossy{Network: c.net}, fault: f, victim: v}
					defer cell.endFault()
					cell.play()
					cell.compareWith(calm)
				})
			})
		}
	}
}

type partialCell struct {
	*cluster
	lossy  *memnet.Lossy
	fault  partialFault
	victim victim
	active atomic.Bool
	job    *rpcpb.JobInfo
}

func (c *partialCell) play() {
	c.set, c.configure = partialJob, c.connect
	c.startSlowWorkers("a0", "a1", "b0", "b1")
	c.job = c.submitJob(4, fmt.Sprint("how.workers.min=", c.victim.min))
	c.await("the job trains", func() bool { return c.job.Progress.GetStep() >= 3 })
	if c.victim.joins {
		c.dataDelay = map[string]time.Duration{"c0": time.Second, "c1": time.Second}
		c.startSlowWorkers("c0", "c1")
		switch c.fault.name {
		case "no leader":
			c.waitFor("the joiners prepare", func() bool { return c.countAttached() == 6 })
		case "forgotten connections":
			c.await("the joiners have connections", func() bool { return len(newestGeneration(c.job).Members) == 6 })
		}
	}
	before, step := len(c.job.Generations), c.job.Progress.GetStep()
	c.beginFault()
	machine, path := "node-"+c.victim.prefix[:1], regexp.MustCompile(c.fault.path)
	if !c.fault.separates || c.victim.min < 4 {
		c.await("the job trains and stores", func() bool { return len(c.job.Checkpoints) > 0 && newestCheckpoint(c.job).Step > step+6 })
	}
	c.await("the history names machine and path", func() bool {
		return slices.ContainsFunc(c.job.Events, func(e *rpcpb.Event) bool { return strings.Contains(e.Text, machine) && path.MatchString(e.Text) })
	})
	if c.fault.separates && c.victim.joins && len(c.job.Generations) > before {
		c.Errorf("the joiners have disturbed the gang:\n%s", eventsOf(c.job))
	}
	for i := before + 1; i < len(c.job.Generations); i++ {
		if c.job.Generations[i].FirstStep <= c.job.Generations[i-1].FirstStep {
			c.Errorf("generation %d has failed too:\n%s", i, eventsOf(c.job))
		}
	}
	c.endFault()
	c.await("the job succeeds", func() bool { return c.job.State == rpcpb.JobState_JOB_STATE_SUCCEEDED })
	if members := newestGeneration(c.job).Members; len(members) != len(c.workers) {
		c.Errorf("the last gang is %v, want all workers:\n%s", members, eventsOf(c.job))
	}
}

func (c *partialCell) compareWith(calm *rpcpb.JobInfo) {
	if got, want := newestCheckpoint(c.job).StateDigest, newestCheckpoint(calm).StateDigest; got != want {
		c.Errorf("state digest %s, undisturbed %s", got, want)
	}
	if c.job.Best.GetStep() != calm.Best.Step {
		c.Errorf("best step %d, undisturbed %d:\n%s", c.job.Best.GetStep(), calm.Best.Step, eventsOf(c.job))
	}
	for _, e := range calm.Events { // any of them could be the best of another job
		if strings.HasPrefix(e.Text, "evaluation at") {
			c.checkHistory(c.job, strings.Join(strings.Fields(e.Text)[:6], " "))
		}
	}
}

func (c *partialCell) startSlowWorkers(names ...string) {
	for _, name := range names {
		dev := c.openDevice()
		dev.pause.Store(int64(400 * time.Millisecond))
		c.startWorkerOn(dev, name)
	}
}

// connect puts a worker on its machine, and behind the faults.
func (c *partialCell) connect(cfg *worker.Config) {
	name, open := string(cfg.ID), cfg.OpenStore
	cfg.Host, cfg.Advertise = "node-"+name[:1], name[:1]+":"+name[1:]
	l, err := c.net.Listen(cfg.Advertise)
	if err != nil {
		c.Fatal(err)
	}
	cfg.MachineSize, cfg.Listener, cfg.Dial = 2, tcpListener{l}, c.lossy.Dialer(cfg.Advertise)
	cfg.OpenStore = func(ctx context.Context, url string) (checkpoints.Store, error) {
		store, err := open(ctx, url)
		if c.fault.loses == nil && c.isVictim(name) && filepath.Base(url) != "data" {
			store = absentStore{store, &c.active}
		}
		return store, err
	}
}

func (c *partialCell) isVictim(address string) bool {
	return strings.HasPrefix(strings.ReplaceAll(address, ":", ""), c.victim.prefix)
}

func (c *partialCell) beginFault() {
	began := time.Now()
	c.active.Store(true)
	c.lossy.Lose(func(p memnet.Packet) bool {
		inward := c.isVictim(p.Acceptor)
		return c.fault.loses != nil && p.Dialler[0] != p.Acceptor[0] && (inward || c.isVictim(p.Dialler)) && c.fault.loses(p, inward, began)
	})
}

func (c *partialCell) endFault() {
	c.active.Store(false)
	c.lossy.Lose(nil)
}

// await reads the job until a condition holds.
func (c *partialCell) await(what string, ok func() bool) {
	c.Helper()
	for end := time.Now().Add(90 * time.Second); !ok(); <-time.After(200 * time.Millisecond) {
		now, err := c.tool.Get(c.Context(), c.job.Id)
		if err != nil || c.job.EndedMs > 0 || time.Now().After(end) {
			c.Fatalf("not so: %s (%v); %s\n%s", what, err, c.job.Reason, eventsOf(c.job))
		}
		c.job = now
	}
}

// absentStore does not answer while away is set.
type absentStore struct {
	checkpoints.Store
	away *atomic.Bool
}

func (s absentStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if s.away.Load() {
		return checkpoints.ErrUnavailable
	}
	return s.Store.Put(ctx, name, body, size, sum, ifAbsent)
}

func (s absentStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if s.away.Load() {
		return nil, checkpoints.ErrUnavailable
	}
	return s.Store.Open(ctx, name)
}

func (s absentStore) Stat(ctx context.Context, name string) (checkpoints.Info, error) {
	if s.away.Load() {
		return checkpoints.Info{}, checkpoints.ErrUnavailable
	}
	return s.Store.Stat(ctx, name)
}

func (s absentStore) List(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	if s.away.Load() {
		return nil, checkpoints.ErrUnavailable
	}
	return s.Store.List(ctx, prefix)
}
