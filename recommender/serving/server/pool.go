package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/experiment"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/ranker/live"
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
	checked  *pool // whose numbers query has
	done     chan result
}

type result struct {
	response *Response
	err      error
}

// models are the models of a pool, each of which may be nil, and its arms.
type models struct {
	finder     *Model
	rankers    []*Model // by arm
	policies   []Policy // by arm
	experiment *experiment.Design
}

// pool answers tasks with a retriever, rankers, or both.
type pool struct {
	*catalogue
	models     models
	retriever  *retriever
	rankers    []*sorter          // by arm; nil for one without a ranker
	experiment *experiment.Design // nil: there is one arm
	shares     string             // of the experiment, for the served log
	workers    []*worker
	inUse      sync.WaitGroup // by handlers and lanes
}

// worker answers tasks on one lane of the device.
type worker struct {
	*pool
	// for the retriever
	towers model.Towers
	search *scoring.Searcher
	batch  dataset.Batch
	// for the rankers
	rankerLanes []*live.Lane   // by arm
	embedders   []model.Towers // by arm, of sorter.embedder
}

// startPool loads the models onto the device, and prepares a worker for each lane.
func (s *server) startPool(ctx context.Context, c *catalogue, m models) (_ *pool, err error) {
	p := &pool{catalogue: c, models: m, rankers: make([]*sorter, len(m.rankers)), experiment: m.experiment}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
		}
	}()
	if p.experiment != nil {
		p.shares = p.experiment.FormatShares()
	}
	if err := m.finder.checkParameters("model"); err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	if m.finder != nil {
		if p.retriever, err = s.openRetriever(ctx, c, m.finder); err != nil {
			return nil, err
		}
	}
	for arm, ranker := range m.rankers {
		if err = ranker.checkParameters("ranker"); err == nil && ranker != nil {
			p.rankers[arm], err = s.openRanker(ctx, c, ranker, m.policies[arm].RankBy, p.retriever)
		}
		if err != nil && p.experiment != nil {
			err = fmt.Errorf("arm %s: %w", p.nameArm(arm), err)
		}
		if err != nil {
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

// addWorker adds the worker of a lane, also after an error, so that close releases its memory.
func (p *pool) addWorker(s *server, lane int) (err error) {
	w := &worker{pool: p, rankerLanes: make([]*live.Lane, len(p.rankers)), embedders: make([]model.Towers, len(p.rankers))}
	p.workers = append(p.workers, w)
	if r := p.retriever; r != nil {
		w.towers = r.towers.Towers[lane]
		w.search, err = r.search.NewSearcher()
	}
	for arm, r := range p.rankers {
		if r == nil || err != nil {
			continue
		}
		w.rankerLanes[arm], err = s.openRankerLane(r)
		if r.embedder != nil {
			w.embedders[arm] = r.embedder.Towers[lane]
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

// close waits until the pool is no longer in use, and releases the device memory.
func (p *pool) close() (err error) {
	p.inUse.Wait()
	for _, w := range p.workers {
		for _, lane := range w.rankerLanes {
			if lane != nil {
				err = errors.Join(err, lane.Close())
			}
		}
		if w.search != nil {
			err = errors.Join(err, w.search.Close())
		}
	}
	for _, r := range p.rankers {
		if r != nil && r.ownsEmbedder {
			err = errors.Join(err, r.embedder.Close())
		}
	}
	if p.retriever != nil {
		err = errors.Join(err, p.retriever.close())
	}
	return err
}

// adoptTask checks the request of a task again if the server has changed its data or a model since.
// It tells whether the task still needs an answer.
func (w *worker) adoptTask(t *task) bool {
	var err error
	if t.checked != w.pool {
		t.query, err = w.checkRequest(t.request, t.recalled)
	}
	if err != nil {
		t.done <- result{err: err}
	}
	return err == nil
}

// answerTogether answers tasks in one batch. If it returns an error, which is that of the device,
// no task has got a result.
func (w *worker) answerTogether(tasks []*task) error {
	if w.retriever != nil {
		if err := w.retrieveItems(tasks); err != nil {
			return err
		}
	}
	byArm := make([][]*query, len(w.rankers))
	for _, t := range tasks {
		q := t.query
		if w.retriever == nil {
			q.found = q.listCandidates()
		}
		if q.ranker == nil {
			q.found = pick(q.found, q.arrange(len(q.found), func(rank int) int32 { return q.found[rank].index }))
		} else if q.refusal = w.readFactors(q); q.refusal == nil {
			byArm[q.arm] = append(byArm[q.arm], q)
		}
	}
	for arm, queries := range byArm {
		if len(queries) == 0 {
			continue
		}
		if err := w.sortFound(arm, queries); err != nil {
			return err
		}
	}
	for _, t := range tasks {
		t.done <- w.finishTask(t)
	}
	return nil
}

func (w *worker) finishTask(t *task) result {
	q := t.query
	if q.refusal != nil {
		return result{err: q.refusal}
	}
	if i := slices.IndexFunc(q.found, func(r Recommendation) bool { return isNotFinite(r.Score) }); i >= 0 {
		return result{err: fmt.Errorf("item %s has the score %g; want finite numbers", w.nameItem(q, q.found[i].index), q.found[i].Score)}
	}
	answer := w.describeFound(q)
	if w.logs {
		answer.page = w.describePage(t, answer)
	}
	return result{response: answer}
}
