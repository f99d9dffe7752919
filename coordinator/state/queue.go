package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Queues iterates over the queues in order of name. The default queue, which has no name, is not
// among them.
func (v View) Queues() iter.Seq[*logpb.Queue] { return v.queues.values() }

// Queue returns the queue with this name, or nil.
func (v View) Queue(name string) *logpb.Queue {
	q, _ := v.queues.get(name)
	return q
}

func (v View) hasQueue(name string) bool { return name == "" || v.Queue(name) != nil }

// missingQueue returns the error for a job in a queue that does not exist.
func (v View) missingQueue(name string) error {
	var names []string
	for q := range v.Queues() {
		names = append(names, q.Name)
	}
	if len(names) == 0 {
		return fmt.Errorf("%w: how.queue is %q, but the cluster has no queues; create one with ringleader queue set, or leave the field out", ErrInvalid, name)
	}
	return fmt.Errorf("%w: how.queue is %q, which does not exist; allowed: nothing for the default queue, or one of: %s",
		ErrInvalid, name, strings.Join(names, ", "))
}

// changeQueue creates, replaces or deletes a queue. A queue with unfinished jobs stays.
func (s *State) changeQueue(c *logpb.QueueChanged) (Result, error) {
	q := c.GetQueue()
	old := s.view.Queue(q.GetName())
	if c.Deleted {
		if old == nil {
			return Result{}, ErrNotFound
		}
		for j := range s.view.Jobs() {
			if !Ended(j) && j.Demand.Queue == q.Name {
				return Result{}, fmt.Errorf("%w: job %s has not ended", ErrState, j.Id)
			}
		}
		s.view.queues = s.view.queues.without(q.Name)
		for _, key := range s.view.listSecretKeys("", q.Name) { // a later queue inherits none
			s.view.secrets = s.view.secrets.without(key)
		}
		return Result{}, nil
	}
	switch {
	case q.GetName() == "" || len(q.Name) > maxSerial || q.Weight < 1 || q.Weight > 1000:
		return Result{}, fmt.Errorf("%w: weight %d, want a name and a weight of 1 to 1000",
			ErrInvalid, q.GetWeight())
	case old == nil && s.view.queues.length >= MaxQueues:
		return Result{}, fmt.Errorf("%w: at most %d queues", ErrFull, MaxQueues)
	case !slices.IsSortedFunc(q.Quotas, func(a, b *logpb.Quota) int { return strings.Compare(a.Device, b.Device) }):
		return Result{}, fmt.Errorf("%w: the devices are not in order", ErrInvalid)
	}
	for i, x := range q.Quotas {
		if x.Device == "" || i > 0 && x.Device == q.Quotas[i-1].Device || x.Guarantee < 0 || x.Limit < 0 {
			return Result{}, fmt.Errorf("%w: guarantee %d and limit %d of %q",
				ErrInvalid, x.Guarantee, x.Limit, x.Device)
		}
		if x.Limit > 0 && x.Limit < x.Guarantee {
			return Result{}, fmt.Errorf("%w: the limit of %d workers with %s is below the guarantee of %d",
				ErrInvalid, x.Limit, x.Device, x.Guarantee)
		}
	}
	s.view.queues = s.view.queues.with(q.Name, proto.CloneOf(q))
	return Result{}, nil
}
