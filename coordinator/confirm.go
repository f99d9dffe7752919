package coordinator

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// A leader may have been deposed without noticing, so before it answers a call it asks the other
// coordinators whether its term is still the newest. If a majority says so after the call began, no
// later leader was elected before the call began, and nothing has happened that this node does not
// know. This costs a message to each coordinator, and no write to a disk.
//
// Raft's VerifyLeader does not suffice. It also accepts answers to earlier questions, which wait in
// the socket of a process that was stopped for a while.

// maxUnconfirmed is the number of calls that can wait for the same answers.
const maxUnconfirmed = 1024

// confirm returns an error unless this node has led during the whole term until now.
func (l *leadership) confirm() error {
	answer := make(chan error, 1)
	select {
	case l.unconfirmed <- answer:
	case <-l.done:
		return errDeposed
	}
	select {
	case err := <-answer:
		return err
	case <-l.done:
		return errDeposed
	}
}

// confirmCalls answers the calls that wait. Those that arrive while it asks wait for the next
// answers.
func (l *leadership) confirmCalls() {
	for {
		var calls []chan error
		select {
		case first := <-l.unconfirmed:
			calls = append(calls, first)
		case <-l.done:
			return
		}
		for range len(l.unconfirmed) {
			calls = append(calls, <-l.unconfirmed)
		}
		err := l.askMajority()
		for _, c := range calls {
			c <- err
		}
	}
}

// askMajority returns an error unless a majority of the coordinators knows no later term.
func (l *leadership) askMajority() error {
	if l.c.raft.State() != raft.Leader || l.c.raft.CurrentTerm() != l.term {
		return errDeposed
	}
	voters := 0
	var others []raft.Server // with a vote
	for _, s := range l.c.members() {
		if s.Suffrage == raft.Voter {
			voters++
			if string(s.ID) != l.c.disk.id {
				others = append(others, s)
			}
		}
	}
	needed := voters/2 + 1 - (voters - len(others)) // this node's own answer counts
	answers := make(chan error, len(others))
	for _, s := range others {
		// If one does not answer, its goroutine outlives the question, and maybe the term.
		l.c.running.Go(func() { answers <- l.c.net.askTerm(s, l.c.disk.id, l.term) })
	}
	for left := len(others); needed > 0; left-- {
		if left < needed {
			return fmt.Errorf("no majority follows in term %d: %w", l.term, errDeposed)
		}
		if <-answers == nil {
			needed--
		}
	}
	return nil
}

// askTerm sends a heartbeat to a coordinator. It returns an error unless the coordinator answers
// and knows no later term.
func (t *transport) askTerm(s raft.Server, leader string, term uint64) error {
	own := t.EncodePeer(raft.ServerID(leader), t.LocalAddr())
	q := raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: own}, Term: term,
	}
	var r raft.AppendEntriesResponse
	if err := t.AppendEntries(s.ID, s.Address, &q, &r); err != nil {
		return err
	}
	if !r.Success || r.Term != term {
		return fmt.Errorf("coordinator %s knows term %d: %w", s.ID, r.Term, errDeposed)
	}
	return nil
}
