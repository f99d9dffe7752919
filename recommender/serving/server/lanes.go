package server

import (
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// lanes are the goroutines that answer tasks, one for each lane of the device. They outlive the
// pools, so a switch of models stops none of them.
type lanes struct {
	stop    chan struct{}
	running sync.WaitGroup
	// taskNS is how long a lane has lately taken for a task. 0: unknown.
	taskNS atomic.Int64
}

var errOverloaded = refuse(http.StatusTooManyRequests, "the queue is full; try again later")

// isOverloaded tells whether a new request should be refused at once, because the waiting ones
// would use up most of its deadline. Accepting it would only let the lanes compute answers that
// come too late.
func (s *server) isOverloaded() bool {
	waiting := len(s.queue)
	wait := time.Duration(s.lanes.taskNS.Load()) * time.Duration(waiting/s.Device.Lanes())
	return waiting == cap(s.queue) || wait > s.Deadline/3*2
}

func (s *server) startLanes() {
	s.lanes.stop = make(chan struct{})
	for lane := range s.Device.Lanes() {
		s.lanes.running.Go(func() { s.answerTasks(lane) })
	}
}

// stopLanes returns when the lanes have finished their current tasks.
func (s *server) stopLanes() {
	if s.lanes.stop != nil {
		close(s.lanes.stop)
		s.lanes.running.Wait()
		s.lanes.stop = nil
	}
}

func (s *server) answerTasks(lane int) {
	tasks := make([]*task, 0, tasksAtATime)
	for {
		select {
		case <-s.lanes.stop:
			return
		case t := <-s.queue:
			tasks = s.collectTasks(append(tasks[:0], t))
		}
		// The pool is chosen after the tasks, so it is never older than the one that has checked
		// them, nor than that of an answer that their clients have had.
		p := s.usePool()
		w := p.workers[lane]
		if tasks = slices.DeleteFunc(tasks, func(t *task) bool { return !w.adoptTask(t) }); len(tasks) > 0 {
			began := time.Now()
			if err := w.answerTogether(tasks); err != nil {
				for _, t := range tasks {
					t.done <- result{err: err}
				}
			}
			s.lanes.recordTasks(len(tasks), time.Since(began))
		}
		p.inUse.Done()
	}
}

// recordTasks moves taskNS towards the time of some tasks. If two lanes do that at once, one of
// them may be ignored.
func (l *lanes) recordTasks(tasks int, took time.Duration) {
	const memory = 16 // tasks
	mean, old := took.Nanoseconds()/int64(tasks), l.taskNS.Load()
	if old != 0 {
		mean = (memory*old + took.Nanoseconds()) / int64(memory+tasks)
	}
	l.taskNS.Store(mean)
}

// collectTasks adds this lane's part of the waiting tasks to the first one, without waiting for
// more. All of a batch wait for its end, so it may take only a small part of the deadline.
func (s *server) collectTasks(tasks []*task) []*task {
	taskTime := time.Duration(s.lanes.taskNS.Load())
	part := min(1+len(s.queue)/s.Device.Lanes(), tasksAtATime, int(s.Deadline/10/max(taskTime, 1)))
	for len(tasks) < part {
		select {
		case t := <-s.queue:
			tasks = append(tasks, t)
		default:
			part = len(tasks) // other lanes were faster
		}
	}
	// The lane gives up a task that would probably be late, but only in favour of another one.
	isBusy, end := len(s.queue) > 0, time.Now().Add(taskTime*time.Duration(len(tasks))*3/2)
	return slices.DeleteFunc(tasks, func(t *task) bool {
		if t.ctx.Err() != nil {
			return true
		}
		deadline, hasDeadline := t.ctx.Deadline()
		isLate := isBusy && hasDeadline && deadline.Before(end)
		if isLate {
			t.done <- result{err: errOverloaded}
		}
		return isLate
	})
}
