package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Gradients travel only between neighbouring machines. So if no side (cutoff.go) is large enough, a
// job may still train on a ring that avoids the broken paths. That is the last resort, since such a
// gang may not survive the loss of a machine.

// ringWay says in which direction the neighbours in a ring must be able to open connections. A
// member dials only the next one, so a firewall may close the other direction.
type ringWay int

const (
	bothWays ringWay = iota
	forwards         // in the usual order of ranks
	backwards
)

// settleForRing restricts a job to a single working ring of how.workers.min workers, and reports
// whether it did so. out lists the workers that the best side excludes.
func (k *cluster) settleForRing(c *claim, ends map[string]*end, out map[*end]bool) bool {
	var able []*logpb.Worker
	weights, onSide := map[string]*end{}, 0
	for w := range k.v.State.Workers() {
		if e := k.weighWorker(c, w); e.able > 0 {
			if able, weights[w.Id] = append(able, w), e; !out[ends[w.Id]] {
				onSide++
			}
		}
		if onSide >= c.minSize() {
			return false
		}
	}
	var ring []*logpb.Worker
	for _, way := range []ringWay{bothWays, forwards, backwards} {
		ring = k.findRing(c, able, weights, way)
		if ring != nil {
			c.isReversed = way == backwards
			break
		}
	}
	if c.isRing = ring != nil; c.isRing {
		for w := range k.v.State.Workers() {
			c.cutOff[w.Id] = true
		}
		for _, w := range ring {
			delete(c.cutOff, w.Id)
		}
	}
	return c.isRing
}

// findRing returns the ring with the most members, and then the most free workers, or nil. The
// search is greedy, and keeps the order of ranks.
func (k *cluster) findRing(c *claim, able []*logpb.Worker, weights map[string]*end, way ringWay) (best []*logpb.Worker) {
	apart := map[[2]machine]bool{}
	for _, path := range k.listBroken(c) {
		broken := c.paths.broken[path]
		from := k.findMachine(broken.From)
		to := k.findMachine(broken.To)
		if way != backwards || !broken.BlocksOnlyDialling() {
			apart[[2]machine{from, to}] = true
		}
		if way != forwards || !broken.BlocksOnlyDialling() {
			apart[[2]machine{to, from}] = true
		}
	}
	links := func(a, b *logpb.Worker) bool {
		return !apart[[2]machine{machineOf(a), machineOf(b)}] && (c.Demand.Mixed ||
			k.v.State.ClassFor(c.Job, a.NumericsClass) == k.v.State.ClassFor(c.Job, b.NumericsClass))
	}
	slices.SortStableFunc(able, compareRanks)
	orders := [][]*logpb.Worker{slices.DeleteFunc(slices.Clone(able), func(w *logpb.Worker) bool { return weights[w.Id].member == 0 })}
	for i := 0; i < len(able); i += 1 + len(able)/maxSides {
		orders = append(orders, slices.Concat(able[i:], able[:i]))
	}
	var most []int
	for _, order := range orders {
		var ring []*logpb.Worker
		score := []int{0, 0}
		for _, w := range order {
			if n := len(ring); n == 0 || n < c.minSize() && links(ring[n-1], w) && (n+1 < c.minSize() || links(w, ring[0])) {
				ring, score[0], score[1] = append(ring, w), score[0]+weights[w.Id].member, score[1]+weights[w.Id].ready
			}
		}
		if len(ring) == c.minSize() && slices.Compare(score, most) > 0 {
			best, most = ring, score
		}
	}
	return best
}

// ringWarning names a broken path between members of a new generation, or returns "".
func (k *cluster) ringWarning(c *claim, g *logpb.Generation) string {
	if !c.isRing {
		return ""
	}
	for _, path := range k.listBroken(c) {
		if state.RankIn(g, path[0]) >= 0 && state.RankIn(g, path[1]) >= 0 {
			return history.AvoidsPath(c.paths.broken[path])
		}
	}
	return ""
}
