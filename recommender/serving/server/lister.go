package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// Lister answers a request for every user of a data set, with a server's code but without its
// network, queue and recent actions. One goroutine uses it at a time.
type Lister struct {
	server *server
	like   Request
}

// OpenLister loads the models. like is the request of each user. Of the options, it needs none
// about reloading, the queue, passwords or actions, and it reads the blocked files only once.
func OpenLister(ctx context.Context, o Options, like Request) (*Lister, error) {
	s := &server{Options: &o, now: time.Now}
	if err := s.loadFirstEdition(ctx); err != nil {
		return nil, err
	}
	l := &Lister{server: s, like: like}
	like.Actions = []Action{}
	if _, err := s.pool.Load().checkRequest(&like, recall{}); err != nil {
		return nil, errors.Join(exitcode.With(exitcode.Usage, err), l.Close())
	}
	return l, nil
}

// Close releases the device memory.
func (l *Lister) Close() error { return l.server.pool.Load().close() }

// Users returns the number of users, some of whom may get no list.
func (l *Lister) Users() int { return l.server.catalogue.users.Meta().Users }

// Clock returns WallClock or DataClock, or is empty without a ranker.
func (l *Lister) Clock() Clock { return l.server.catalogue.clock }

// Blocked returns the blocked ids, sorted.
func (l *Lister) Blocked() (items, users []string) {
	if list := l.server.blocked.Load(); list != nil {
		items = list.ids
	}
	if list := l.server.blockedUsers.Load(); list != nil {
		users = list.ids
	}
	return items, users
}

// groupsOfLane is the number of groups of users that each lane answers before use gets any.
const groupsOfLane = 8

// List calls use with the answers for the users from first to before end, in order. It leaves out
// users who are blocked, or have no action by the as-of time. nowMS stands for the wall clock.
//
// The last digits of a score depend on which users are computed together. These groups are fixed,
// so that the number of lanes changes nothing.
func (l *Lister) List(ctx context.Context, first, end int, nowMS int64, use func(user string, r *Response) error) error {
	workers := l.server.pool.Load().workers
	atATime := len(workers) * groupsOfLane * tasksAtATime
	for from := first; from < end; from += atATime {
		tasks, err := l.makeTasks(from, min(from+atATime, end), nowMS)
		if err != nil {
			return err
		}
		if err := answerGroups(ctx, workers, tasks); err != nil {
			return err
		}
		for _, t := range slices.DeleteFunc(tasks, isSkipped) {
			r := <-t.done
			if r.err != nil {
				return fmt.Errorf("user %s: %w", t.request.User, r.err)
			}
			if err := use(t.request.User, r.response); err != nil {
				return err
			}
		}
	}
	return nil
}

func isSkipped(t *task) bool { return t == nil }

// makeTasks returns a task for each user, which is nil for one who gets no list.
func (l *Lister) makeTasks(first, end int, nowMS int64) ([]*task, error) {
	c := l.server.catalogue
	tasks := make([]*task, end-first)
	for k := range tasks {
		user := c.readUser(first + k)
		if len(user.Item) == 0 || c.isGone(user.ID) {
			continue
		}
		request := l.like
		request.User = user.ID
		q, err := l.server.pool.Load().checkRequest(&request, recall{nowMS: nowMS})
		if err != nil {
			return nil, err
		}
		tasks[k] = &task{request: &request, query: q, done: make(chan result, 1)}
	}
	return tasks, nil
}

// answerGroups gives each task its result, unless it returns an error.
func answerGroups(ctx context.Context, workers []*worker, tasks []*task) error {
	groups := make(chan []*task, len(tasks))
	for group := range slices.Chunk(tasks, tasksAtATime) {
		if group = slices.DeleteFunc(slices.Clone(group), isSkipped); len(group) > 0 {
			groups <- group
		}
	}
	close(groups)
	g, ctx := errgroup.WithContext(ctx)
	for _, w := range workers {
		g.Go(func() error {
			for group := range groups {
				if err := ctx.Err(); err != nil {
					return err
				}
				if err := w.answerTogether(group); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}
