package schedule

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// zone contains the workers that jobs with one how.where can use. A worker is in the zone of all
// workers, and in those whose labels it has.
type zone struct {
	where  map[string]string
	text   string  // "rack=a7, room=2", or empty
	pools  []*pool // by numerics class, then device kind
	poolOf map[kind]*pool
}

type label struct{ name, value string }

// findZones creates the zone of all workers, and one for each how.where of unfinished jobs.
func (s *scheduler) findZones() {
	s.all = &zone{poolOf: map[kind]*pool{}}
	s.zones = []*zone{s.all}
	known := map[string]*zone{}
	for j := range s.v.State.Jobs() {
		if len(j.Demand.GetWhere()) == 0 || state.Ended(j) {
			continue
		}
		text := describeLabels(j.Demand.Where)
		z := known[text]
		if z == nil {
			z = &zone{where: j.Demand.Where, text: text, poolOf: map[kind]*pool{}}
			known[text] = z
			s.zones = append(s.zones, z)
			name := slices.Min(slices.Collect(maps.Keys(z.where)))
			first := label{name, z.where[name]}
			s.labelled[first] = append(s.labelled[first], z)
		}
		s.zoneOfJob[j.SubmittedIndex] = z
	}
}

// zoneOf returns the zone of the workers that the job can use.
func (s *scheduler) zoneOf(j *logpb.Job) *zone {
	if len(j.Demand.Where) == 0 {
		return s.all
	}
	return s.zoneOfJob[j.SubmittedIndex]
}

// zonesWith returns the zones that contain the worker.
func (s *scheduler) zonesWith(w *logpb.Worker) []*zone {
	zones := s.zones[:1:1]
	if len(s.zones) == 1 {
		return zones
	}
	for name, value := range w.Label {
		for _, z := range s.labelled[label{name, value}] {
			if z.contains(w) {
				zones = append(zones, z)
			}
		}
	}
	return zones
}

func (z *zone) contains(w *logpb.Worker) bool {
	for name, value := range z.where {
		if w.Label[name] != value {
			return false
		}
	}
	return true
}

// findPool returns the pool of the worker, or nil if the worker is not in the zone.
func (z *zone) findPool(w *logpb.Worker) *pool {
	if !z.contains(w) {
		return nil
	}
	return z.poolOf[kindOf(w)]
}

// addPool returns the pool of a kind. It creates the pool for the first worker.
func (s *scheduler) addPool(z *zone, k kind) *pool {
	if len(z.pools) == 1 && z.pools[0].kind == k {
		return z.pools[0] // as in most clusters; a comparison is faster than a hash
	}
	p := z.poolOf[k]
	if p == nil {
		p = &pool{kind: k}
		if z != s.all {
			p.whole = s.all.poolOf[k]
		} else if len(z.pools) == 0 {
			// A list that grew would allocate five times as much, and the garbage collector delays
			// a decision by what it allocates.
			p.free = make([]*logpb.Worker, 0, s.v.State.WorkerCount())
		}
		z.poolOf[k] = p
		z.pools = append(z.pools, p)
	}
	return p
}

// holdWorkers keeps the free workers of a zone for the first job in line. Jobs of other zones can
// use the other workers of the same kind.
func (s *scheduler) holdWorkers(j *logpb.Job, p *pool) {
	if p.held = s.countFree(j, p); p.held > 0 && p.whole.keeper == nil {
		p.whole.keeper = j
	}
	for _, id := range s.pickFree(j, p.held, p) {
		s.takeWorker(id)
	}
}

// lacksLabels reports whether a member cannot stay in the job's gang, because how.where has
// changed. It may still store the state.
func (s *scheduler) lacksLabels(j *logpb.Job, w *logpb.Worker) bool {
	return len(j.Demand.Where) > 0 && j.State == logpb.JobState_JOB_STATE_RUNNING && !s.zoneOf(j).contains(w)
}

// askForLabels asks a steady gang to regroup if members lack the labels of how.where.
func (s *scheduler) askForLabels(j *logpb.Job, g gang) bool {
	var leaving []string
	for _, m := range g.members {
		if !m.gone && s.lacksLabels(j, s.v.State.Worker(m.WorkerId)) {
			leaving = append(leaving, m.WorkerId)
		}
	}
	if len(leaving) == 0 || g.StoreOnly {
		return false
	}
	s.out.Asks[j.Id] = Ask{g.Number, Regroup, "how.where was changed; leaving: " + joinNames(leaving)}
	return true
}

// describeZone names the labels that a waiting job wants. It says whether no worker has them, or
// else which job keeps free workers that this one could use.
func (s *scheduler) describeZone(j *logpb.Job) (text string) {
	z := s.zoneOf(j)
	if z.text != "" {
		text = " and " + z.text
	}
	if z.text != "" && len(z.pools) == 0 {
		return text + "; no worker has the labels of how.where"
	}
	for _, p := range z.pools {
		if p.keeper != nil && s.fits(j, p.kind) {
			return fmt.Sprintf("%s; job %s is first in line for those with %s", text, p.keeper.Id, s.zoneOf(p.keeper).text)
		}
	}
	return text
}

// describeLabels returns "rack=a7, room=2", with sorted names.
func describeLabels(labels map[string]string) string {
	names := make([]string, 0, 4)
	for name := range labels {
		names = append(names, name)
	}
	slices.Sort(names)
	for i, name := range names {
		names[i] += "=" + labels[name]
	}
	return strings.Join(names, ", ")
}
