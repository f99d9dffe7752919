// Package local runs coordinators and workers as child processes on this machine, and one job on
// them. `ringleader local`, `ringleader demo` and the packages below lab use it.
package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// StartLimit bounds how long the processes of a cluster may take to connect to one another.
const StartLimit = 60 * time.Second

// Config describes the processes of a cluster.
type Config struct {
	Dir     string // data of the processes; New empties the directory, Stop removes it
	Logs    string // directory of the log files, one for each process
	Program string // binary of ringleader; empty: the program of this process
	Device  string // of all workers: cpu or cuda
	GPUs    int    // of this machine; 0: all workers use the first one
	ISA     string // cap on the workers' instruction set; empty: no cap
	Lanes   int    // --lanes of the workers; 0: the default

	OnlyPrograms  bool          // the workers leave their GPUs to a program
	NeedsKernels  bool          // a worker ends if the kernels cannot run on its GPU
	Hang          time.Duration // how.deadlines.hang, which may extend device.FirstUseLimit
	RaftHeartbeat time.Duration // --raft-heartbeat of the coordinators; 0: the default
	RingClear     bool          // --ring-encryption off of the coordinators
	RingTransport string        // --ring-transport of the coordinators; empty: the default
	Environment   []string      // further variables of the processes, NAME=VALUE
	// Lab starts the processes as `ringleader lab coordinator` and `ringleader lab worker`. They
	// can inject faults into themselves.
	Lab bool
	// Run is the directory whose StateFile says failed if this process is killed; empty: none.
	Run string
	// Lender has interpreters for the workers of a job with a program. It may be nil.
	Lender *program.Lender
}

// Cluster is a set of coordinators and workers on loopback. One goroutine calls its methods.
type Cluster struct {
	Coordinators []*Process
	Workers      []*Process // in the order in which they were first started
	Addresses    []string   // of the coordinators
	Keys         *identity.Keyring
	Client       *client.Client

	config    Config
	tokenFile string
	messages  chan Message
	calls     chan func(context.Context) error // see After
	stopped   chan struct{}                    // closed by Stop: messages has no reader any more
	loading   atomic.Pointer[Message]          // the latest eventLoading; nil: none
}

// New prepares a cluster without processes. New removes what a killed cluster left in config.Dir,
// since coordinators would continue the jobs that they find there.
func New(config Config) (*Cluster, error) {
	if err := os.RemoveAll(config.Dir); err != nil {
		return nil, fmt.Errorf("remove data of an earlier cluster: %w", err)
	}
	for _, d := range []string{config.Dir, config.Logs} {
		if err := atomicfile.MkdirAll(d, 0o777); err != nil {
			return nil, err
		}
	}
	c := &Cluster{config: config, tokenFile: filepath.Join(config.Dir, "token"),
		messages: make(chan Message, 256), calls: make(chan func(context.Context) error), stopped: make(chan struct{})}
	if err := identity.CreateFile(c.tokenFile); err != nil {
		return nil, err
	}
	var err error
	c.Keys, err = identity.Open(c.tokenFile, slog.New(slog.DiscardHandler))
	return c, err
}

// TokenFile returns the path of the file with the cluster key. Programs outside of the cluster need
// the file.
func (c *Cluster) TokenFile() string { return c.tokenFile }

// Start starts coordinators and workers, and returns when all workers are attached to a leader.
// workerFlags are additional flags of each worker.
func (c *Cluster) Start(ctx context.Context, coordinators, workers int, workerFlags ...string) (err error) {
	if err := c.startCoordinators(coordinators); err != nil {
		return err
	}
	for range workers {
		if _, err := c.StartWorker(workerFlags...); err != nil {
			return err
		}
	}
	who, err := c.Keys.Person("ringleader")
	if err != nil {
		return err
	}
	if c.Client, err = client.Dial(c.Addresses, who, client.Options{Timeout: StartLimit}); err != nil {
		return err
	}
	var noLeader error
	err = c.pollWhileLoading(ctx, fmt.Sprintf("%d workers attached", workers), func(ctx context.Context) (bool, error) {
		if err := c.checkAlive(); err != nil {
			return false, err
		}
		// The client looks for a leader until the context ends, and processes may end meanwhile.
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		info, err := c.Client.Cluster(ctx)
		noLeader = err
		return err == nil && countAttached(info) == workers, nil
	})
	if err != nil && noLeader != nil && !errors.Is(err, errEnded) {
		err = fmt.Errorf("%w; %w", err, noLeader)
	}
	return exitcode.With(exitcode.Unreachable, err)
}

func countAttached(info *rpcpb.ClusterResponse) (n int) {
	for _, w := range info.GetWorkers() {
		if w.Attached {
			n++
		}
	}
	return n
}

// checkAlive returns an error if a process has ended.
func (c *Cluster) checkAlive() error {
	for _, p := range slices.Concat(c.Coordinators, c.Workers) {
		if !p.Alive() {
			return p.unexpectedEnd()
		}
	}
	return nil
}

// startCoordinators starts n coordinators on free loopback ports.
func (c *Cluster) startCoordinators(n int) error {
	addresses, err := loopback.FreeAddresses(n)
	if err != nil {
		return err
	}
	c.Addresses = addresses
	for i := range addresses {
		p, err := c.startCoordinator(i)
		if err != nil {
			return err
		}
		c.Coordinators = append(c.Coordinators, p)
	}
	return nil
}

// startCoordinator starts the coordinator of an index. The process continues with the data that an
// earlier process of the same index left.
func (c *Cluster) startCoordinator(i int) (*Process, error) {
	name := fmt.Sprintf("coordinator-%d", i)
	args := []string{"coordinator", "--data-dir", c.DataDir(name), "--bind", c.Addresses[i],
		"--peers", strings.Join(c.Addresses, ","), "--token-file", c.tokenFile}
	if c.config.RaftHeartbeat > 0 {
		args = append(args, "--raft-heartbeat", c.config.RaftHeartbeat.String())
	}
	if c.config.RingClear {
		args = append(args, "--ring-encryption", "off")
	}
	// The default is left out, since Program may be a version without the flag.
	if t := c.config.RingTransport; t != "" && t != client.RingAuto {
		args = append(args, "--ring-transport", t)
	}
	p, err := c.startProcess(name, args)
	if err == nil && c.config.Run != "" {
		p.Send(orderWatch + " " + strconv.Quote(c.config.Run))
	}
	return p, err
}

// StartWorker starts one more worker with additional flags.
func (c *Cluster) StartWorker(flags ...string) (*Process, error) {
	p, err := c.startWorker(len(c.Workers), flags)
	if err == nil {
		c.Workers = append(c.Workers, p)
	}
	return p, err
}

// deviceOf returns the device of worker i. If there are several GPUs, the workers share them.
func (c *Cluster) deviceOf(i int) string {
	if c.config.Device == "cuda" && c.config.GPUs > 0 {
		return fmt.Sprintf("cuda:%d", i%c.config.GPUs)
	}
	return c.config.Device
}

func (c *Cluster) startWorker(i int, flags []string) (*Process, error) {
	name := fmt.Sprintf("worker-%d", i)
	args := []string{
		"worker", "--coordinators", strings.Join(c.Addresses, ","), "--device", c.deviceOf(i), "--id", name,
		"--dir", c.DataDir(name), "--cache", filepath.Join(c.config.Dir, "cache"), "--token-file",
		c.tokenFile, "--sandbox", "off", // the program is the user's own
	}
	if c.config.Device != "cuda" { // beside a GPU, only the job's program has a use for the limit
		args = append(args, "--isa", c.config.ISA)
	}
	if !c.config.NeedsKernels || c.config.Device != "cuda" {
		args = append(args, "--allow-programs")
	}
	if c.config.OnlyPrograms && c.config.Device == "cuda" {
		args = append(args, "--only-programs")
	}
	if c.config.Lanes > 0 {
		args = append(args, "--lanes", fmt.Sprint(c.config.Lanes))
	}
	if self, err := user.Current(); err == nil {
		args = append(args, "--program-user", self.Username)
	}
	lender, err := c.config.Lender.Connect(i)
	if err != nil {
		return nil, err
	}
	if lender == nil {
		return c.startProcess(name, append(args, flags...))
	}
	defer lender.Close() // the process has its own descriptor
	args = append(args, "--lender-fd", "3")
	return c.startProcess(name, append(args, flags...), lender)
}

// Replace starts a new process in the place of one that has ended. The new process has the same
// name, address and data. workerFlags are additional flags if the process is a worker.
// After an error the ended process keeps its place.
func (c *Cluster) Replace(ended *Process, workerFlags ...string) error {
	if i := slices.Index(c.Coordinators, ended); i >= 0 {
		p, err := c.startCoordinator(i)
		c.Coordinators[i] = cmp.Or(p, ended)
		return err
	}
	i := slices.Index(c.Workers, ended)
	p, err := c.startWorker(i, workerFlags)
	c.Workers[i] = cmp.Or(p, ended)
	return err
}

// DataDir returns the directory with the data of a process.
func (c *Cluster) DataDir(process string) string { return filepath.Join(c.config.Dir, process) }

// Messages returns the channel of what the processes report. The owner of the cluster must receive
// from the channel until Stop.
func (c *Cluster) Messages() <-chan Message { return c.messages }

// After has the goroutine that owns the cluster call f after a delay. Plan.Run does so; f is
// dropped if the cluster is stopped before.
func (c *Cluster) After(delay time.Duration, f func(context.Context) error) {
	time.AfterFunc(delay, func() {
		select {
		case c.calls <- f:
		case <-c.stopped:
		}
	})
}

// FindLeader waits until a coordinator leads, and returns its process.
func (c *Cluster) FindLeader(ctx context.Context) (*Process, error) {
	address := ""
	if err := c.WaitUntil(ctx, "a leader", func(info *rpcpb.ClusterResponse) bool { address = info.LeaderAddress; return true }); err != nil {
		return nil, fmt.Errorf("find the leader: %w", err)
	}
	i := slices.Index(c.Addresses, address)
	if i < 0 {
		return nil, fmt.Errorf("find the leader: no coordinator has the address %q", address)
	}
	return c.Coordinators[i], nil
}

// WaitUntil waits until ok accepts the leader's description of the cluster. condition describes ok
// in the error text.
func (c *Cluster) WaitUntil(ctx context.Context, condition string, ok func(*rpcpb.ClusterResponse) bool) error {
	return c.pollWhileLoading(ctx, condition, func(ctx context.Context) (bool, error) {
		info, err := c.Client.Cluster(ctx)
		return err == nil && ok(info), nil // an error: the leader may have been killed
	})
}

// Stop ends all processes, workers first, and removes their data. Stop returns when the processes
// have ended.
func (c *Cluster) Stop() error {
	close(c.stopped)
	var err error
	if c.Client != nil {
		err = c.Client.Close()
	}
	stopProcesses(c.Workers)
	stopProcesses(c.Coordinators)
	return errors.Join(err, os.RemoveAll(c.config.Dir))
}

func stopProcesses(group []*Process) {
	var all sync.WaitGroup
	for _, p := range group {
		all.Go(p.stop)
	}
	all.Wait()
}
