package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Several jobs can have one key, or one store. So the index has an entry for each job under the
// common text, the separator, and what tells the jobs apart. No key and no place has the separator.
const separator = "\x00"

func keyEntry(owner, key string) string { return key + separator + owner }

// placePrefix returns what the entries of all places within a place begin with.
func placePrefix(p place.Place) string { return strings.TrimSuffix(p.String(), "/") + "/" }

// listPlaceEntries returns the entries of a job, which may be nil, in the index of places.
func listPlaceEntries(j *logpb.Job) (entries []string) {
	for _, url := range []string{j.GetDemand().GetStore(), j.GetDemand().GetStorePlace()} {
		if p := place.Of(url); !p.IsZero() {
			entries = append(entries, placePrefix(p)+separator+j.Id)
		}
	}
	return slices.Compact(entries)
}

// movePlaces replaces the entries of a job in the index of places. Either version may be nil.
func (x *index) movePlaces(old, j *logpb.Job) {
	if old != nil && j != nil && listPlaces(old.Demand) == listPlaces(j.Demand) {
		return
	}
	for _, e := range listPlaceEntries(old) {
		x.places = x.places.without(e)
	}
	for _, e := range listPlaceEntries(j) {
		x.places = x.places.with(e, j.SubmittedIndex)
	}
}

// jobsFrom iterates over the jobs whose entries in a table begin with a prefix.
func (v View) jobsFrom(in table[string, uint64], prefix string) iter.Seq[*logpb.Job] {
	return func(yield func(*logpb.Job) bool) {
		for entry, submitted := range in.from(prefix) {
			if j, _ := v.jobs.get(submitted); !strings.HasPrefix(entry, prefix) || !yield(j) {
				return
			}
		}
	}
}

// JobsAt iterates over the jobs whose store is at a place, and with below also over those whose
// store lies below it. A job whose store has two names may come twice.
func (v View) JobsAt(p place.Place, below bool) iter.Seq[*logpb.Job] {
	prefix := placePrefix(p)
	if !below || p.IsZero() {
		prefix += separator
	}
	return v.jobsFrom(v.places, prefix)
}

// JobOf returns the job that a person has submitted under a key, or nil. No job has the empty key.
func (v View) JobOf(person, key string) *logpb.Job {
	return v.jobIn(v.keys, keyEntry(BoundText(person), key))
}

// JobsWithKey iterates over the jobs of all people with a key, in the order of the people's names.
func (v View) JobsWithKey(key string) iter.Seq[*logpb.Job] { return v.jobsFrom(v.keys, key+separator) }

// JobsWithKeyPrefix iterates over the jobs whose keys begin with a prefix, in the order of the
// keys.
func (v View) JobsWithKeyPrefix(prefix string) iter.Seq[*logpb.Job] {
	return v.jobsFrom(v.keys, prefix)
}

// JobByKey returns the job that was submitted first under a key, by any person, or nil.
func (v View) JobByKey(key string) (first *logpb.Job) {
	for j := range v.JobsWithKey(key) {
		if first == nil || j.SubmittedIndex < first.SubmittedIndex {
			first = j
		}
	}
	return first
}

// Try returns what applying a command to the view would return, and changes nothing.
func (v View) Try(cmd *logpb.Command) (Result, error) {
	s := State{v}
	return s.Apply(v.Index+1, cmd)
}
