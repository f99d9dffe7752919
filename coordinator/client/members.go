package client

import (
	"errors"
	"slices"
	"time"
)

// The leader tells its callers who the coordinators are, so that a client outlives the ones that it
// was configured with. A learned address is only a hint: the server there must prove its role in
// the handshake, as at any other address.

// MembersTrailer is the trailer in which the leader lists the addresses of all coordinators.
const MembersTrailer = "ringleader-members"

const maxLearned = 16

// selectLearned returns the valid addresses among members that are not configured, sorted.
func (c *Client) selectLearned(members []string) (learned []string) {
	for _, addr := range members {
		if checkAddress(addr) == nil && !slices.Contains(c.addrs, addr) && len(learned) < maxLearned {
			learned = append(learned, addr)
		}
	}
	slices.Sort(learned)
	return learned
}

// learnMembers records the leader's list of coordinators. An empty list says nothing.
func (c *Client) learnMembers(members []string) {
	if len(members) == 0 {
		return
	}
	learned := c.selectLearned(members)
	c.mu.Lock()
	changed := !slices.Equal(c.learned, learned)
	c.learned = learned
	c.mu.Unlock()
	if changed && c.o.Learn != nil {
		c.o.Learn(slices.Clone(learned))
	}
}

// listLearned returns the learned addresses. The caller must not change them.
func (c *Client) listLearned() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.learned
}

// hasExhaustedConfigured reports whether each configured address was tried, and none has answered.
// A coordinator that knows no leader counts only for the time of an election: one that was removed
// and then started again gives that answer for ever.
func (s *leaderSearch) hasExhaustedConfigured() bool {
	for _, addr := range s.c.addrs {
		if s.answers[addr] == nil {
			return false
		}
		r, answered := errors.AsType[*redirect](s.answers[addr])
		if answered && (r.to != "" || time.Since(s.firstFailure) < s.c.o.Attempt) {
			return false
		}
	}
	return true
}
