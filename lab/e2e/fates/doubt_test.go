package fates

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

var cutEvery = flag.Int("cut-every", 0, "TestEveryCut cuts each link at every n-th write; 0 skips the test")

// chooseFirstCut returns the first write of a search. Each search begins at a different one.
func chooseFirstCut(search int) int { return (search + sample.Seed()) % *cutEvery }

// cutJob is short, since the search trains it thousands of times.
var cutJob = []string{"what.steps=4", "what.shards=4", "how.checkpoint.every=2", "how.workers.max=4"}

// flip is a wrong bit in the state of w1, after a step.
type flip struct {
	name     string
	after    ringleader.Step
	inUpdate bool // of the next step, so that w1 takes the result for its own
}

var (
	flipBetweenSteps = flip{"between steps", 3, false}
	flipInStep       = flip{"in a step", 2, true}
	flipInLastUpdate = flip{"in the last update", 3, true}
)

// aftermath is what else happens when the first member reports that it has left.
type aftermath string

const (
	nothingElse    aftermath = "nothing else"
	memberReplaced aftermath = "w0 drains and another worker joins"
	leaderRestarts aftermath = "the leader restarts"
	// Only if the report has a verdict on w1. If w0 died before a comparison, nothing could show
	// that the state of w1 is wrong.
	witnessDies aftermath = "w0 dies with its verdict"
)

// cut is a job in which a bit flips and a link breaks.
type cut struct {
	workers int
	flip    flip
	from    int // the link goes from this rank to the next one
	deafens bool
	then    aftermath
	across  int // not 0: the workers are on two machines, and the link goes this many ranks ahead
	onePass int // not 0: machines of this many workers sum in one pass
}

func (x cut) settings() []string {
	if x.across != 0 {
		return slices.Concat(cutJob, wideModel)
	}
	return cutJob
}

func (x cut) String() string {
	text := fmt.Sprintf("%d workers, flip %s, link from w%d, deafens %t, %s", x.workers, x.flip.name, x.from, x.deafens, x.then)
	if x.across != 0 {
		text += fmt.Sprintf(", on machines, to w%d", x.to())
	}
	if x.onePass != 0 {
		text += fmt.Sprintf(", %d in one pass", x.onePass)
	}
	return text
}

// to returns the rank at the other end of the link.
func (x cut) to() int { return (x.from + max(x.across, 1)) % x.workers }

// TestCuts is a part of TestEveryCut: links whose break can hide a verdict, or leave w1 a step
// ahead. It cuts at each write up to the verdict.
func TestCuts(t *testing.T) {
	slowtest.Mark(t)
	want := undisturbedDigest(t, cutJob...)
	for _, x := range []cut{
		{2, flipInStep, 0, true, nothingElse, 0, 0},
		{2, flipInLastUpdate, 1, false, nothingElse, 0, 0},
		{2, flipInStep, 0, true, witnessDies, 0, 0},
		{3, flipInLastUpdate, 0, true, memberReplaced, 0, 0},
	} {
		t.Run(x.String(), func(t *testing.T) { x.search(t, want, 0, 1, false) })
	}
}

// TestEveryCut flips a bit, and breaks each link at each write until the job ends. Each job must
// end with the undisturbed bits.
func TestEveryCut(t *testing.T) {
	if *cutEvery < 1 {
		t.Skip("make test-cuts runs this search")
	}
	want, searches, jobs := undisturbedDigest(t, cutJob...), 0, 0
	for _, then := range []aftermath{nothingElse, memberReplaced, leaderRestarts, witnessDies} {
		for workers := 2; workers <= 4; workers++ {
			for _, f := range []flip{flipBetweenSteps, flipInStep, flipInLastUpdate} {
				for i := range 2 * workers {
					x := cut{workers, f, i / 2, i%2 == 1, then, 0, 0}
					t.Run(x.String(), func(t *testing.T) { jobs += x.search(t, want, chooseFirstCut(searches), *cutEvery, true) })
					searches++
				}
			}
		}
	}
	t.Logf("%d jobs", jobs)
}

// TestEveryCutInLevels is TestEveryCut for two machines of two workers, whose links have several
// flows. It breaks links of all three rings.
func TestEveryCutInLevels(t *testing.T) {
	if *cutEvery < 1 {
		t.Skip("make test-cuts runs this search")
	}
	want, searches, jobs := undisturbedDigest(t, slices.Concat(cutJob, wideModel)...), 0, 0
	sentOnMachines.reset()
	for _, f := range []flip{flipInStep, flipInLastUpdate} {
		for _, link := range [][2]int{{0, 1}, {1, 1}, {1, 3}, {0, 2}, {1, 2}} {
			x := cut{4, f, link[0], searches%2 == 1, nothingElse, link[1], 0}
			t.Run(x.String(), func(t *testing.T) { jobs += x.search(t, want, chooseFirstCut(searches), *cutEvery, true) })
			searches++
		}
	}
	t.Logf("%d jobs; %s", jobs, sentOnMachines.check(t))
}

// TestEveryCutInOnePass is TestEveryCut for one machine and for two that sum in one pass.
func TestEveryCutInOnePass(t *testing.T) {
	if *cutEvery < 1 {
		t.Skip("make test-cuts runs this search")
	}
	jobs := 0
	sentOnMachines.reset()
	for i, x := range []cut{
		{2, flipInStep, 0, true, nothingElse, 0, 2},
		{3, flipInLastUpdate, 1, false, memberReplaced, 0, 4},
		{4, flipInStep, 2, true, nothingElse, 0, 4},
		{4, flipInStep, 1, false, nothingElse, 3, 2},
		{4, flipInLastUpdate, 0, true, nothingElse, 2, 2},
	} {
		want := undisturbedDigest(t, x.settings()...)
		t.Run(x.String(), func(t *testing.T) { jobs += x.search(t, want, chooseFirstCut(i), *cutEvery, true) })
	}
	t.Logf("%d jobs; %s", jobs, sentOnMachines.checkOnePass(t))
}

// TestEveryCutWithExact24 is TestEveryCut for packed frames between two machines, which sum in two
// levels or in one pass.
func TestEveryCutWithExact24(t *testing.T) {
	if *cutEvery < 1 {
		t.Skip("make test-cuts runs this search")
	}
	// Words of half the size need twice the wideModel to travel in pieces.
	exact24 := []string{"what.reduction=exact24", "what.model.item_hidden=1024"}
	want, jobs := undisturbedDigest(t, slices.Concat(cutJob, exact24)...), 0
	sentOnMachines.reset()
	for i, x := range []cut{
		{4, flipInStep, 0, true, nothingElse, 2, 0},
		{4, flipInLastUpdate, 1, false, nothingElse, 3, 0},
		{4, flipInLastUpdate, 1, false, nothingElse, 2, 2},
	} {
		t.Run(x.String(), func(t *testing.T) { jobs += x.search(t, want, chooseFirstCut(i), *cutEvery, true, exact24...) })
	}
	t.Logf("%d jobs; %s", jobs, sentOnMachines.check(t))
}

// search trains the job with a cut at each stride-th write from the first on, and returns the
// number of jobs. It ends with the generation of the flip, unless the later ones are wanted too.
func (x cut) search(t *testing.T, want string, first, stride int, later bool, set ...string) (jobs int) {
	for writes, more := first, true; more; writes += stride {
		more = false
		t.Run(fmt.Sprint("write ", writes), func(t *testing.T) {
			testCluster(t, func(c *cluster) {
				j, cable, early := x.start(c, writes, set...)
				defer func() { more = cable.hasBroken() && (later || early.Load()) }()
				if j, got := c.waitForSuccess(j); got != want {
					c.Errorf("wrong model: state digest %s, undisturbed %s; history:\n%s", got, want, eventsOf(j))
				}
			})
		})
		jobs++
	}
	if jobs < 2 && stride == 1 {
		t.Error("the link never broke")
	}
	return jobs
}

// start trains the job until a member has left the first generation. early says that the link broke
// before that.
func (x cut) start(c *cluster, writes int, set ...string) (_ *rpcpb.JobInfo, _ *cable, early *atomic.Bool) {
	names := []string{"w0", "w1", "w2", "w3"}[:x.workers]
	k := &cable{from: names[x.from], to: names[x.to()], deafens: x.deafens}
	left, early := make(chan struct{}), new(atomic.Bool)
	var reported atomic.Bool
	c.set = slices.Concat(x.settings(), set)
	if x.then == witnessDies { // only then may the job wait for a holder
		c.set = append([]string{"how.deadlines.holder=3s"}, c.set...)
	}
	c.configure = func(cfg *worker.Config) {
		name := string(cfg.ID)
		if x.onePass != 0 {
			sumInOnePass(cfg, x.onePass)
		} else if x.across != 0 {
			putOnMachines(cfg)
		}
		cfg.Dial = k.wrapDial(name, cfg.Dial)
		cfg.Intercept = watchHoldings(func(h *rpcpb.Holding) {
			if x.then == witnessDies && name == "w0" && (h.Dispute != nil || h.Culprit == "w1" && len(h.Doubted) > 0) {
				c.net.Cut("w0:1", true)
			}
			if !reported.Swap(true) {
				early.Store(k.hasBroken())
				close(left)
			}
		})
	}
	ws := c.startWorkers(names, x.flip.after)
	j := c.submitJob(x.workers, fmt.Sprint("how.workers.max=", x.workers))
	c.waitAtStep(x.flip.after, ws...)
	if x.then == memberReplaced {
		c.startWorker("w9")
		<-time.After(time.Second) // it prepares as a spare
	}
	if x.flip.inUpdate {
		c.devices[1].flipInUpdate.Store(true)
	} else {
		c.devices[1].flipState(false)
	}
	// A slow receiver keeps the sender from joining two frames in one write.
	c.devices[x.to()].pause.Store(int64(time.Millisecond))
	k.breakAfter(writes)
	c.resumeFrom(x.flip.after, ws...)
	select {
	case <-left:
	case <-time.After(time.Minute):
		c.Fatal("no member has noticed the flip")
	}
	switch x.then {
	case memberReplaced:
		ws[0].stop()
	case leaderRestarts:
		c.stopCoordinators()
		c.startCoordinators(c.dir)
	}
	return j, k, early
}

// watchHoldings calls see before a worker tells the leader that it has left a generation.
func watchHoldings(see func(*rpcpb.Holding)) grpc.StreamClientInterceptor {
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		s, err := open(ctx, desc, cc, method, opts...)
		if err != nil {
			return nil, err
		}
		return &watchedStream{s, see}, nil
	}
}

type watchedStream struct {
	grpc.ClientStream
	see func(*rpcpb.Holding)
}

func (s *watchedStream) SendMsg(m any) error {
	if report, ok := m.(*rpcpb.AttachRequest); ok && report.GetHolding().GetLeft() {
		s.see(report.GetHolding())
	}
	return s.ClientStream.SendMsg(m)
}
