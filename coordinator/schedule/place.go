package schedule

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// newGeneration returns the job's next generation. Its ranks are in the order of racks, then of
// hosts, so that most hops of the ring stay inside a machine. On a host, survivors come before
// joiners.
func (s *scheduler) newGeneration(j *logpb.Job, survivors, joiners []string, class string) *logpb.Generation {
	ids := slices.Concat(survivors, joiners)
	g := &logpb.Generation{
		Number: state.Current(j).GetNumber() + 1, NumericsClass: class, ResizedMs: state.Current(j).GetResizedMs(),
	}
	shards := s.assignShards(j, ids)
	workers, order := make([]*logpb.Worker, len(ids)), make([]int, len(ids))
	for i, id := range ids {
		workers[i], order[i] = s.v.State.Worker(id), i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		x, y := workers[a], workers[b]
		return cmp.Or(cmp.Compare(x.Label["rack"], y.Label["rack"]), cmp.Compare(x.Host, y.Host))
	})
	g.SplitSegments = !slices.ContainsFunc(workers, func(w *logpb.Worker) bool { return !w.SplitsSegments })
	for _, i := range order {
		w := workers[i]
		g.Members = append(g.Members, &logpb.Member{
			WorkerId: w.Id, Incarnation: w.Incarnation, Address: w.Address, Shards: shards[i],
		})
	}
	if j.Demand.Mixed {
		g.NumericsClass = s.commonClass(ids)
	}
	return g
}

// mixedClassesWarning returns a warning if the gang has several numerics classes or another class
// than the gang before, because the result then depends on the cluster. Otherwise it returns an
// empty string.
func mixedClassesWarning(j *logpb.Job, g *logpb.Generation) string {
	if before := state.Current(j); !j.Demand.Mixed || g.NumericsClass != "" && (before == nil || before.NumericsClass == g.NumericsClass) {
		return ""
	}
	return "; numerics classes are mixed: the result depends on who computes which shard"
}

// commonClass returns the numerics class of the workers, or an empty string if they differ.
func (s *scheduler) commonClass(ids []string) string {
	class := s.v.State.Worker(ids[0]).NumericsClass
	for _, id := range ids {
		if s.v.State.Worker(id).NumericsClass != class {
			return ""
		}
	}
	return class
}

// resumeFromStore makes the generation resume at the newest good checkpoint, or else where the job
// was told to begin.
func (s *scheduler) resumeFromStore(j *logpb.Job, g *logpb.Generation) {
	if c := state.NewestCheckpoint(j); c != nil {
		g.ResumeStep, g.ResumeUrl = c.Step, state.CheckpointURL(j, c)
		return
	}
	g.ResumeStep, g.ResumeUrl = j.ResumeStep, j.ResumeUrl
}

// resumeFromHolders makes the generation resume at the highest step that one of its members holds,
// unless a checkpoint is newer. current reports whether a member of the current generation holds a
// state. Then no other member can be more than one step ahead.
func (s *scheduler) resumeFromHolders(j *logpb.Job, g *logpb.Generation) (found, current bool) {
	best := int64(-1)
	for r, m := range g.Members {
		h := s.v.Workers[m.WorkerId].Holding
		if !holdsUsableState(j, m.WorkerId, h) {
			continue
		}
		current = current || h.Generation == state.Current(j).Number
		if h.Step > best {
			best, g.Holders = h.Step, nil
		}
		if h.Step == best {
			g.Holders = append(g.Holders, int32(r))
		}
	}
	if c := state.NewestCheckpoint(j); c != nil && c.Step > best {
		g.Holders = nil
	}
	g.ResumeStep = best
	return len(g.Holders) > 0, current
}

// describeStart says where a generation resumes.
func describeStart(j *logpb.Job, g *logpb.Generation) string {
	switch {
	case len(g.Holders) > 0:
		return fmt.Sprintf("step %d", g.ResumeStep)
	case g.ResumeUrl != "":
		from := g.ResumeUrl
		if state.NewestCheckpoint(j) != nil {
			from = path.Base(from) // in the job's own store
		}
		return fmt.Sprintf("step %d from checkpoint %s", g.ResumeStep, from)
	}
	return "step 0"
}

// holderTimeout returns the timeout of the job, or else of the policy.
func (s *scheduler) holderTimeout(j *logpb.Job) time.Duration {
	if ms := j.Demand.HolderMs; ms > 0 {
		return time.Duration(ms) * time.Millisecond
	}
	return s.policy.HolderTimeout
}
