package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
)

// tasksAtATime is the largest number of tasks that a worker answers together, so that parameters
// and items are read from memory once for all of them.
const tasksAtATime = 16

// task is a request that waits for a worker.
type task struct {
	ctx   context.Context
	query *query
	done  chan result
}

type result struct {
	response *Response
	err      error
}

// pool answers tasks with a retriever, a ranker, or both.
type pool struct {
	*catalogue
	queue     <-chan *task
	dev       device.Device
	retriever *retriever
	ranker    *ranker
	workers   []*worker
	stop      chan struct{}
	running   sync.WaitGroup
}

// worker answers tasks on one lane of the device.
type worker struct {
	*pool
	retrieval *retrieverLane
	ranking   *rankerLane
}

// startPool loads the models onto the device, and starts a worker for each lane. One of the
// models may be nil.
func (s *server) startPool(ctx context.Context, m, ranker *Model) (_ *pool, err error) {
	p := &pool{catalogue: s.catalogue, queue: s.queue, dev: s.Device, stop: make(chan struct{})}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
		}
	}()
	if err := checkParameters(m, ranker); err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	if m != nil {
		if p.retriever, err = s.openRetriever(ctx, m); err != nil {
			return nil, err
		}
	}
	if ranker != nil {
		if p.ranker, err = s.openRanker(ctx, ranker, p.retriever); err != nil {
			return nil, exitcode.With(exitcode.Input, err)
		}
	}
	for k := range s.Device.Lanes() {
		w := &worker{pool: p}
		if p.retriever != nil {
			w.retrieval = p.retriever.lanes[k]
		}
		if p.ranker != nil {
			if w.ranking, err = p.ranker.openLane(s.Device); err != nil {
				return nil, err
			}
		}
		p.workers = append(p.workers, w)
	}
	for _, w := range p.workers {
		p.running.Go(w.answerTasks)
	}
	return p, nil
}

// checkParameters refuses models that diverged in training. Models may be nil.
func checkParameters(models ...*Model) error {
	for _, m := range models {
		if m == nil {
			continue
		}
		for _, t := range m.Params {
			if i := slices.IndexFunc(t.Data, isNotFinite[float32]); i >= 0 {
				return fmt.Errorf("the parameter %s of the %s has the element %g; want finite numbers", t.Name, describeTask(m), t.Data[i])
			}
		}
	}
	return nil
}

func describeTask(m *Model) string {
	if m.Job.Task == job.TaskRank {
		return "ranker"
	}
	return "model"
}

// retrieverModel returns the model that finds items, or nil.
func (p *pool) retrieverModel() *Model {
	if p.retriever == nil {
		return nil
	}
	return p.retriever.Model
}

// rankerModel returns the ranking model, or nil.
func (p *pool) rankerModel() *Model {
	if p.ranker == nil {
		return nil
	}
	return p.ranker.Model
}

// close stops the workers after their current tasks, and releases the device memory.
func (p *pool) close() error {
	close(p.stop)
	p.running.Wait()
	var err error
	for _, w := range p.workers {
		if w.ranking != nil {
			err = errors.Join(err, w.ranking.scorer.Close())
		}
	}
	if p.retriever != nil {
		err = errors.Join(err, p.retriever.close())
	}
	return err
}

// answerTasks answers tasks until the pool stops.
func (w *worker) answerTasks() {
	tasks := make([]*task, 0, tasksAtATime)
	for {
		select {
		case <-w.stop:
			return
		case t := <-w.queue:
			tasks = w.collectTasks(append(tasks[:0], t))
		}
		if len(tasks) == 0 {
			continue
		}
		if err := w.answerTogether(tasks); err != nil {
			for _, t := range tasks {
				t.done <- result{err: err}
			}
		}
	}
}

// collectTasks adds this worker's part of the waiting tasks to the first one, without waiting for
// more, and drops those whose clients no longer wait.
func (w *worker) collectTasks(tasks []*task) []*task {
	part := min(1+len(w.queue)/len(w.workers), tasksAtATime)
	for len(tasks) < part {
		select {
		case t := <-w.queue:
			tasks = append(tasks, t)
			continue
		default:
		}
		break
	}
	return slices.DeleteFunc(tasks, func(t *task) bool { return t.ctx.Err() != nil })
}

// answerTogether answers tasks in one batch. If it returns an error, which is that of the device,
// no task has got a result.
func (w *worker) answerTogether(tasks []*task) (err error) {
	found := make([][]Recommendation, len(tasks))
	if w.retriever != nil {
		err = w.retrieveItems(tasks, found)
	} else {
		for k, t := range tasks {
			found[k] = t.query.listCandidates()
		}
	}
	if err == nil && w.ranker != nil {
		err = w.sortFound(tasks, found)
	}
	if err != nil {
		return err
	}
	for k, t := range tasks {
		if i := slices.IndexFunc(found[k], func(r Recommendation) bool { return isNotFinite(r.Score) }); i >= 0 {
			t.done <- result{err: fmt.Errorf("item %s has the score %g; want finite numbers", w.itemID(found[k][i].index), found[k][i].Score)}
			continue
		}
		t.done <- result{response: w.describeFound(t.query, found[k])}
	}
	return nil
}
