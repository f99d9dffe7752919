package schedule

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// waitForWorkers notes that a job has too few workers. The job then holds back later jobs, unless
// the cluster has too few workers to ever serve it, or its data seems to be wrong.
//
// If no worker can train the job, a new job fails, because its data or store is probably wrong. A
// job that has trained is queued again: its data and store were there, and may come back. The same
// holds if a worker itself has a fault. Then waitForWorkers returns true.
func (s *scheduler) waitForWorkers(j *logpb.Job, have int) (ended bool) {
	unable, ownFaults, why := s.findUnable(j)
	if unable > 0 && unable >= s.countRegistered(j) {
		switch {
		case ownFaults == 0 && !s.hasTrained(j):
			s.failJob(j, "no worker can train this job: "+why)
			return true
		case state.Live(j):
			s.finishJob(j, logpb.JobState_JOB_STATE_QUEUED,
				"no worker can train this job at present, so it is queued again: "+why)
			return true
		}
	}
	for _, id := range s.listExcluded(AllJobs) {
		if w := s.v.State.Worker(id); why == "" && w != nil && s.isExcluded(AllJobs, id) && s.canServe(j, w) {
			why = fmt.Sprintf("worker %s gets no job for a while: %s", id, s.v.Excluded[AllJobs][id].Unable)
		}
	}
	if why != "" {
		why = "; " + why
	}
	why = s.describeZone(j) + s.describeOtherClasses(j) + why + s.describeLenders(j)
	// A new job that a worker cannot train probably has wrong data, and holds back no other.
	suspect := unable > ownFaults && !s.hasTrained(j)
	if !suspect && s.countUsable(j)-unable >= int(j.Demand.MinWorkers) {
		s.have[j.Id] = have
		s.reservePools(j, int(j.Demand.MinWorkers))
	}
	s.noteWaiting(j, fmt.Sprintf("%d of min %d workers with %s%s", have, j.Demand.MinWorkers, deviceName(j.Demand), why))
	return false
}

// reservePools makes a waiting job the first in line for all workers that could serve it. A pool of
// fewer than least workers could not.
func (s *scheduler) reservePools(j *logpb.Job, least int) {
	for _, p := range s.zoneOf(j).pools {
		if p.firstInLine() == "" && p.device == j.Demand.Device && s.fits(j, p.kind) && (p.alive >= least || j.Demand.Mixed) {
			p.first = j.Id
			if least > 0 {
				have := s.have[j.Id] // members that wait
				if !state.Live(j) {
					have = s.countFree(j, p)
				}
				p.turn = s.findTurn(j, p, have, least)
			}
			if p.whole != nil {
				s.holdWorkers(j, p)
			}
		}
	}
}

// waitsInLine reports whether other jobs are first in line for all workers that the job could use.
func (s *scheduler) waitsInLine(j *logpb.Job) bool {
	first := ""
	for _, p := range s.zoneOf(j).pools {
		switch {
		case p.alive == 0 || p.device != j.Demand.Device || !s.fits(j, p.kind):
		case s.isOpen(j, p):
			return false
		default:
			first = p.firstInLine()
		}
	}
	if first != "" {
		s.noteWaiting(j, "job "+first+" is first in line for workers with "+j.Demand.Device)
	}
	return first != ""
}

// hasTrained reports whether a gang of the job has made a step.
func (s *scheduler) hasTrained(j *logpb.Job) bool {
	return len(j.Checkpoints) > 0 || max(j.GetMark().GetStep(), s.v.Steps[j.Id].Step) > j.ResumeStep
}

// listExcluded returns the workers that have or had an exclusion from a job or from AllJobs, by id.
func (s *scheduler) listExcluded(job string) []string {
	if len(s.v.Excluded[job]) == 0 {
		return nil // without the allocations of an iterator, since thousands of jobs may wait
	}
	return slices.Sorted(maps.Keys(s.v.Excluded[job]))
}

// findUnable returns how many workers say that they cannot train the job, how many of them have a
// fault of their own, and the first reason.
func (s *scheduler) findUnable(j *logpb.Job) (n, ownFaults int, why string) {
	for _, id := range s.listExcluded(j.Id) {
		w, x := s.v.State.Worker(id), s.v.Excluded[j.Id][id]
		if w == nil || x.Unable == "" || !s.now.Before(x.Until) || !s.canServe(j, w) {
			continue
		}
		if n++; n == 1 {
			why = fmt.Sprintf("worker %s: %s", id, x.Unable)
		}
		if x.OwnFault {
			ownFaults++
		}
	}
	return n, ownFaults, why
}

// describeOtherClasses names the numerics class of the job's earlier gangs if there are workers of
// other classes, which the job cannot use. Workers of another build have another class.
func (s *scheduler) describeOtherClasses(j *logpb.Job) string {
	if j.Demand.Mixed || j.NumericsClass == "" {
		return ""
	}
	idle, others := 0, []string(nil)
	for _, p := range s.zoneOf(j).pools {
		if p.alive > 0 && p.device == j.Demand.Device && p.class != j.NumericsClass {
			idle += s.countFree(j, p)
			others = append(others, p.class)
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf(" of numerics class %s, in which the job began; %d idle of %s",
		j.NumericsClass, idle, strings.Join(others, ", "))
}

// canServe reports whether a job could use the worker if no other job needed it.
func (s *scheduler) canServe(j *logpb.Job, w *logpb.Worker) bool {
	return s.zoneOf(j).contains(w) && s.fits(j, kindOf(w))
}

// fits reports whether a job could use workers of this kind if no other job needed them.
func (s *scheduler) fits(j *logpb.Job, k kind) bool {
	return j.Demand.Mixed || k.device == j.Demand.Device && (j.NumericsClass == "" || k.class == j.NumericsClass)
}

// countRegistered returns how many workers could train the job, also those that are busy or away.
func (s *scheduler) countRegistered(j *logpb.Job) (n int) {
	for _, p := range s.zoneOf(j).pools {
		if s.fits(j, p.kind) {
			n += p.registered
		}
	}
	return n
}

// countUsable returns how many workers the job could have if no other job had any.
func (s *scheduler) countUsable(j *logpb.Job) (most int) {
	all := 0
	for _, p := range s.zoneOf(j).pools {
		all += p.alive
		if s.fits(j, p.kind) {
			most = max(most, p.alive)
		}
	}
	if j.Demand.Mixed {
		return all
	}
	return most
}

// deviceName names the kind of device that the job uses.
func deviceName(d *logpb.Demand) string {
	if d.Mixed {
		return "any device"
	}
	return d.Device
}
