package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// tasksAtATime is the largest number of tasks that a worker answers together, so that parameters
// and items are read from memory once for all of them.
const tasksAtATime = 16

// task is a request that waits for a worker.
type task struct {
	ctx      context.Context
	request  *Request
	recalled recall
	query    *query
	checked  *catalogue // whose numbers query has
	done     chan result
}

type result struct {
	response *Response
	err      error
}

// The stages of an answer.
const (
	findStage = iota
	rankStage
)

// models has the model of each stage, or nil.
type models [2]*Model

// pool answers tasks with a retriever, a ranker, or both.
type pool struct {
	*catalogue
	queue     <-chan *task
	models    models
	retriever *retriever
	ranker    *sorter
	workers   []*worker
	stop      chan struct{}
	stopping  sync.Once
	running   sync.WaitGroup
}

// worker answers tasks on one lane of the device.
type worker struct {
	*pool
	// for the retriever
	towers model.Towers
	search *scoring.Searcher
	batch  dataset.Batch
	// for the ranker
	scorer   *model.Scorer
	requests impressions.Batch
	embedder model.Towers // of ranker.embedder
}

// startPool loads the models onto the device, and prepares a worker for each lane. They answer no
// task before switchPool.
func (s *server) startPool(ctx context.Context, c *catalogue, m models) (_ *pool, err error) {
	p := &pool{catalogue: c, queue: s.queue, models: m, stop: make(chan struct{})}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
		}
	}()
	if err := cmp.Or(m[findStage].checkParameters("model"), m[rankStage].checkParameters("ranker")); err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	if m[findStage] != nil {
		if p.retriever, err = s.openRetriever(ctx, c, m[findStage]); err != nil {
			return nil, err
		}
	}
	if m[rankStage] != nil {
		if p.ranker, err = s.openRanker(ctx, c, m[rankStage], p.retriever); err != nil {
			return nil, exitcode.With(exitcode.Input, err)
		}
	}
	if !c.retrieves && c.pageItems == nil {
		c.pageItems = c.listShown()
	}
	for lane := range s.Device.Lanes() {
		if err := p.addWorker(s, lane); err != nil {
			return nil, err
		}
	}
	if s.Index && p.retriever != nil {
		if err := p.workers[0].tuneIndex(ctx, s.Log); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// switchPool lets next answer the tasks, and returns the pool before it, which may be nil. The old
// workers stop first, so that a client never gets an older model's answer after a newer one's.
func (s *server) switchPool(next *pool) *pool {
	old := s.pool.Load()
	if old != nil {
		old.stopWorkers()
	}
	s.pool.Store(next)
	if next.queue != nil { // a Lister calls the workers itself
		for _, w := range next.workers {
			next.running.Go(w.answerTasks)
		}
	}
	return old
}

// addWorker adds the worker of a lane, also after an error, so that close releases its memory.
func (p *pool) addWorker(s *server, lane int) (err error) {
	w := &worker{pool: p}
	p.workers = append(p.workers, w)
	if r := p.retriever; r != nil {
		w.towers = r.towers.Towers[lane]
		w.search, err = r.search.NewSearcher()
	}
	if r := p.ranker; r != nil && err == nil {
		w.scorer, err = r.Network.NewScorer(s.Device, r.Params, r.Ranker.Items)
		if err == nil && s.Host != nil {
			err = w.scorer.PlaceInput(s.Host, r.Params, s.Placement)
		}
		if r.embedder != nil {
			w.embedder = r.embedder.Towers[lane]
		}
	}
	return err
}

// checkParameters refuses a model that diverged in training. m may be nil.
func (m *Model) checkParameters(name string) error {
	if m == nil {
		return nil
	}
	for _, t := range m.Params {
		if i := slices.IndexFunc(t.Data, isNotFinite[float32]); i >= 0 {
			return fmt.Errorf("the parameter %s of the %s has the element %g; want finite numbers",
				t.Name, name, t.Data[i])
		}
	}
	return nil
}

// findFeatureTable returns nil without a ranker.
func (p *pool) findFeatureTable() *featureTable {
	if p.ranker == nil {
		return nil
	}
	return p.ranker.features
}

// stopWorkers returns when the workers have finished their current tasks.
func (p *pool) stopWorkers() {
	p.stopping.Do(func() { close(p.stop) })
	p.running.Wait()
}

// isStopping tells whether stopWorkers has been called.
func (p *pool) isStopping() bool {
	select {
	case <-p.stop:
		return true
	default:
		return false
	}
}

// close stops the workers, and releases the device memory.
func (p *pool) close() error {
	p.stopWorkers()
	var err error
	for _, w := range p.workers {
		if w.scorer != nil {
			err = errors.Join(err, w.scorer.Close())
		}
		if w.search != nil {
			err = errors.Join(err, w.search.Close())
		}
	}
	if p.ranker != nil && p.ranker.ownsEmbedder {
		err = errors.Join(err, p.ranker.embedder.Close())
	}
	if p.retriever != nil {
		err = errors.Join(err, p.retriever.close())
	}
	return err
}

// answerTasks answers tasks until the pool stops.
func (w *worker) answerTasks() {
	tasks := make([]*task, 0, tasksAtATime)
	for !w.isStopping() { // select alone could prefer the queue, and prolong a switch of models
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
		default:
			part = len(tasks) // other workers were faster
		}
	}
	return slices.DeleteFunc(tasks, func(t *task) bool { return t.ctx.Err() != nil || !w.adoptTask(t) })
}

// adoptTask checks the request of a task again if the server has changed its data or its ranker
// since. It tells whether the task still needs an answer.
func (w *worker) adoptTask(t *task) bool {
	var err error
	if t.checked != w.catalogue || t.query.table != w.findFeatureTable() {
		t.query, err = w.checkRequest(t.request, t.recalled, w.findFeatureTable())
	}
	if err != nil {
		t.done <- result{err: err}
	}
	return err == nil
}

// answerTogether answers tasks in one batch. If it returns an error, which is that of the device,
// no task has got a result.
func (w *worker) answerTogether(tasks []*task) (err error) {
	found := make([][]Recommendation, len(tasks))
	if w.retriever != nil {
		err = w.retrieveItems(tasks, found)
		for k, t := range tasks {
			found[k] = append(found[k], t.query.unretrieved...)
		}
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
			id, score := w.nameItem(t.query, found[k][i].index), found[k][i].Score
			t.done <- result{err: fmt.Errorf("item %s has the score %g; want finite numbers", id, score)}
			continue
		}
		t.done <- result{response: w.describeFound(t.query, found[k])}
	}
	return nil
}
