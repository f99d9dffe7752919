package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Coordinator describes a coordinator.
type Coordinator struct {
	Address string `json:"address"`
	// State is leads, follows, listens (a follower without a vote yet), waits (not yet a member),
	// away (a member that does not answer) or unknown (no member has this address, and it does not
	// answer or belongs to a different cluster).
	State string `json:"state"`
	Index uint64 `json:"index"` // of the newest log entry that the coordinator has applied
	ID    string `json:"id,omitempty"`
	Error string `json:"error,omitempty"` // of a coordinator that is away or unknown
	// KeepEndedSeconds is its --keep-ended. It is missing without the flag, and for earlier
	// versions.
	KeepEndedSeconds int64 `json:"keep_ended_s,omitempty"`
	// Differences names the cluster-wide flags in which it differs from the leader, or says that
	// its version is too old, for people.
	Differences string `json:"differences,omitempty"`
	// LostLog says that it has an empty directory, and the address of a voter that had a log.
	LostLog bool `json:"lost_log,omitempty"`
	// OtherCluster says that it belongs to a cluster which a restore from a backup has replaced.
	OtherCluster bool `json:"other_cluster,omitempty"`
	// NotMember tells people why it does not count for the majority, whatever its State: it was
	// removed, or belongs to a separate cluster.
	NotMember string `json:"not_member,omitempty"`
	// Forgotten is set only for the leader, and only for an administrator.
	Forgotten *Forgotten `json:"forgotten,omitempty"`
}

// ListCoordinators asks each coordinator, so it also works without a leader. It returns an error
// only if the caller is refused or ctx ends.
func ListCoordinators(ctx context.Context, cl *client.Client) ([]Coordinator, error) {
	all, list := separateReplaced(cl.DescribeAll(ctx))
	reference := findReference(all)
	members := slices.DeleteFunc(slices.Clone(all), func(d client.Description) bool {
		return d.Err != nil || explainNotMember(reference, d.Cluster) != ""
	})
	for _, d := range all {
		if status.Code(d.Err) == codes.Unauthenticated || ctx.Err() != nil {
			return nil, cmp.Or(d.Err, ctx.Err())
		}
		if d.Err != nil {
			state := "away"
			if !isMember(members, d.Address) {
				state = "unknown"
			}
			list = append(list, Coordinator{
				Address: d.Address, State: state, Error: strings.TrimPrefix(d.Err.Error(), "describe cluster at "+d.Address+": "),
			})
		} else {
			list = append(list, Coordinator{
				Address: d.Address, State: coordinatorState(d.Cluster), Index: d.Cluster.AppliedIndex, ID: d.Cluster.SelfId,
				KeepEndedSeconds: d.Cluster.GetKeepEndedMs() / 1000,
				Differences:      describeDifferences(all, d), LostLog: hasLostLog(all, d),
				NotMember: explainNotMember(reference, d.Cluster), Forgotten: describeForgotten(d.Cluster),
			})
		}
	}
	slices.SortFunc(list, func(a, b Coordinator) int { return strings.Compare(a.Address, b.Address) })
	return list, nil
}

// separateReplaced takes the coordinators out whose cluster a later restore has replaced.
func separateReplaced(all []client.Description) (rest []client.Description, replaced []Coordinator) {
	latest := slices.MaxFunc(all, func(a, b client.Description) int {
		return cmp.Compare(a.Cluster.GetRestoredMs(), b.Cluster.GetRestoredMs())
	})
	for _, d := range all {
		if d.Err != nil || latest.Err != nil || !client.AreDifferentClusters(d.Cluster, latest.Cluster) {
			rest = append(rest, d)
			continue
		}
		replaced = append(replaced, Coordinator{
			Address: d.Address, State: "unknown", Index: d.Cluster.AppliedIndex, ID: d.Cluster.SelfId,
			OtherCluster: true, Error: "it " + client.DescribeReplaced(latest.Address, latest.Cluster),
		})
	}
	return rest, replaced
}

// describeDifferences compares a coordinator with the leader, or else with the first that answers.
func describeDifferences(all []client.Description, own client.Description) string {
	if err := release.CheckCoordinator(own.Address, own.Cluster.LogVersion); err != nil {
		return err.Error()
	}
	i := slices.IndexFunc(all, func(d client.Description) bool { return d.Err == nil && d.Cluster.LeaderId == d.Cluster.SelfId })
	if i < 0 {
		i = slices.IndexFunc(all, func(d client.Description) bool { return d.Err == nil })
	}
	var texts []string
	for _, d := range client.CompareSettings(own.Cluster, all[i].Cluster) {
		texts = append(texts, fmt.Sprintf("%s is %s, but %s on %s", d.Flag, d.Own, d.Other, all[i].Address))
	}
	return strings.Join(texts, "; ")
}

func hasLostLog(all []client.Description, own client.Description) bool {
	for _, d := range all {
		for _, n := range d.Cluster.GetCoordinators() {
			if n.Voter && n.Address == own.Address && n.Id != own.Cluster.SelfId {
				return !own.Cluster.Member
			}
		}
	}
	return false
}

// isMember reports whether a coordinator names the address as that of a member. It also returns
// true if no coordinator knows the members.
func isMember(all []client.Description, addr string) bool {
	known := false
	for _, d := range all {
		for _, n := range d.Cluster.GetCoordinators() {
			if n.Address == addr {
				return true
			}
			known = true
		}
	}
	return !known
}

func coordinatorState(r *rpcpb.ClusterResponse) string {
	self := slices.IndexFunc(r.Coordinators, func(n *rpcpb.CoordinatorInfo) bool { return n.Id == r.SelfId })
	switch {
	case self < 0:
		return "waits"
	case r.LeaderId == r.SelfId:
		return "leads"
	case !r.Coordinators[self].Voter:
		return "listens"
	}
	return "follows"
}
