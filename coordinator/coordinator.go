package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/gate"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Coordinator is one running node.
type Coordinator struct {
	cfg   Config
	addr  string // advertised address
	disk  *disk
	fsm   *fsm
	raft  *raft.Raft
	gate  *gate.Gate
	guard *identity.Guard
	net   *transport
	// present addresses of nodes that have moved
	moved      addressBook
	entering   sync.Mutex // held by enterAddress
	candidates candidates // nodes that wait for a vote, if this node leads
	replaced   replacedNodes
	grpc       *grpc.Server
	ask        *client.Client // calls the other coordinators

	queueWait prometheus.Histogram // see newQueueWait

	changed *broadcast                 // notified when the state or the leader's knowledge changes
	leading atomic.Pointer[leadership] // nil while this node does not lead or is not ready to lead

	ctx     context.Context
	cancel  context.CancelCauseFunc
	running sync.WaitGroup // assembleCluster and the gRPC server
	leads   sync.WaitGroup // leadTerms
	once    sync.Once
	closed  error
}

const cachedEntries = 64 // of Raft's log, in memory

// Start runs a coordinator until Close or a fatal error (Done). It returns when the node serves,
// even if there is no leader yet.
func Start(cfg Config) (*Coordinator, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("start coordinator: %w", err)
	}
	c := &Coordinator{cfg: cfg.withDefaults(), changed: newBroadcast(), queueWait: newQueueWait()}
	c.candidates.asked, c.moved.byID = map[string]time.Time{}, map[string]notedAddress{}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	if err := c.startParts(); err != nil {
		if closed := c.Close(); !errors.Is(closed, err) { // Close repeats a fatal error
			err = errors.Join(err, closed)
		}
		return nil, fmt.Errorf("start coordinator: %w", err)
	}
	return c, nil
}

func (c *Coordinator) startParts() error {
	logger := raftLogger(c.cfg.Log)
	var err error
	if c.disk, err = openDisk(c.cfg.Dir, logger, c.cfg.disk); err != nil {
		return err
	}
	for _, damage := range c.disk.mended {
		c.cfg.Log.Warn("mended the directory from its other files; nothing was lost, but check the disk", "damage", damage)
	}
	c.disk.log.fatal = c.cancel
	l, err := c.cfg.Listen(c.cfg.Bind)
	if err != nil {
		return fmt.Errorf("listen on %s: %w", c.cfg.Bind, err)
	}
	c.addr = resolveAdvertised(c.cfg, l.Addr())
	who, err := c.cfg.Keys.Coordinator(c.disk.id)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	c.guard = identity.NewGuard(c.cfg.Log, c.findStanding)
	c.gate = gate.New(l, address(c.addr), who, admits, c.guard)
	c.net = newTransport(streams{Listener: c.gate.Listener(identity.Raft), who: who, dial: c.cfg.Dial},
		&c.moved, 5*c.cfg.Raft.Heartbeat, logger)
	c.fsm = newFSM(c.changed, c.cancel)
	guarded := &termGuard{checkedLog: checkedLog{c.disk.log}}
	// Raft reads the newest entry before each message to a follower.
	entries, err := raft.NewLogCache(cachedEntries, guarded)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	err = catchDamage(c.cfg.Dir, func() (err error) {
		c.raft, err = raft.NewRaft(c.raftConfig(logger), c.fsm, entries, guarded, c.disk.snapshots, c.net)
		return err
	})
	if err != nil {
		return fmt.Errorf("start raft in %s: %w", c.cfg.Dir, err)
	}
	if err := guarded.findFailure(); err != nil {
		return err
	}
	c.ask, err = client.Dial(c.otherAddresses(), who, client.Options{Dialer: c.cfg.Dial, Attempt: time.Second})
	if err != nil {
		return err
	}
	c.serveGRPC(who)
	c.leads.Go(c.leadTerms)
	c.running.Go(c.assembleCluster)
	c.running.Go(c.compareFlags)
	c.running.Go(c.watchOtherClusters)
	c.running.Go(c.adaptElections)
	c.cfg.Log.Info("coordinator serves", "address", c.addr, "id", c.disk.id)
	return nil
}

// resolveAdvertised returns the advertised address. Port 0 is replaced by the port that was bound.
func resolveAdvertised(cfg Config, bound net.Addr) string {
	host, port, err := net.SplitHostPort(cfg.advertisedAddress())
	if err != nil || port != "0" {
		return cfg.advertisedAddress()
	}
	_, port, err = net.SplitHostPort(bound.String())
	if err != nil {
		return cfg.advertisedAddress()
	}
	return net.JoinHostPort(host, port)
}

// otherAddresses returns the addresses of the other coordinators, or else the node's own address.
func (c *Coordinator) otherAddresses() []string {
	var out []string
	known := slices.Concat(c.cfg.Peers, c.cfg.Join)
	for _, s := range c.members() {
		if string(s.ID) != c.disk.id { // this node's own entry may have an old address
			known = append(known, string(s.Address))
		}
	}
	for _, a := range known {
		if a != c.addr && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	if len(out) == 0 {
		return []string{c.addr}
	}
	return out
}

// admits lists the roles that may speak each protocol at a coordinator's port.
var admits = map[string][]identity.Role{
	identity.Raft: {identity.Coordinator},
	identity.GRPC: {identity.Coordinator, identity.Worker, identity.Viewer, identity.Submitter, identity.Admin},
}

func (c *Coordinator) serveGRPC(who *identity.Identity) {
	options := append(who.ServerOptions(c.guard, admits[identity.GRPC]...), hideCredentials()...)
	c.grpc = grpc.NewServer(append(options,
		grpc.ChainUnaryInterceptor(c.announceMembers),
		grpc.MaxRecvMsgSize(4<<20),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: 5 * time.Minute, Time: 10 * time.Second, Timeout: 5 * time.Second,
		}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: 5 * time.Second, PermitWithoutStream: true,
		}),
	)...)
	rpcpb.RegisterCoordinatorServiceServer(c.grpc, &service{c: c})
	rpcpb.RegisterDrainServiceServer(c.grpc, &drainService{service: service{c: c}})
	rpcpb.RegisterQuorumServiceServer(c.grpc, &quorumService{c: c})
	rpcpb.RegisterPruneServiceServer(c.grpc, &pruneService{jobs: &service{c: c}})
	rpcpb.RegisterDemandServiceServer(c.grpc, &demandService{service: service{c: c}})
	rpcpb.RegisterAdmissionServiceServer(c.grpc, &admissionService{jobs: &service{c: c}})
	rpcpb.RegisterStoreServiceServer(c.grpc, &storeService{jobs: &service{c: c}})
	rpcpb.RegisterUpkeepServiceServer(c.grpc, &upkeepService{jobs: &service{c: c}})
	rpcpb.RegisterSecretServiceServer(c.grpc, &secretService{jobs: &service{c: c}})
	projects := newProjectService(&c.cfg)
	rpcpb.RegisterProjectServiceServer(c.grpc, projects)
	rpcpb.RegisterProjectDownloadServiceServer(c.grpc, projects)
	c.running.Go(func() {
		if err := c.grpc.Serve(c.gate.Listener(identity.GRPC)); err != nil && c.ctx.Err() == nil {
			c.cancel(fmt.Errorf("serve gRPC: %w", err))
		}
	})
}

// Addr returns the advertised address.
func (c *Coordinator) Addr() string { return c.addr }

// Leading reports whether the node leads and has applied its whole log.
func (c *Coordinator) Leading() bool { return c.leading.Load() != nil }

// KnowsLeader reports whether the node leads or follows a leader.
func (c *Coordinator) KnowsLeader() bool {
	addr, _ := c.raft.LeaderWithID()
	return addr != ""
}

// Done returns a channel that is closed when the node has stopped or cannot continue. Close then
// returns the reason.
func (c *Coordinator) Done() <-chan struct{} { return c.ctx.Done() }

var errClosed = errors.New("closed")

// closeLimit bounds Close. A disk or a network file system may never answer. The log survives the
// end of the process at any moment.
const closeLimit = 10 * time.Second

// Close stops the node. A leader first hands over its leadership. Close returns the error that
// stopped the node, if there was one.
func (c *Coordinator) Close() error {
	c.once.Do(func() {
		stopped := make(chan error, 1)
		go func() { stopped <- c.stopParts() }()
		select {
		case c.closed = <-stopped:
		case <-time.After(closeLimit):
			c.closed = fmt.Errorf("stop coordinator: not within %v: the disk of %s may be stuck", closeLimit, c.cfg.Dir)
		}
	})
	return c.closed
}

func (c *Coordinator) stopParts() error {
	if c.leading.Load() != nil {
		if err := c.raft.LeadershipTransfer().Error(); err != nil {
			c.cfg.Log.Debug("leadership was not handed over", "error", err)
		}
	}
	c.cancel(errClosed)
	var errs []error
	if c.grpc != nil {
		c.grpc.Stop()
	}
	if c.ask != nil {
		errs = append(errs, c.ask.Close())
	}
	// Raft never answers entries that its shutdown finds on their way to the state (raft v1.8.0).
	// So the leader's loop gets its answers first.
	c.leads.Wait()
	if c.raft != nil {
		errs = append(errs, c.raft.Shutdown().Error())
	}
	if c.net != nil {
		c.net.CloseStreams()
		errs = append(errs, c.net.Close())
	}
	if c.gate != nil {
		errs = append(errs, c.gate.Close())
	}
	c.running.Wait()
	if c.disk != nil {
		errs = append(errs, c.disk.close())
	}
	if cause := context.Cause(c.ctx); !errors.Is(cause, errClosed) {
		errs = append(errs, cause)
	}
	return errors.Join(errs...)
}

// address is the advertised address of this node.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
