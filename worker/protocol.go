package worker

import (
	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/exact"
)

// gangProtocol is a version of the rules by which the members of a gang work together. During an
// upgrade a gang has workers of several releases, and follows the rules of the oldest one.
type gangProtocol int

const (
	protocol06 gangProtocol = iota
	// protocol07 adds the two-level all-reduce and the reordering of buckets. A gang stores a step
	// before it evaluates it, and can be interrupted during a validation.
	protocol07
	// protocol08 adds the one-pass sum, and Await and Sum of training.Update.
	protocol08
	// protocol09 adds training.Update.Gather, the wait for a backlog of evaluations, and
	// allreduce.Group.AllowFewerFrames.
	protocol09
	// protocol011 lets hooks keep more kinds of values: see training.Update.PlainValues.
	protocol011

	ownProtocol = protocol011
)

// offerProtocol announces this worker's protocol in the first comparison of a generation.
// distance is that of the next member in the ring.
func offerProtocol(first *exact.Trailer, rank ringleader.Rank, distance allreduce.Distance) {
	first.SetDistance(rank, distance)
	first.OfferOnePass()
	first.OfferRevision(int(ownProtocol - protocol08))
}

// agreeOnProtocol returns the newest protocol that all members have offered. Releases before 0.9
// send no number, and are recognized by the fields that they leave empty.
func agreeOnProtocol(first *exact.Trailer, members int) gangProtocol {
	for rank := range ringleader.Rank(members) {
		if first.Distance(rank) == allreduce.UnknownDistance {
			return protocol06
		}
	}
	if !first.AllOfferOnePass() {
		return protocol07
	}
	return protocol08 + gangProtocol(first.CommonRevision())
}
