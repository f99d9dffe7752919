package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Usage is the time for which workers were members of gangs, and not absent. It follows from the
// times in the log: a gang's time is added when the gang ends, and with each UsageCounted. So it
// does not depend on which coordinator leads, and it outlives the jobs.

const (
	// CountEvery is how often the leader proposes UsageCounted while there are gangs.
	CountEvery = time.Minute
	// maxUncounted bounds the time that counts between two entries. Gangs train on without a
	// leader, but after a long time without one the whole cluster was probably down.
	maxUncounted = 10 * time.Minute
	dayMs        = 86_400_000
)

// usageLimit is MaxUsage, except in a test.
var usageLimit = MaxUsage

// HasUpkeep reports whether an UpkeepBegan has been applied.
func (v View) HasUpkeep() bool { return v.countedMs > 0 }

// Usage iterates over the usage that the log has counted, by day, person, queue and device.
func (v View) Usage() iter.Seq[*logpb.Usage] { return v.usage.values() }

// UsageUntil is Usage with the time that the present gangs have had since the last count.
func (v View) UsageUntil(now time.Time) iter.Seq[*logpb.Usage] {
	v.countUsage(now.UnixMilli()) // v is a copy
	return v.Usage()
}

// NeedsCount reports whether the leader should propose UsageCounted.
func (v View) NeedsCount(now time.Time) bool {
	// The clock of an earlier leader may have been ahead.
	return v.HasUpkeep() && v.seats.length > 0 && now.Sub(time.UnixMilli(v.countedMs)).Abs() >= CountEvery
}

func (s *State) beginUpkeep(at stamp) (Result, error) {
	if s.view.HasUpkeep() {
		return Result{Duplicate: true}, nil
	}
	s.view.countedMs = max(at.ms, 1)
	return Result{}, nil
}

// countUsage adds the time of all gangs until now.
func (v *View) countUsage(nowMs int64) {
	if !v.HasUpkeep() {
		return
	}
	for j := range v.Jobs() {
		v.countGang(j, nowMs)
	}
	v.countedMs = max(nowMs, 1)
}

// countGang adds the time that the job's gang has had since the last count, if it has a gang.
func (v *View) countGang(j *logpb.Job, nowMs int64) {
	members := gangMembers(j)
	if !v.HasUpkeep() || len(members) == 0 {
		return
	}
	g, workers := Current(j), map[string]int64{} // those that are present, by kind of device
	from := max(v.countedMs, g.CreatedMs)
	for rank, m := range members {
		device := DeviceKind(v.Worker(m.WorkerId).GetDevice())
		if a := FindAbsence(g, rank); a != nil {
			v.countTime(j, device, 1, from, min(nowMs, a.SinceMs))
		} else {
			workers[device]++
		}
	}
	for device, n := range workers { // the sums do not depend on the order
		v.countTime(j, device, n, from, nowMs)
	}
	v.mergeOldDays()
}

// countReturns adds the time that counts have left out for members which are no longer absent. Only
// the same process can return, so it has had its device all along.
func (v *View) countReturns(old, j *logpb.Job) {
	g := Current(j)
	for _, a := range Current(old).Absent {
		if FindAbsence(g, int(a.Rank)) == nil {
			v.countTime(j, DeviceKind(v.Worker(g.Members[a.Rank].WorkerId).GetDevice()), 1, a.SinceMs, v.countedMs)
		}
	}
	v.mergeOldDays()
}

// countTime adds the time for which a job has had n devices of one kind, up to maxUncounted.
func (v *View) countTime(j *logpb.Job, device string, n, from, until int64) {
	until = min(until, from+maxUncounted.Milliseconds())
	for from < until {
		end := min(until, (from/dayMs+1)*dayMs)
		day := time.UnixMilli(from).UTC().Format(time.DateOnly)
		v.addUsage(&logpb.Usage{Day: day, Person: j.Owner, Queue: j.Demand.Queue, Device: device, DeviceMs: n * (end - from)})
		from = end
	}
}

// JobUsageVersion is the version of the log from which a job keeps the time of its old generations.
const JobUsageVersion = 14

// DeviceMs returns the time for which workers have been present in a job's gangs until nowMs.
func DeviceMs(j *logpb.Job, nowMs int64) int64 {
	total, end := j.EarlierDeviceMs, cmp.Or(j.EndedMs, nowMs)
	for _, g := range slices.Backward(j.Generations) {
		total += countDeviceMs(g, end)
		end = g.CreatedMs
	}
	return total
}

// countDeviceMs is DeviceMs for one generation, which has ended by latestMs.
func countDeviceMs(g *logpb.Generation, latestMs int64) (total int64) {
	for rank := range g.Members {
		end := cmp.Or(g.EndedMs, latestMs)
		if a := FindAbsence(g, rank); a != nil {
			end = min(end, a.SinceMs)
		}
		total += max(end-g.CreatedMs, 0)
	}
	return total
}

// addUsage takes over u.
func (v *View) addUsage(u *logpb.Usage) {
	old, _ := v.usage.get(usageKey(u))
	u.DeviceMs += old.GetDeviceMs()
	v.usage = v.usage.with(usageKey(u), u)
}

func usageKey(u *logpb.Usage) string {
	return strings.Join([]string{u.Day, u.Person, u.Queue, u.Device}, "\x00")
}

// mergeOldDays takes the day from the oldest rows above usageLimit. The totals stay.
func (v *View) mergeOldDays() {
	for u := range v.Usage() {
		if v.usage.length <= usageLimit {
			return
		}
		if u.Day != "" {
			v.usage = v.usage.without(usageKey(u))
			merged := proto.CloneOf(u)
			merged.Day = ""
			v.addUsage(merged)
		}
	}
}
