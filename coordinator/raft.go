package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

func (c *Coordinator) raftConfig(logger hclog.Logger) *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(c.disk.id)
	r.HeartbeatTimeout, r.ElectionTimeout = c.cfg.Raft.Heartbeat, c.cfg.Raft.Election
	r.LeaderLeaseTimeout, r.CommitTimeout = c.cfg.Raft.Lease, c.cfg.Raft.Commit
	r.SnapshotThreshold, r.TrailingLogs = c.cfg.Raft.Snapshot, c.cfg.Raft.Snapshot
	r.SnapshotInterval = cmp.Or(c.cfg.compactEvery, 30*time.Second)
	r.Logger = logger
	// A node that was removed from the cluster keeps running, because a move removes it too.
	r.ShutdownOnRemove = false
	return r
}

// errNotLeader says that this node does not lead, or lost its leadership. The proposal may still be
// committed.
var errNotLeader = errors.New("this coordinator does not lead")

// proposeAll appends commands to the log, in any order, and waits until they are applied here. Raft
// writes entries to the disk together only if their callers wait at the same time.
func (c *Coordinator) proposeAll(cmds ...*logpb.Command) ([]applied, error) {
	out, errs := make([]applied, len(cmds)), make([]error, len(cmds))
	var wg sync.WaitGroup
	for i, cmd := range cmds {
		wg.Go(func() { out[i], errs[i] = c.propose(cmd) })
	}
	wg.Wait()
	return out, cmp.Or(errs...)
}

// propose appends a command to the log and waits until the command is applied here.
func (c *Coordinator) propose(cmd *logpb.Command) (applied, error) {
	if cmd.TimeMs == 0 {
		cmd.TimeMs = c.cfg.Now().UnixMilli()
	}
	cmd.Typed = true
	entry, err := state.Encode(cmd)
	if err != nil {
		return applied{}, err
	}
	f := c.raft.Apply(entry, time.Second)
	if err := f.Error(); err != nil {
		return applied{}, fmt.Errorf("%w: %w", errNotLeader, err)
	}
	return f.Response().(applied), nil
}

// proposeOne proposes a command. A refusal of the state is returned as the error.
func (c *Coordinator) proposeOne(cmd *logpb.Command) (state.Result, error) {
	out, err := c.propose(cmd)
	return out.result, errors.Join(err, out.err)
}

// members lists the nodes of the cluster in this node's newest configuration. The list is Raft's
// own: do not change it.
func (c *Coordinator) members() []raft.Server {
	f := c.raft.GetConfiguration()
	if f.Error() != nil { // it never fails
		return nil
	}
	return f.Configuration().Servers
}

// raftLogger forwards Raft's log messages, and writes nothing itself.
func raftLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(raftSink{log})
	return l
}

type raftSink struct{ log *slog.Logger }

// Accept implements hclog.SinkAdapter. Raft's errors become warnings, since most say that a peer
// does not answer. All other messages are for debugging.
func (s raftSink) Accept(_ string, level hclog.Level, text string, args ...any) {
	to := slog.LevelDebug
	if level >= hclog.Error {
		to = slog.LevelWarn
	}
	s.log.Log(context.Background(), to, "raft: "+strings.TrimPrefix(text, "raft: "), args...)
}
