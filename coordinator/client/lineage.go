package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// After a restore, the same addresses may lead to two clusters. A worker remembers its own, and
// tells each leader. It moves to a restored cluster only while its own does not work, and never
// moves back. If either side does not know its lineage, any leader takes the worker.

// A leader's refusals. With their code, a worker goes on to look for another leader.
var (
	errPredecessor = status.Error(codes.Aborted, "a restore has replaced its cluster, and this worker belongs to the restored one")
	errSuccessor   = status.Error(codes.Aborted, "it was restored from a backup, and this worker's own cluster may still work")
)

// maxPredecessors bounds what a worker remembers.
const maxPredecessors = 100

// CheckLineage returns the status with which the leader of a cluster refuses a worker, or nil.
func CheckLineage(cluster *rpcpb.Lineage, worker *rpcpb.Register) error {
	switch {
	case cluster.GetId() == worker.Lineage.GetId():
	case slices.Contains(worker.Lineage.GetPredecessors(), cluster.GetId()):
		return errPredecessor
	case areRelated(cluster, worker.Lineage) && !worker.ClusterFailed:
		return errSuccessor
	}
	return nil
}

// areRelated reports whether a cluster was restored from a worker's, or from a predecessor of it.
func areRelated(cluster, worker *rpcpb.Lineage) bool {
	return slices.ContainsFunc(cluster.GetPredecessors(), func(id string) bool {
		return id == worker.GetId() || slices.Contains(worker.GetPredecessors(), id)
	})
}

// lineageMemory is what a worker knows of its cluster.
type lineageMemory struct {
	file string // see Options.ClusterFile

	mu        sync.Mutex
	own       *rpcpb.Lineage // nil: unknown
	isInFile  bool           // so the file's removal is the operator's wish
	hasFailed bool           // the cluster was found not to work since the last registration
}

// lineageFile is the content of Options.ClusterFile.
type lineageFile struct {
	Cluster  string   `json:"cluster"`
	Replaced []string `json:"replaced,omitempty"`
}

// introduce returns a registration with the lineage. It reads the file each time, so that removing
// the file takes effect without a restart. A file that cannot be read changes nothing.
func (m *lineageMemory) introduce(r *rpcpb.Register) *rpcpb.Register {
	m.mu.Lock()
	defer m.mu.Unlock()
	text, err := os.ReadFile(m.file)
	var stored lineageFile
	switch {
	case errors.Is(err, fs.ErrNotExist) && m.isInFile:
		m.own = nil
		m.isInFile = false
	case err == nil && m.own == nil && json.Unmarshal(text, &stored) == nil:
		m.own = &rpcpb.Lineage{Id: stored.Cluster, Predecessors: stored.Replaced}
		m.isInFile = true
	}
	introduced := &rpcpb.Register{Lineage: m.own, ClusterFailed: m.hasFailed}
	proto.Merge(introduced, r)
	return introduced
}

// remember records the cluster of the leader that has registered the worker. The predecessors also
// include a sibling that the worker leaves: one backup may be restored twice.
func (m *lineageMemory) remember(cluster *rpcpb.Lineage) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hasFailed = false
	if cluster.GetId() == "" || cluster.Id == m.own.GetId() {
		return nil
	}
	replaced := slices.Clone(m.own.GetPredecessors())
	added := slices.Clone(cluster.Predecessors)
	if areRelated(cluster, m.own) {
		added = append(added, m.own.Id)
	}
	for _, id := range added {
		if !slices.Contains(replaced, id) {
			replaced = append(replaced, id)
		}
	}
	replaced = replaced[max(0, len(replaced)-maxPredecessors):]
	m.own = &rpcpb.Lineage{Id: cluster.Id, Predecessors: replaced}
	if m.file == "" {
		return nil
	}
	text, _ := json.Marshal(lineageFile{cluster.Id, replaced}) // texts always have JSON
	err := atomicfile.WriteFile(m.file, text, 0o666)
	m.isInFile = err == nil
	return err
}

// followRefusal acts on the error with which a stream has ended, and adds the remedy if it has one.
func (a *Attachment) followRefusal(ctx context.Context, err error) error {
	m := &a.lineage
	is := func(refusal error) bool {
		return proto.Equal(status.Convert(err).Proto(), status.Convert(refusal).Proto())
	}
	switch {
	case is(errPredecessor) && m.file != "":
		return fmt.Errorf("%w; if the restore was a mistake, stop the restored coordinators and remove %s", err, m.file)
	case is(errSuccessor):
		m.mu.Lock()
		defer m.mu.Unlock()
		m.hasFailed = !a.c.findsQuorum(ctx, m.own.GetId())
	}
	return err
}

// findsQuorum reports whether a cluster has a leader, or enough voters that answer to elect one.
func (c *Client) findsQuorum(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, c.o.Attempt/3)
	defer cancel()
	addrs := slices.Concat(c.addrs, c.listLearned())
	answers := make(chan *rpcpb.GetQuorumResponse, len(addrs))
	for _, addr := range addrs {
		go func() { answers <- c.askForQuorum(ctx, addr) }()
	}
	nodes := map[string]*rpcpb.GetQuorumResponse{} // by their own ids
	for range addrs {
		// A node that has just restarted may not have applied the entry with its cluster's id yet.
		if r := <-answers; r != nil && (r.ClusterId == id || r.ClusterId == "") {
			nodes[r.SelfId] = r
		}
	}
	for _, node := range nodes {
		answering := 0
		for _, voter := range node.Voters {
			if nodes[voter] != nil {
				answering++
			}
		}
		if node.KnowsLeader || 2*answering > len(node.Voters) {
			return true
		}
	}
	return false
}

// askForQuorum returns a coordinator's answer, or nil. It uses a new connection, since the known
// one may still be backing off from an earlier failure.
func (c *Client) askForQuorum(ctx context.Context, addr string) *rpcpb.GetQuorumResponse {
	conn, err := c.newConnection(addr, identity.Coordinator)
	if err != nil {
		return nil
	}
	defer conn.Close()
	answer, _ := rpcpb.NewQuorumServiceClient(conn).GetQuorum(ctx, &rpcpb.GetQuorumRequest{})
	return answer
}
