// Package client connects workers and the command line to the coordinators. It finds the leader,
// follows it when it changes, and repeats calls within a bound if a repetition is safe.
//
// Begin with DialWithTokenFile.
package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// LeaderTrailer is the trailer in which a coordinator that does not lead names the leader.
const LeaderTrailer = "ringleader-leader"

// ErrNoLeader says that no coordinator led the cluster within the bound. The error contains the
// answer of each coordinator.
var ErrNoLeader = errors.New("no leader found")

// Options contains timeouts. A zero value selects the default.
type Options struct {
	Timeout time.Duration // how long to look for a leader before a call fails; 15 s
	Attempt time.Duration // timeout of one attempt at one coordinator; 3 s
	// Dialer opens connections; nil: TCP.
	Dialer func(ctx context.Context, addr string) (net.Conn, error)
	// Intercept wraps the streams to coordinators; nil: nothing does. Tests set it.
	Intercept grpc.StreamClientInterceptor
	// Learn is called with the coordinators beyond the configured ones, whenever a leader reports
	// a change; optional.
	Learn func(addrs []string)
	// Learned is what Learn has told an earlier client. The client tries learned addresses only if
	// no configured one answers.
	Learned []string
	// ClusterFile is where an attachment remembers its cluster, so that a worker that is started
	// again does not attach to a cluster which a restore has replaced; optional.
	ClusterFile string
}

func (o Options) withDefaults() Options {
	o.Timeout, o.Attempt = cmp.Or(o.Timeout, 15*time.Second), cmp.Or(o.Attempt, 3*time.Second)
	if o.Dialer == nil {
		o.Dialer = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	return o
}

// Client calls the coordinators of one cluster. Several goroutines may use a client.
type Client struct {
	who   *identity.Identity
	o     Options
	addrs []string

	attached atomic.Pointer[grpc.ClientConn] // on which the leader has registered this worker
	checked  atomic.Pointer[grpc.ClientConn] // the last one that has passed checkVersion

	mu      sync.Mutex
	conns   map[string]*grpc.ClientConn
	leader  string // address that last led or was last named as the leader; empty: unknown
	turn    int    // index in addrs of the last address that was tried
	closed  bool
	learned []string // see learnMembers
}

// Dial returns a client for the coordinators at addrs (HOST:PORT). The client connects on its first
// call. Programs of other modules call DialWithTokenFile.
func Dial(addrs []string, who *identity.Identity, o Options) (*Client, error) {
	if err := CheckAddresses(addrs); err != nil {
		return nil, fmt.Errorf("dial coordinators: %w", err)
	}
	c := &Client{who: who, o: o.withDefaults(), addrs: slices.Clone(addrs), conns: map[string]*grpc.ClientConn{}}
	c.learned = c.selectLearned(o.Learned)
	return c, nil
}

// CheckAddresses returns an error if there is no address, or if an address is not HOST:PORT.
func CheckAddresses(addrs []string) error {
	if len(addrs) == 0 {
		return errors.New("no address is given, want HOST:PORT")
	}
	for _, a := range addrs {
		if err := checkAddress(a); err != nil {
			return err
		}
	}
	return nil
}

func checkAddress(a string) error {
	host, port, err := net.SplitHostPort(a)
	if err != nil || host == "" || port == "" {
		return fmt.Errorf("address %q: want HOST:PORT", a)
	}
	return nil
}

// Close ends all connections. Calls in progress fail.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	var errs []error
	for a, conn := range c.conns {
		errs = append(errs, conn.Close())
		delete(c.conns, a)
	}
	return errors.Join(errs...)
}

// Submit submits a job. If the request has no key, Submit adds a random key, so that a retry cannot
// submit the job twice.
func (c *Client) Submit(ctx context.Context, req *rpcpb.SubmitJobRequest) (*rpcpb.JobInfo, error) {
	out, err := c.SubmitOnce(ctx, req)
	return out.GetJob(), err
}

// SubmitOnce is Submit, and also reports whether the key had submitted the job before.
func (c *Client) SubmitOnce(ctx context.Context, req *rpcpb.SubmitJobRequest) (*rpcpb.SubmitJobResponse, error) {
	if req.Key == "" {
		req = proto.CloneOf(req)
		req.Key = rand.Text()
	}
	return callLeader(ctx, c, "submit job", rpcpb.CoordinatorServiceClient.SubmitJob, req)
}

// List returns all jobs, oldest first, without their histories.
func (c *Client) List(ctx context.Context) ([]*rpcpb.JobInfo, error) {
	out, err := c.ListPage(ctx, &rpcpb.ListJobsRequest{})
	return out.GetJobs(), err
}

// ListPage returns the jobs that a request selects, without their histories.
func (c *Client) ListPage(ctx context.Context, req *rpcpb.ListJobsRequest) (*rpcpb.ListJobsResponse, error) {
	return callLeader(ctx, c, "list jobs", rpcpb.CoordinatorServiceClient.ListJobs, req)
}

// Get returns the present state of a job. This and the other calls about a job take its id or its
// key.
func (c *Client) Get(ctx context.Context, id string) (*rpcpb.JobInfo, error) {
	out, err := callLeader(ctx, c, "get job "+id, rpcpb.CoordinatorServiceClient.GetJob, &rpcpb.GetJobRequest{Id: id})
	return out.GetJob(), err
}

// GetCurve returns the present state of a job, and the steps that the leader remembers.
func (c *Client) GetCurve(ctx context.Context, id string) (*rpcpb.GetJobResponse, error) {
	return callLeader(ctx, c, "get job "+id, rpcpb.CoordinatorServiceClient.GetJob,
		&rpcpb.GetJobRequest{Id: id, Curve: true})
}

// Control pauses, resumes or cancels a job. Repeating an action is no error.
func (c *Client) Control(ctx context.Context, id string, action rpcpb.JobAction) (*rpcpb.JobInfo, error) {
	out, err := callLeader(ctx, c, "control job "+id, rpcpb.CoordinatorServiceClient.ControlJob,
		&rpcpb.ControlJobRequest{Id: id, Action: action})
	return out.GetJob(), err
}

// Retry queues a failed or cancelled job again. The job continues from its newest checkpoint. Other
// jobs stay as they are.
func (c *Client) Retry(ctx context.Context, id string) (*rpcpb.JobInfo, error) {
	out, err := callLeader(ctx, c, "retry job "+id, rpcpb.CoordinatorServiceClient.RetryJob,
		&rpcpb.RetryJobRequest{Id: id})
	return out.GetJob(), err
}

// Change changes fields of "how" of a job that has not ended, as in "how.priority=5".
func (c *Client) Change(ctx context.Context, id string, assignments ...string) (*rpcpb.JobInfo, error) {
	out, err := callLeader(ctx, c, "change job "+id, rpcpb.CoordinatorServiceClient.ChangeJob,
		&rpcpb.ChangeJobRequest{Id: id, Assignments: assignments})
	return out.GetJob(), err
}

// SetQueue creates a queue, or replaces the queue with this name.
func (c *Client) SetQueue(ctx context.Context, q *rpcpb.Queue) error {
	_, err := callLeader(ctx, c, "set queue "+q.GetName(), rpcpb.CoordinatorServiceClient.ChangeQueue,
		&rpcpb.ChangeQueueRequest{Queue: q})
	return err
}

// DeleteQueue deletes a queue without unfinished jobs.
func (c *Client) DeleteQueue(ctx context.Context, name string) error {
	_, err := callLeader(ctx, c, "delete queue "+name, rpcpb.CoordinatorServiceClient.ChangeQueue,
		&rpcpb.ChangeQueueRequest{Queue: &rpcpb.Queue{Name: name}, Delete: true})
	return err
}

// ListQueues returns the queues. The default queue, which has no name, is the first.
func (c *Client) ListQueues(ctx context.Context) ([]*rpcpb.Queue, error) {
	out, err := callLeader(ctx, c, "list queues", rpcpb.CoordinatorServiceClient.ListQueues, &rpcpb.ListQueuesRequest{})
	return out.GetQueues(), err
}

// Cluster describes the cluster as the leader sees it.
func (c *Client) Cluster(ctx context.Context) (*rpcpb.ClusterResponse, error) {
	return callLeader(ctx, c, "describe cluster", describeAsLeader, &rpcpb.ClusterRequest{})
}

// describeAsLeader is the method Cluster, for which a coordinator that does not lead is no answer.
func describeAsLeader(
	s rpcpb.CoordinatorServiceClient, ctx context.Context, req *rpcpb.ClusterRequest, o ...grpc.CallOption,
) (*rpcpb.ClusterResponse, error) {
	out, err := s.Cluster(ctx, req, o...)
	if err == nil && out.LeaderId != out.SelfId {
		return nil, &redirect{to: out.LeaderAddress}
	}
	return out, err
}

// ClusterAt describes the cluster as one coordinator sees it, also if that coordinator does not
// lead. It makes one attempt.
func (c *Client) ClusterAt(ctx context.Context, addr string) (*rpcpb.ClusterResponse, error) {
	return c.requestCluster(ctx, addr, &rpcpb.ClusterRequest{})
}

func (c *Client) requestCluster(ctx context.Context, addr string, req *rpcpb.ClusterRequest) (*rpcpb.ClusterResponse, error) {
	conn, err := c.connectionTo(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.o.Attempt)
	defer cancel()
	out, err := rpcpb.NewCoordinatorServiceClient(conn).Cluster(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("describe cluster at %s: %w", addr, explainError(err))
	}
	return out, nil
}

// AddCoordinator asks the leader to admit a new node.
func (c *Client) AddCoordinator(ctx context.Context, id, addr string) error {
	return c.RequestAdmission(ctx, &rpcpb.AddCoordinatorRequest{Id: id, Address: addr})
}

// RequestAdmission is AddCoordinator with all fields of the request.
func (c *Client) RequestAdmission(ctx context.Context, req *rpcpb.AddCoordinatorRequest) error {
	_, err := callLeader(ctx, c, "add coordinator "+req.Address, rpcpb.CoordinatorServiceClient.AddCoordinator, req)
	return err
}

// RemoveCoordinator asks the leader to remove a stopped node. A repeated call returns NotFound if
// the first call succeeded and its answer was lost.
func (c *Client) RemoveCoordinator(ctx context.Context, addr string) error {
	_, err := callLeader(ctx, c, "remove coordinator "+addr,
		rpcpb.CoordinatorServiceClient.RemoveCoordinator, &rpcpb.RemoveCoordinatorRequest{Address: addr})
	return err
}

// ListTokens returns the tokens that people have used lately, and the revoked ones.
func (c *Client) ListTokens(ctx context.Context) ([]*rpcpb.TokenInfo, error) {
	out, err := callLeader(ctx, c, "list tokens", rpcpb.CoordinatorServiceClient.ListTokens, &rpcpb.ListTokensRequest{})
	return out.GetTokens(), err
}

// RevokeToken revokes a person's token. The name is for lists, and may be empty.
func (c *Client) RevokeToken(ctx context.Context, serial, name string) error {
	_, err := callLeader(ctx, c, "revoke token "+serial, rpcpb.CoordinatorServiceClient.RevokeToken,
		&rpcpb.RevokeTokenRequest{Serial: serial, Name: name})
	return err
}

// Drain tells an attached worker to leave its gang after its step and to end.
func (c *Client) Drain(ctx context.Context, worker string) error {
	_, err := callLeader(ctx, c, "drain worker "+worker, rpcpb.CoordinatorServiceClient.DrainWorker,
		&rpcpb.DrainWorkerRequest{Id: worker})
	return err
}

// connectionTo returns the connection to an address and creates it on the first call.
func (c *Client) connectionTo(addr string) (*grpc.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errors.New("coordinator client is closed")
	}
	if conn := c.conns[addr]; conn != nil {
		return conn, nil
	}
	conn, err := c.newConnection(addr, identity.Coordinator)
	if err != nil {
		return nil, fmt.Errorf("dial coordinator %s: %w", addr, err)
	}
	c.conns[addr] = conn
	return conn, nil
}

func (c *Client) newConnection(addr string, server identity.Role) (*grpc.ClientConn, error) {
	opts := append(c.who.DialOptions(server),
		grpc.WithNoProxy(),
		grpc.WithContextDialer(c.o.Dialer),
		grpc.WithStreamInterceptor(c.o.Intercept),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		// The default wait of gRPC between attempts is longer than an election.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: .2, MaxDelay: 500 * time.Millisecond,
			},
			MinConnectTimeout: time.Second,
		}))
	return grpc.NewClient(targetScheme+addr, opts...)
}

const (
	maxMessage   = 64 << 20
	targetScheme = "passthrough:///" // gRPC does not resolve the address
)

// closeStaleConnections closes connections to former leaders that are not among the configured
// or learned addresses.
func (c *Client) closeStaleConnections() {
	for a, conn := range c.conns {
		if a != c.leader && !slices.Contains(c.addrs, a) && !slices.Contains(c.learned, a) {
			_ = conn.Close() // a call that still uses the connection is repeated
			delete(c.conns, a)
		}
	}
}

// String names the coordinators.
func (c *Client) String() string { return "coordinators " + strings.Join(c.addrs, ", ") }
