package state

import (
	"iter"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// index finds and counts jobs without a search. It names jobs by their submitted_index. The
// snapshot does not contain the index: newView builds it from the jobs, and Check compares the two.
type index struct {
	ids    table[string, uint64] // by job id
	keys   table[string, uint64] // by keyEntry
	places table[string, uint64] // by each of listPlaceEntries
	seats  table[string, Seat]   // by the id of each member of a live job's gang
	stores table[string, int]    // by each of listPlaces: its unfinished jobs and deletions

	unfinished, archived int // numbers of jobs
}

// Seat is the place of a worker in the gang of a live job.
type Seat struct {
	Job         uint64 // its submitted_index
	Incarnation string // the process that is the member
}

// GangOf returns the live job whose current generation has the worker as a member, or nil.
func (v View) GangOf(worker string) *logpb.Job {
	seat, found := v.seats.get(worker)
	if !found {
		return nil
	}
	j, _ := v.jobs.get(seat.Job)
	return j
}

// Seats iterates over the registered workers in order of id. A worker in no gang has the seat nil.
// Seats takes less time than GangOf for each worker.
func (v View) Seats() iter.Seq2[*logpb.Worker, *Seat] {
	return func(yield func(*logpb.Worker, *Seat) bool) {
		seats := cursor[string, Seat]{chunks: v.seats.chunks}
		for w := range v.Workers() {
			if !yield(w, seats.advanceTo(w.Id)) {
				return
			}
		}
	}
}

// jobIn returns the job that one of the index's tables has under this key, or nil.
func (v View) jobIn(in table[string, uint64], key string) *logpb.Job {
	submitted, found := in.get(key)
	if !found {
		return nil
	}
	j, _ := v.jobs.get(submitted)
	return j
}

// FindJob returns the job with this id, or else the first one with this key, or nil.
func (v View) FindJob(name string) *logpb.Job {
	if j := v.Job(name); j != nil {
		return j
	}
	return v.JobByKey(name)
}

// putJob adds a job, or replaces an old version of it.
func (v *View) putJob(old, j *logpb.Job) {
	v.jobs = v.jobs.with(j.SubmittedIndex, j)
	if old == nil {
		v.ids = v.ids.with(j.Id, j.SubmittedIndex)
		if j.Key != "" {
			v.keys = v.keys.with(keyEntry(j.Owner, j.Key), j.SubmittedIndex)
		}
	}
	v.movePlaces(old, j)
	if old == nil || Ended(old) || Ended(j) || listPlaces(old.Demand) != listPlaces(j.Demand) {
		v.countJob(old, -1)
		v.countJob(j, 1)
	}
	if gangNumber(old) == gangNumber(j) {
		return
	}
	v.removeGang(old)
	var seats []entry[string, Seat]
	for _, m := range gangMembers(j) {
		seats = append(seats, entry[string, Seat]{m.WorkerId, Seat{j.SubmittedIndex, m.Incarnation}})
	}
	v.seats = v.seats.withAll(seats...)
}

func (v *View) removeJob(j *logpb.Job) {
	v.removeGang(j)
	v.countJob(j, -1)
	v.movePlaces(j, nil)
	v.ids, v.jobs = v.ids.without(j.Id), v.jobs.without(j.SubmittedIndex)
	if j.Key != "" {
		v.keys = v.keys.without(keyEntry(j.Owner, j.Key))
	}
}

func (v *View) removeGang(j *logpb.Job) {
	for _, m := range gangMembers(j) {
		v.seats = v.seats.without(m.WorkerId)
	}
}

// countJob adds n, which is 1 or -1, to the numbers that include the job. j may be nil.
func (x *index) countJob(j *logpb.Job, n int) {
	switch {
	case j == nil:
		return
	case IsArchived(j):
		x.archived += n
	case !Ended(j):
		x.unfinished += n
	}
	if Ended(j) && !j.Deleting {
		return
	}
	for _, place := range listPlaces(j.Demand) {
		if users, _ := x.stores.get(place); users+n == 0 {
			x.stores = x.stores.without(place)
		} else {
			x.stores = x.stores.with(place, users+n)
		}
	}
}

// equal reports whether two indexes have the same content.
func (x index) equal(y index) bool {
	return equalTables(x.ids, y.ids) && equalTables(x.keys, y.keys) && equalTables(x.seats, y.seats) &&
		equalTables(x.stores, y.stores) && equalTables(x.places, y.places) &&
		x.unfinished == y.unfinished && x.archived == y.archived
}

// gangMembers returns the members of the job's gang, if the job has one.
func gangMembers(j *logpb.Job) []*logpb.Member {
	if j == nil || !Live(j) {
		return nil
	}
	return Current(j).GetMembers()
}

// gangNumber returns the generation of the job's gang, or 0 without a gang.
func gangNumber(j *logpb.Job) uint64 {
	if j == nil || !Live(j) {
		return 0
	}
	return Current(j).GetNumber()
}
