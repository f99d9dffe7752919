package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/internal/release"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// chooseTransport decides how the members of a generation exchange gradients. The generation's
// reason mentions any choice other than the default, and a policy that a member cannot follow.
func (k *cluster) chooseTransport(g *logpb.Generation) {
	if !state.ExchangesGradients(g) {
		return
	}
	if k.policy.GRPCRing {
		old := slices.IndexFunc(g.Members, func(m *logpb.Member) bool {
			w := k.v.Workers[m.WorkerId]
			return w.Level < release.GRPCRing && !w.KnowsGRPCRing
		})
		if old < 0 {
			g.RingGrpc = true
			g.Reason += history.GRPCRing
			return
		}
		g.Reason += history.TooOldForGRPCRing(g.Members[old].WorkerId)
	}
	// A worker that is too old to split segments always encrypts. Its neighbours must, too.
	if k.policy.ClearRing && g.SplitSegments {
		g.RingClear = true
		g.Reason += history.ClearRing
	}
}
