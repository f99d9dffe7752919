package worker

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// electionTime is how long a worker waits for a new leader before it acts without one.
const electionTime = 2 * time.Second

// leaderLink is the agent for the parts of a generation that only report.
type leaderLink interface{ sendToLeader(*rpcpb.AttachRequest) }

// followLeader records whether the worker has a leader, and names a path to it that fails.
func (a *agent) followLeader(e client.Event) {
	if e.Lost != nil {
		a.leaderLost.CompareAndSwap(nil, new(time.Now()))
	} else if e.Connected != nil {
		a.leaderLost.Store(nil)
	}
	if e.Relay != "" && a.newest != nil {
		text := fmt.Sprintf("worker %s on %s cannot reach the leader of the coordinators (%s), and reports through the member at %s",
			a.cfg.ID, a.cfg.Host, strings.Join(a.cfg.Coordinators, ", "), e.Relay)
		a.cfg.Log.Warn(text, "job", a.newest.JobId)
		a.sendNote(ringleader.JobID(a.newest.JobId), text)
	}
}

// lacksLeader implements saver.Config.LacksLeader.
func (a *agent) lacksLeader() bool {
	since := a.leaderLost.Load()
	return since != nil && time.Since(*since) >= electionTime
}

// listRelays returns the addresses of the other members. It begins on the far side of the ring,
// since neighbours often share a machine, and its faults.
func listRelays(members []*rpcpb.Member, rank int) (addresses []string) {
	for i := range members {
		if other := (rank + len(members)/2 + i) % len(members); other != rank {
			addresses = append(addresses, members[other].Address)
		}
	}
	return addresses
}
