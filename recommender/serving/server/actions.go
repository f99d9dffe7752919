package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/serving/server/internal/recent"
)

// ActionsRequest reports what a user has done. Later requests for that user see these actions as if
// they had sent them.
type ActionsRequest struct {
	User string `json:"user"`
	// Actions count once, however often they arrive. For the ranker, one without a time happens
	// when it arrives.
	Actions []Action `json:"actions"`
	// Request is the Action.Request of the actions that have none.
	Request string `json:"request,omitempty"`
}

// ActionsResponse confirms that actions are stored.
type ActionsResponse struct {
	// Accepted is the number of the request's different actions, up to the 100 that a user can
	// have. It is 0 for a user who is erased or blocked.
	Accepted int `json:"accepted"`
	// Unknown lists the items that the data set does not have. Their actions count once it does.
	Unknown []string `json:"unknown_items,omitempty"`
}

// DefaultActionsMiB is the memory for recent actions, unless Options.ActionsMiB is set.
const DefaultActionsMiB = 128

const (
	maxID       = 1024 // bytes of an id that the server stores
	probeLimit  = 3 * time.Second
	forgetEvery = time.Second
	forgetLimit = 10 * time.Second
)

// CheckActionsURL checks Options.Actions. The error does not quote the URL.
func CheckActionsURL(url string) error { return recent.CheckURL(url) }

// actionStore has the recent actions, and keeps a failing Redis from delaying answers.
type actionStore struct {
	recent.Store
	memory *recent.Memory // the same store, or nil
	// A full Redis can still be read, so these fail separately.
	reads, writes breaker
}

// breaker bounds the time of calls. After a failure it lets only one call through at a time, and
// fails the others at once, until a call succeeds.
type breaker struct {
	verb                 string
	limit                time.Duration
	log                  *slog.Logger
	isFailing, isProbing atomic.Bool
}

var errStillFailing = errors.New("the last call has failed")

func (b *breaker) call(ctx context.Context, do func(context.Context) error) error {
	if b.isFailing.Load() {
		if !b.isProbing.CompareAndSwap(false, true) {
			return errStillFailing
		}
		defer b.isProbing.Store(false)
	}
	// A client that leaves must not make the store look broken.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), b.limit)
	defer cancel()
	err := do(ctx)
	switch wasFailing := b.isFailing.Swap(err != nil); {
	case err != nil && !wasFailing:
		b.log.Warn("cannot "+b.verb+" recent actions", "error", err)
	case err == nil && wasFailing:
		b.log.Info("can " + b.verb + " recent actions again")
	}
	return err
}

// openActions opens the store of the options. A Redis that is down is no error, since the server
// can answer without it.
func openActions(ctx context.Context, o *Options) (*actionStore, error) {
	limit := min(o.Deadline/4, time.Second)
	a := &actionStore{
		reads:  breaker{verb: "read", limit: limit, log: o.Log},
		writes: breaker{verb: "store", limit: limit, log: o.Log},
	}
	if o.Actions == "" {
		a.memory = recent.NewMemory(cmp.Or(o.ActionsMiB, DefaultActionsMiB) << 20)
		a.Store = a.memory
		return a, nil
	}
	shared, err := recent.OpenRedis(o.Actions, o.ActionsPassword)
	if err != nil {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("open the store of actions: %w", err))
	}
	a.Store = shared
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	switch isPermanent, err := shared.Probe(ctx); {
	case isPermanent:
		err = fmt.Errorf("open the store of actions at %s: %w; %s", shared.Address(), err, recent.Needs)
		return nil, errors.Join(exitcode.With(exitcode.Input, err), shared.Close())
	case err != nil:
		o.Log.Warn("cannot reach the store of actions; answers lack recent actions until it is back", "address", shared.Address(), "error", err)
	default:
		o.Log.Info("sharing recent actions", "address", shared.Address())
	}
	return a, nil
}

// recall is what the server adds to a request.
type recall struct {
	nowMS     int64
	actions   []recent.Entry
	isMissing bool // the store has failed
}

// recallActions reads the recent actions of a user.
func (s *server) recallActions(ctx context.Context, c *catalogue, user string) recall {
	now := s.now()
	r := recall{nowMS: now.UnixMilli()}
	if user == "" || c.isGone(user) {
		return r
	}
	err := s.actions.reads.call(ctx, func(ctx context.Context) (err error) {
		r.actions, err = s.actions.Read(ctx, c.hashUser(user), now)
		return err
	})
	if err != nil {
		r.isMissing = true
		s.metrics.failedActions.WithLabelValues("read").Inc()
	}
	return r
}

// listRecalled returns the recent actions that count for a request.
func (c *catalogue) listRecalled(q *query, entries []recent.Entry, sent []addedAction) (added []addedAction) {
	for _, e := range entries {
		// The data set has such an action by now, with a time by which it cannot be recognized.
		if e.TimeMS == 0 && e.ArrivedMS < c.endMS {
			continue
		}
		a, isKnown, err := c.checkAction(&Action{Item: e.Item, TimeMS: e.TimeMS, Action: e.Type, Surface: e.Surface, Duration: e.Duration})
		if err != nil {
			continue // it was stored under a data set with other types or surfaces
		}
		if !isKnown {
			q.addUnknownAction(e.Item, a.action)
			continue
		}
		if !slices.ContainsFunc(sent, func(b addedAction) bool { return b.event == a.event }) {
			a.arrivedMS = e.ArrivedMS
			added = append(added, a)
		}
	}
	return added
}

// addActions stores the actions of a request, or returns an error with a status for the client.
func (s *server) addActions(ctx context.Context, r *ActionsRequest) (*ActionsResponse, error) {
	c := s.readCatalogue()
	actions, unknown, err := c.checkReported(r)
	user, isGone := c.hashUser(r.User), c.isGone(r.User)
	if err == nil && s.Served != nil && !isGone {
		// Also if the store of recent actions fails, since not every client tries again.
		for _, row := range c.describePosted(r, actions, s.now().UnixMilli()) {
			s.Served.AddAction(row)
		}
	}
	c.readers.Done()
	if err != nil {
		return nil, err
	}
	response := &ActionsResponse{Unknown: unknown}
	if !isGone && len(actions) > 0 {
		now := s.now()
		actions = recent.SelectLatest(actions, now)
		err := s.actions.writes.call(ctx, func(ctx context.Context) error {
			if err := s.actions.Add(ctx, user, actions, now); err != nil {
				return err
			}
			if s.isGoneNow(r.User) { // forgetGoneUsers may have passed in the meantime
				return s.actions.Forget(ctx, []recent.User{user})
			}
			response.Accepted = len(actions)
			return nil
		})
		if err != nil {
			s.metrics.failedActions.WithLabelValues("write").Inc()
			return nil, refuse(http.StatusServiceUnavailable, "the store of actions is down, slow or full; send them again later")
		}
	}
	s.metrics.countStatus(http.StatusOK)
	s.metrics.acceptedActions.Add(float64(response.Accepted))
	return response, nil
}

func (s *server) isGoneNow(user string) bool {
	c := s.readCatalogue()
	defer c.readers.Done()
	return c.isGone(user)
}

// checkReported returns the actions of a request in the data set's spelling, so that a repeated one
// is equal, and stays valid when a later data set has more types or surfaces.
func (c *catalogue) checkReported(r *ActionsRequest) (actions []recent.Action, unknown []string, _ error) {
	if err := checkActionCount(r.Actions); err != nil {
		return nil, nil, err
	}
	if r.User == "" || len(r.User) > maxID {
		return nil, nil, badRequest("user is %.40q: want an id of 1 to %d bytes", r.User, maxID)
	}
	if r.Actions == nil {
		return nil, nil, badRequest("actions is missing: want a list of what the user did")
	}
	for k, a := range r.Actions {
		if a.Item == "" || len(a.Item) > maxID {
			return nil, nil, badRequest("actions[%d]: item is %.40q: want an id of 1 to %d bytes", k, a.Item, maxID)
		}
		if id := cmp.Or(a.Request, r.Request); len(id) > maxID {
			return nil, nil, badRequest("actions[%d]: request is %.40q: want an id of at most %d bytes", k, id, maxID)
		}
		checked, isKnown, err := c.checkAction(&a)
		if err != nil {
			return nil, nil, fmt.Errorf("actions[%d]: %w", k, err)
		}
		stored := recent.Action{Item: a.Item, Type: c.meta.Types[checked.action], TimeMS: a.TimeMS, Duration: a.Duration}
		if len(c.meta.Surfaces) > 0 {
			stored.Surface = c.meta.Surfaces[checked.surface]
		}
		if !isKnown {
			unknown = append(unknown, a.Item)
		}
		actions = append(actions, stored)
	}
	return actions, unknown, nil
}

func (s *server) handleActions(w http.ResponseWriter, r *http.Request) {
	var request ActionsRequest
	var response *ActionsResponse
	err := decodeBody(w, r, maxActionsBody, &request)
	if err == nil {
		response, err = s.addActions(r.Context(), &request)
	}
	s.writeAnswer(w, r, response, err)
}

// goneUsers identifies the users who are erased or blocked at one time.
type goneUsers struct {
	erased  *removals
	blocked *blockedList
}

// watchActions drops expired actions, and those of users who are gone, until ctx ends.
func (s *server) watchActions(ctx context.Context) {
	tick := time.NewTicker(forgetEvery)
	defer tick.Stop()
	var forgotten goneUsers
	for {
		forgotten = s.forgetGoneUsers(ctx, forgotten)
		if m := s.actions.memory; m != nil {
			m.DropExpired(s.now())
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// forgetGoneUsers drops the actions of the users who are gone, unless they are those of the last
// call. It returns the argument of the next call, which thereby repeats a failed attempt.
func (s *server) forgetGoneUsers(ctx context.Context, last goneUsers) goneUsers {
	c := s.readCatalogue()
	gone := goneUsers{c.removals, s.blockedUsers.Load()}
	c.readers.Done()
	if gone == last {
		return last
	}
	users := slices.AppendSeq(slices.Collect(maps.Keys(gone.erased.erased)), maps.Keys(gone.erased.keptErased))
	if gone.blocked != nil {
		users = slices.AppendSeq(users, maps.Keys(gone.blocked.users))
	}
	ctx, cancel := context.WithTimeout(ctx, forgetLimit)
	defer cancel()
	if err := s.actions.Forget(ctx, users); err != nil {
		s.metrics.failedActions.WithLabelValues("forget").Inc()
		if s.stopping.Err() == nil {
			s.Log.Warn("cannot delete the recent actions of erased or blocked users; answers ignore them, and the server tries again", "error", err)
		}
		return last
	}
	return gone
}
