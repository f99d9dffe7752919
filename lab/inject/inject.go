// Package inject injects faults into a worker or coordinator from inside its process: into the
// network, the clock, the stores and the memory. From outside these faults would need rights on the
// machine. `ringleader lab worker` and `ringleader lab coordinator` use the package; the production
// commands do not.
package inject

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/lab/inject/internal/faultnet"
	"github.com/ringleader-dev/ringleader/worker"
)

// The orders that a parent process writes to the standard input of the process, each with its
// argument.
const (
	Hold    = "hold"    // STEP: a worker will wait at the step
	Release = "release" // STEP: a worker that waits at the step continues

	Disconnect = "disconnect" // [DURATION]: no network, for the duration or until Reconnect
	Reconnect  = "reconnect"
	Partition  = "partition" // ADDRESS,...: no connections to these addresses until Unite
	Unite      = "unite"     // ADDRESS,...
	Delay      = "delay"     // DURATION: all messages arrive later
	Lose       = "lose"      // DURATION: some messages have to be sent again
	FlipSent   = "flip-sent" // a bit of the next large message is flipped
	// N: after N more writes, the connections to other workers lose data and end
	BreakLinks = "break-links"

	SkewClock = "skew-clock" // DURATION: the clock is ahead from now on

	FlipState = "flip-state" // N: a bit of the state in memory is flipped
	// N: a bit of the gradients' sum is flipped before the next update reads it
	FlipSum = "flip-sum"

	// Flips in a job with tables and a joint loss. N selects the bit.
	FlipRows    = "flip-rows"    // N: in the next rows that a shard sends
	FlipEncoded = "flip-encoded" // N: in the next encoded values, after their gather
	FlipTable   = "flip-table"   // N: in the middle of the model's memory

	// Lies of a worker. N selects the false value.
	FalseStep   = "false-step"   // N: the worker reports a step that the gang has not made
	FalseDigest = "false-digest" // N: the next checkpoint is reported with another digest
	// N: the next checkpoint is reported with a file that does not exist
	FalseCheckpoint = "false-checkpoint"
	FalseGradient   = "false-gradient" // the next gradient is wrong

	KillUpdate = "kill-update" // the process that holds the state of a program is killed

	FailStore = "fail-store" // DURATION: all operations on stores fail
	HangStore = "hang-store" // DURATION: no operation on a store ends
)

// sendDelay is the delay of each message that Delay causes.
const sendDelay = 3 * time.Millisecond

// Injector executes the orders in one process.
type Injector struct {
	network  faultnet.Network
	ahead    atomic.Int64 // of the clock, in nanoseconds
	store    storeFault
	memory   memory
	liar     liar
	gathered gathered

	mu           sync.Mutex
	coordinators []string                          // of a worker
	holds        map[ringleader.Step]chan struct{} // closed by Release
}

// New returns the injector of a process. If the process is a worker, it waits at the steps in hold
// until it receives Release.
func New(hold []int64) *Injector {
	i := &Injector{holds: map[ringleader.Step]chan struct{}{}}
	for _, step := range hold {
		i.holds[ringleader.Step(step)] = make(chan struct{})
	}
	return i
}

// Execute executes an order, and returns false for an unknown order.
func (i *Injector) Execute(order, argument string) bool {
	duration, _ := time.ParseDuration(argument) // 0 if the argument is no duration
	number, _ := strconv.ParseUint(argument, 10, 64)
	switch order {
	case Hold:
		i.addHold(ringleader.Step(number))
	case Release:
		i.releaseStep(ringleader.Step(number))
	case Disconnect:
		i.network.Disconnect()
		if duration > 0 {
			time.AfterFunc(duration, i.network.Reconnect)
		}
	case Reconnect:
		i.network.Reconnect()
	case Partition:
		for _, address := range strings.Split(argument, ",") {
			i.network.Partition(address)
		}
	case Unite:
		for _, address := range strings.Split(argument, ",") {
			i.network.Unite(address)
		}
	case Delay:
		i.network.SetDelay(sendDelay)
		time.AfterFunc(duration, func() { i.network.SetDelay(0) })
	case Lose:
		i.network.SetLossy(true)
		time.AfterFunc(duration, func() { i.network.SetLossy(false) })
	case FlipSent:
		i.network.FlipBit()
	case BreakLinks:
		i.mu.Lock()
		defer i.mu.Unlock()
		i.network.BreakAfter(int(number), i.coordinators)
	case SkewClock:
		i.ahead.Store(int64(duration))
	case FlipState:
		i.memory.flipState(number)
	case FlipSum:
		i.memory.flipSum(number)
	case FlipRows, FlipEncoded:
		i.gathered.addOrder(order, number)
	case FlipTable:
		flipModel(number, true)
	case FalseStep, FalseDigest, FalseCheckpoint:
		i.liar.addOrder(order, number)
	case FalseGradient:
		i.memory.falseGradient.Store(true)
	case KillUpdate:
		killUpdate()
	case FailStore:
		i.store.startFault(duration, false)
	case HangStore:
		i.store.startFault(duration, true)
	default:
		return false
	}
	return true
}

// WrapCoordinator replaces the network and the clock of a coordinator.
func (i *Injector) WrapCoordinator(cfg *coordinator.Config) {
	cfg.Listen, cfg.Dial, cfg.Now = i.network.Listen, i.network.Dial, i.now
}

func (i *Injector) now() time.Time { return time.Now().Add(time.Duration(i.ahead.Load())) }

// WrapWorker replaces the network, the stores, the device and the reports of a worker, and has the
// worker wait at steps. ctx ends the waiting.
func (i *Injector) WrapWorker(ctx context.Context, cfg *worker.Config) {
	cfg.Listener, cfg.Dial = i.network.WrapListener(cfg.Listener), i.network.Dial
	i.mu.Lock()
	defer i.mu.Unlock()
	i.coordinators = cfg.Coordinators
	cfg.Intercept = i.liar.interceptStream
	cfg.OpenStore = i.store.wrapOpen(cfg.OpenStore)
	cfg.OpenSource = i.memory.wrapOpen(i.gathered.wrapOpen(cfg.OpenSource))
	i.memory.Device = cfg.Device
	cfg.Device = &i.memory
	cfg.Observer = &observer{cfg.Observer, i, ctx}
}

func (i *Injector) addHold(step ringleader.Step) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.holds[step] == nil {
		i.holds[step] = make(chan struct{})
	}
}

func (i *Injector) releaseStep(step ringleader.Step) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if hold := i.holds[step]; hold != nil {
		close(hold)
		delete(i.holds, step) // a step that is repeated after a fault is not held again
	}
}

func (i *Injector) holdAt(step ringleader.Step) chan struct{} {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.holds[step]
}

// observer holds the worker at steps, and flips bits of the state between steps.
type observer struct {
	worker.Observer
	injector *Injector
	stopped  context.Context
}

// Completed implements worker.Observer.
func (o *observer) Completed(ctx context.Context, r worker.StepReport) {
	o.injector.liar.recordStep(r)
	hold := o.injector.holdAt(r.Step) // before the parent hears of the step and releases it
	o.Observer.Completed(ctx, r)
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
		case <-o.stopped.Done():
		}
	}
	o.injector.memory.applyFlips()
}
