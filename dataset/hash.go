package dataset

import (
	"cmp"
	"crypto/md5" //nolint:gosec // not for security
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader/internal/counter"
)

// HashID returns the first 8 bytes of the MD5 of a user's id as a big-endian number. The number
// determines the user's place in the data set, whether the user is held out, and the user's random
// numbers. It is part of the MD5 because every SQL engine can compute it.
func HashID(id string) uint64 {
	sum := md5.Sum([]byte(id))
	return binary.BigEndian.Uint64(sum[:])
}

// CompareUsers compares two ids by the order of users in a data set: by HashID, then by the bytes
// of the id.
func CompareUsers(a, b string) int {
	return cmp.Or(cmp.Compare(HashID(a), HashID(b)), strings.Compare(a, b))
}

// HeldoutLimit returns the end of the held-out users: a user is held out if HashID is smaller. It
// depends only on the fraction, so training users stay training users when the data grows.
func HeldoutLimit(fraction float64) uint64 { return uint64(math.Ldexp(fraction, 64)) }

// HeldoutID tells whether a user is held out from training, for the given fraction of users.
func HeldoutID(id string, fraction float64) bool { return HashID(id) < HeldoutLimit(fraction) }

// trainingBit is set in the HashUser of training users of an upgraded data set.
const trainingBit = 1 << 63

// HashUser returns the number that determines a user's place in this data set, and the user's
// random numbers. It is HashID, except in an upgraded data set, whose held-out users were chosen by
// another hash and come first.
func (m *Meta) HashUser(id string) uint64 {
	switch {
	case m.Version == 1:
		return 0 // the ids alone determine the order
	case m.Former == "":
		return HashID(id)
	case heldoutIDV1(id, m.Holdout):
		return HashID(id) &^ trainingBit
	}
	return HashID(id) | trainingBit
}

// IsData tells whether a job that names this digest was trained on this data set, or on the one
// that Upgrade has read.
func (m *Meta) IsData(digest string) bool {
	return digest == m.Digest || digest != "" && digest == m.Former && m.Origin == ""
}

// heldoutLimit returns the end of the held-out users: their HashUser is smaller.
func (m *Meta) heldoutLimit() uint64 {
	if m.Former != "" {
		return trainingBit
	}
	return HeldoutLimit(m.Holdout)
}

// CompareUsers compares two ids by the order of users in this data set.
func (m *Meta) CompareUsers(a, b string) int {
	return cmp.Or(cmp.Compare(m.HashUser(a), m.HashUser(b)), strings.Compare(a, b))
}

// HoldsOut tells whether a user is held out from training in this data set.
func (m *Meta) HoldsOut(id string) bool { return m.HashUser(id) < m.heldoutLimit() }

// SortUsers returns users in the order of this data set.
func (m *Meta) SortUsers(users []Sequence) []Sequence {
	hashes, order := make([]uint64, len(users)), make([]int, len(users))
	for u := range users {
		hashes[u], order[u] = m.HashUser(users[u].ID), u
	}
	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(hashes[a], hashes[b]), strings.Compare(users[a].ID, users[b].ID))
	})
	sorted := make([]Sequence, len(users))
	for k, u := range order {
		sorted[k] = users[u]
	}
	return sorted
}

// heldoutIDV1 tells whether data sets of version 1 held out a user.
func heldoutIDV1(id string, fraction float64) bool {
	return counter.Unit(counter.Key(0, counter.Holdout, xxhash.Sum64String(id)), 0) < fraction
}
