package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// This file decides whose state a job may continue from. A verdict of the ring may reach only some
// members, so no member's word about its own state suffices. A state is given to no one if
//
//   - the log doubts it: a member has reported a verdict or a dispute, or two members have left
//     with different states of one step;
//   - its holder has missed the result of a comparison, which an absent member may know.

// findHolders returns the step at which the workers can continue a job, and the workers that hold
// that state. The step is -1 if no state counts.
//
// It is the highest heldStep, with one exception. If a fault has let only one member complete its
// last update, nothing can confirm the result. The gang has compared the state before that update,
// so the step is repeated if a worker or a checkpoint has that state.
func (k *cluster) findHolders(c *claim, ids []string) (step int64, holders []string) {
	byStep := map[int64][]string{}
	step = -1
	for _, id := range ids {
		if held := k.heldStep(c, id); held >= 0 {
			step, byStep[held] = max(step, held), append(byStep[held], id)
		}
	}
	if len(byStep[step]) == 1 && k.isAhead(c, byStep[step][0]) && (len(byStep[step-1]) > 0 || c.storedStep() >= step-1) {
		step--
	}
	return step, byStep[step]
}

// isAhead reports whether a member has completed an update that another member has left without.
func (k *cluster) isAhead(c *claim, worker string) bool {
	ahead, g := k.v.Workers[worker].Holding, state.Current(c.Job)
	return ahead.Digest != "" && ahead.Step > g.ResumeStep && slices.ContainsFunc(g.Members, func(m *logpb.Member) bool {
		h, left := k.holdingAfter(c, g, m)
		return left && h.Step == ahead.Step-1
	})
}

// newestStep returns the step of findHolders.
func (k *cluster) newestStep(c *claim, ids []string) int64 {
	step, _ := k.findHolders(c, ids)
	return step
}

// heldStep returns the step of the worker's state of this job if the next generation may resume
// from it, or -1. Only members of the job's gangs can hold such a state, so reports of other
// workers do not count. The bits of a job do not depend on its gangs, unless the job allows mixed
// classes. For these jobs a state does not count if the job has gone back to a checkpoint since, or
// if the state is newer than the step at which the next generation resumed.
func (k *cluster) heldStep(c *claim, worker string) int64 {
	h, last := k.v.Workers[worker].Holding, state.LastStep(c.Demand)
	if h.Job != c.Id || h.Step < 0 || !h.Left || h.Generation > state.Current(c.Job).GetNumber() || last > 0 && h.Step > last {
		return -1
	}
	for _, g := range slices.Backward(c.Generations) {
		if g.Number == h.Generation {
			if k.isTrusted(c, g, worker) {
				return h.Step
			}
			break
		}
		// g is newer than the state, so it must have resumed from a holder at this step or a later
		// one.
		if len(g.Holders) == 0 || g.ResumeStep < h.Step || state.IsDisputed(c.Job, g) {
			break
		}
	}
	return -1 // also if the generation is too old to be remembered
}

// isTrusted reports whether the state with which a worker has left a generation is beyond doubt.
func (k *cluster) isTrusted(c *claim, g *logpb.Generation, worker string) bool {
	h, rank := k.v.Workers[worker].Holding, int32(state.RankIn(g, worker))
	if rank < 0 || state.IsDisputed(c.Job, g) || slices.Contains(g.Doubted, rank) {
		return false
	}
	return h.OpenDigest == "" || k.isSettled(c, g, worker)
}

// isSettled reports whether the comparison whose result a worker has missed cannot have gone
// against it. That is so if all members have reported. It is also so if one other member has the
// same part in the comparison, or is in none: that member knows the result, or there is no result.
func (k *cluster) isSettled(c *claim, g *logpb.Generation, worker string) bool {
	open, all := k.v.Workers[worker].Holding.OpenDigest, true
	for _, m := range g.Members {
		h, left := k.holdingAfter(c, g, m)
		if left && m.WorkerId != worker && (h.OpenDigest == open || h.OpenDigest == "" && h.Digest != "") {
			return true
		}
		all = all && left
	}
	return all
}

// holdingAfter returns what a member has reported when it left a generation, if the leader knows
// it.
func (k *cluster) holdingAfter(c *claim, g *logpb.Generation, m *logpb.Member) (h Holding, left bool) {
	h = k.v.Workers[m.WorkerId].Holding
	return h, h.Job == c.Id && h.Generation == g.Number && h.Left
}

// doubtDifferences proposes to doubt the members that have left with different states of one step,
// and reports whether there are any. Only a comparison in the ring can outvote a member, so it
// doubts all holders of that step. The log must have the doubt, since a holder may go away.
func (r *reconciler) doubtDifferences(c *claim) bool {
	g := c.gang.Generation
	if state.IsDisputed(c.Job, g) {
		return false
	}
	ranks, digests, differ := map[int64][]int32{}, map[int64]string{}, map[int64]bool{} // by step
	for rank, m := range g.Members {
		h, left := r.holdingAfter(c, g, m)
		if !left || h.Digest == "" || slices.Contains(g.Doubted, int32(rank)) {
			continue
		}
		if before, found := digests[h.Step]; found && before != h.Digest {
			differ[h.Step] = true
		}
		ranks[h.Step], digests[h.Step] = append(ranks[h.Step], int32(rank)), h.Digest
	}
	var doubted []int32
	for step := range differ {
		doubted = append(doubted, ranks[step]...)
	}
	if slices.Sort(doubted); len(doubted) > 0 {
		r.addCommand(&logpb.Command{Command: &logpb.Command_StatesDiffered{StatesDiffered: &logpb.StatesDiffered{
			JobId: c.Id, Generation: g.Number, Doubted: doubted,
		}}})
	}
	return len(doubted) > 0
}

// listDiscards returns the ranks of a new generation that bring a state which does not count. If
// the generation ended before they had another, they would report that state as one of the new
// generation.
func (k *cluster) listDiscards(c *claim, g *logpb.Generation) (ranks []int32) {
	for rank, m := range g.Members {
		h := k.v.Workers[m.WorkerId].Holding
		if h.Job == c.Id && h.Step >= 0 && (h.Step > g.ResumeStep || k.heldStep(c, m.WorkerId) < 0) {
			ranks = append(ranks, int32(rank))
		}
	}
	return ranks
}
