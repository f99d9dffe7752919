package api

import (
	"cmp"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Each coordinator reports its own role. A removed one may never have heard of its removal, and one
// that was started without --peers leads a cluster of its own. Only a comparison shows that.

// findReference returns the answer by which the others are judged: that of the leader with the most
// members that answer, or of such a coordinator if none leads.
func findReference(all []client.Description) client.Description {
	rate := func(d client.Description) (points int) {
		for _, other := range all {
			if other.Err == nil && listsNode(d.Cluster, other.Cluster.SelfId) {
				points++
			}
		}
		if d.Err == nil && d.Cluster.LeaderId == d.Cluster.SelfId {
			points += len(all)
		}
		return points
	}
	return slices.MaxFunc(all, func(a, b client.Description) int {
		return cmp.Or(cmp.Compare(rate(a), rate(b)), cmp.Compare(a.Cluster.GetAppliedIndex(), b.Cluster.GetAppliedIndex()))
	})
}

func listsNode(r *rpcpb.ClusterResponse, id string) bool {
	return slices.ContainsFunc(r.GetCoordinators(), func(n *rpcpb.CoordinatorInfo) bool { return n.Id == id })
}

// explainNotMember returns Coordinator.NotMember.
func explainNotMember(reference client.Description, own *rpcpb.ClusterResponse) string {
	other := reference.Cluster
	if !listsNode(own, own.SelfId) || listsNode(other, own.SelfId) {
		return ""
	}
	ownID, otherID := own.Lineage.GetId(), other.GetLineage().GetId()
	switch {
	case ownID != otherID && ownID != "" && otherID != "", own.LeaderId != "" && !listsNode(other, own.LeaderId):
		return "it belongs to a different cluster than " + reference.Address + ", so each has its own jobs and workers. " +
			"Decide which cluster to keep. Stop the other one's coordinators, move their --data-dir aside, and start them again with --peers"
	case other.GetLeaderId() == other.GetSelfId():
		return "it has no vote, because the leader " + reference.Address + " does not list it as a member. " +
			"To add it, stop it, move its --data-dir aside, and start it again with --peers"
	}
	return "" // without a leader, either configuration may be the newer one
}

// ForgottenJob is a job that workers have trained, and that the cluster does not know. It was
// submitted after the backup from which the cluster was restored, or to an earlier cluster.
type ForgottenJob struct {
	ID         string `json:"id"`
	Owner      string `json:"owner,omitempty"`
	Store      string `json:"store,omitempty"`
	StoredStep int64  `json:"stored_step,omitempty"` // at which its workers have stored its state
	Command    string `json:"command,omitempty"`     // continues it
	Warning    string `json:"warning"`               // says all this to people
}

// Forgotten lists the jobs that a cluster has forgotten.
type Forgotten struct {
	Jobs []ForgottenJob `json:"jobs"`
}

// describeForgotten returns nil if a coordinator names no forgotten job.
func describeForgotten(r *rpcpb.ClusterResponse) *Forgotten {
	if len(r.ForgottenJobs) == 0 {
		return nil
	}
	var jobs []ForgottenJob
	for _, f := range r.GetForgottenJobs() {
		jobs = append(jobs, ForgottenJob{
			ID: f.Id, Owner: f.Owner, Store: f.Store, StoredStep: f.StoredStep,
			Command: client.FormatContinuation(f), Warning: client.DescribeForgotten(f),
		})
	}
	return &Forgotten{jobs}
}
