package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/lab/inject"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// errNoTarget says that a fault has no target.
var errNoTarget = errors.New("no target")

// injectFault injects one fault.
func (i *injector) injectFault(ctx context.Context, c *local.Cluster, n *injection) (err error) {
	switch n.target {
	case targetWorkers:
		return i.restartProcesses(c, slices.DeleteFunc(slices.Clone(c.Workers), isGone)...)
	case targetCoordinators:
		if n.kind == kindRestore || n.kind == kindRewind {
			return i.turnBackCoordinators(ctx, c, n.fault)
		}
		return i.restartCoordinators(ctx, c)
	case targetStore:
		for _, w := range c.Workers {
			w.Send(n.formatOrder())
		}
		return nil
	case targetCheckpoint:
		return i.damageCheckpoint(ctx, n.fault)
	case targetServer:
		return i.injectServerFault(c, n)
	case targetGang:
		return i.preemptGang(ctx, c, n)
	case targetLeader:
		leader, err := c.FindLeader(ctx)
		if err != nil {
			return err
		}
		n.at = time.Now()
		return i.injectProcessFault(ctx, c, leader, n.fault)
	}
	if n.kind == "join" {
		n.at = time.Time{} // set when the worker is attached
		n.joiner, err = c.StartWorker(i.WorkerFlags()...)
		i.joining = n
		return err
	}
	return i.injectProcessFault(ctx, c, c.Workers[n.worker], n.fault)
}

// isGone tells whether a process has ended or is about to.
func isGone(p *local.Process) bool { return !p.Alive() || p.Dismissed }

// orders has the order for each kind of fault that a process injects into itself. Other such
// kinds have the name of their order.
var orders = map[string]string{
	"cut": inject.Disconnect, "slow": inject.Delay, "lossy": inject.Lose, "garble": inject.FlipSent,
	"skew": inject.SkewClock, "fail": inject.FailStore, "hang": inject.HangStore, "flip": inject.FlipState,
	flipCut: inject.FlipSum,
}

// formatOrder returns the order that injects a fault, with its duration or else its place.
func (f fault) formatOrder() string {
	order := cmp.Or(orders[f.kind], f.kind)
	if f.duration > 0 {
		return fmt.Sprintf("%s %v", order, f.duration)
	}
	return fmt.Sprintf("%s %d", order, f.placeSeed())
}

// injectProcessFault injects a fault into one worker or coordinator.
func (i *injector) injectProcessFault(ctx context.Context, c *local.Cluster, target *local.Process, f fault) error {
	if isGone(target) {
		return fmt.Errorf("%s does not run: %w", target.Name, errNoTarget)
	}
	switch f.kind {
	case "kill":
		return target.Kill()
	case "restart":
		return i.restartProcesses(c, target)
	case "lose":
		return i.loseDisk(ctx, c, target)
	case kindDamage:
		return i.damageDisk(ctx, c, target, f)
	case "drain":
		target.Drain()
	case "pause":
		time.AfterFunc(f.duration, func() { _ = target.Signal(syscall.SIGCONT) })
		return target.Signal(syscall.SIGSTOP)
	case "part":
		partitionCoordinator(c, target, f.duration)
	case "flip", "flip-sum", flipCut, falseGradient, inject.FlipRows, inject.FlipEncoded, inject.FlipTable:
		if at, waits := i.waiting[target]; !waits || at.Size < 2 {
			return fmt.Errorf("%s has no other member that could notice the fault: %w", target.Name, errNoTarget)
		}
		if f.kind == falseGradient && i.plan.Job.How.Verify.Every != 1 {
			return fmt.Errorf("how.verify.every is not 1, so no other member computes the gradient: %w", errNoTarget)
		}
		if f.kind == falseGradient && i.plan.Job.What.Task == recspec.TaskRank {
			return fmt.Errorf("what.task is %s, and the fault changes only gradients of models that find items: %w",
				recspec.TaskRank, errNoTarget)
		}
		if slices.Contains(towerFlips, f.kind) && !inject.CanFlipGathered(&i.plan.Job) {
			return fmt.Errorf("the job is no program with what.program.sparse and a joint loss on CPUs: %w", errNoTarget)
		}
		if target.Send(f.formatOrder()); f.kind == flipCut {
			i.breakLinks(c, f)
		}
	case killUpdate:
		if !i.plan.Job.What.HasOwnOptimizer() {
			return fmt.Errorf("what.optimizer.name is not %s: %w", job.OfProgram, errNoTarget)
		}
		target.Send(f.formatOrder())
	default:
		target.Send(f.formatOrder())
	}
	return nil
}

// breakLinks has the links of one member break, at a write that the fault's step selects. Two steps
// of a small job take about as many writes as it may select.
func (i *injector) breakLinks(c *local.Cluster, f fault) {
	members := slices.DeleteFunc(slices.Clone(c.Workers), func(p *local.Process) bool { _, waits := i.waiting[p]; return !waits })
	n := f.placeSeed() >> 32
	members[n%uint64(len(members))].Send(fmt.Sprintf("%s %d", inject.BreakLinks, n>>8%24))
}

// restartProcesses kills all processes before it starts the first one again, so that their state is
// lost.
func (i *injector) restartProcesses(c *local.Cluster, processes ...*local.Process) error {
	for _, p := range processes {
		if err := p.Kill(); err != nil {
			return err
		}
	}
	for _, p := range processes {
		delete(i.waiting, p)
		if err := c.Replace(p, i.WorkerFlags()...); err != nil {
			return err
		}
	}
	return nil
}

// restartPause is the time between the restarts of two coordinators. In that time the first one
// begins to catch up.
const restartPause = time.Second

// restartCoordinators restarts all coordinators one after the other, while training continues.
func (i *injector) restartCoordinators(ctx context.Context, c *local.Cluster) error {
	for index := range c.Coordinators {
		i.restarts = append(i.restarts, index)
	}
	if i.restarting {
		return nil // the restarts in progress continue with these
	}
	i.restarting = true
	return i.restartNextCoordinator(ctx, c)
}

func (i *injector) restartNextCoordinator(ctx context.Context, c *local.Cluster) error {
	if len(i.restarts) == 0 {
		i.restarting = false
		return nil
	}
	if _, err := c.FindLeader(ctx); err != nil {
		return err
	}
	next := c.Coordinators[i.restarts[0]]
	i.restarts = i.restarts[1:]
	if err := i.restartProcesses(c, next); err != nil {
		return err
	}
	c.After(restartPause, func(ctx context.Context) error { return i.restartNextCoordinator(ctx, c) })
	return nil
}

// partitionCoordinator separates a coordinator from the others for a time. Each side suspends the
// connections that it has dialed to the other side.
func partitionCoordinator(c *local.Cluster, target *local.Process, duration time.Duration) {
	index := slices.Index(c.Coordinators, target)
	coordinators, address := slices.Clone(c.Coordinators), c.Addresses[index]
	others := strings.Join(slices.Delete(slices.Clone(c.Addresses), index, index+1), ",")
	send := func(order string) {
		for i, p := range coordinators {
			if i == index {
				p.Send(order + " " + others)
			} else {
				p.Send(order + " " + address)
			}
		}
	}
	send(inject.Partition)
	time.AfterFunc(duration, func() { send(inject.Unite) })
}

// loseDisk kills a coordinator, deletes its data, and starts an empty process at its address.
// loseDisk returns when the empty process is a voting member: until then the cluster cannot lose
// another one.
func (i *injector) loseDisk(ctx context.Context, c *local.Cluster, target *local.Process) error {
	lost, err := awaitVoter(ctx, c, target)
	if err != nil {
		return err
	}
	if err := target.Kill(); err != nil {
		return err
	}
	return replaceDisk(ctx, c, target, lost)
}

// replaceDisk starts a coordinator that has ended with an empty directory. It returns when the
// coordinator votes under a different id than the lost one.
func replaceDisk(ctx context.Context, c *local.Cluster, ended *local.Process, lost string) error {
	address := c.Addresses[slices.Index(c.Coordinators, ended)]
	if err := os.RemoveAll(c.DataDir(ended.Name)); err != nil {
		return err
	}
	if err := c.Replace(ended); err != nil {
		return err
	}
	return c.WaitUntil(ctx, "the coordinator without a disk is a new member", func(info *rpcpb.ClusterResponse) bool {
		id := findVoter(info, address)
		return id != "" && id != lost && len(info.Coordinators) == len(c.Addresses)
	})
}

// awaitVoter returns the id of a coordinator as soon as it has a vote.
func awaitVoter(ctx context.Context, c *local.Cluster, p *local.Process) (id string, err error) {
	address := c.Addresses[slices.Index(c.Coordinators, p)]
	err = c.WaitUntil(ctx, p.Name+" votes", func(info *rpcpb.ClusterResponse) bool {
		id = findVoter(info, address)
		return id != ""
	})
	return id, err
}

// findVoter returns the id of the voter at an address, or an empty text.
func findVoter(info *rpcpb.ClusterResponse, address string) string {
	for _, n := range info.Coordinators {
		if n.Address == address && n.Voter {
			return n.Id
		}
	}
	return ""
}
