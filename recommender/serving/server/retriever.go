package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// retriever finds the best items of the catalogue with a model of users and items. All workers
// share it.
type retriever struct {
	*Model
	towers *model.TowerSet    // for each lane of the device
	items  []float32          // embeddings, items x dim
	known  *scoring.Catalogue // what the terms know; nil without terms
	search *scoring.Search
	lists  int // of the index that a request searches; 0: all

	popularity popularity
	vectors    *vectorCache
}

// openRetriever loads a model onto the device, and embeds all items.
func (s *server) openRetriever(ctx context.Context, c *catalogue, m *Model) (_ *retriever, err error) {
	if err := device.CheckPrecision(s.Device, m.Job.Precision); err != nil {
		return nil, err
	}
	r := &retriever{Model: m, known: cmp.Or(m.Scoring, c.scoring).For(m.Terms), popularity: c.popularity}
	r.vectors = s.newVectorCache()
	if m.Learned != nil && m.Learned.Version == 1 {
		// These files count actions instead of users, and must keep giving the same lists.
		r.popularity = sortByPopularity(c.data, m.Learned.Popular())
	}
	r.towers, err = model.OpenTowers(ctx, model.TowerOptions{
		Data: c.data, AsOfMS: c.asOfMS, Program: m.OpenTowers, Job: m.Job, Params: m.Params,
		Device: s.Device, Host: s.Host, Placement: s.Placement,
	})
	if err != nil {
		return nil, err
	}
	if err = r.embedItems(ctx, c, s.Options); err == nil {
		err = r.towers.Resize(ctx, s.Device.Lanes())
	}
	if err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

// embedItems computes the embeddings of all items, on the host and on the device.
func (r *retriever) embedItems(ctx context.Context, c *catalogue, server *Options) (err error) {
	if r.items = r.Items; r.items == nil {
		if r.items, err = r.towers.EmbedItems(ctx); err != nil {
			return err
		}
	}
	dim := r.towers.Dim
	if len(r.items) != c.meta.Items*dim {
		return fmt.Errorf("the embeddings of the items have %d elements; want %d x %d", len(r.items), c.meta.Items, dim)
	}
	if i := slices.IndexFunc(r.items, isNotFinite[float32]); i >= 0 {
		return fmt.Errorf("the embedding of item %s has the element %g; want finite numbers",
			c.itemID(int32(i/dim)), r.items[i])
	}
	o := scoring.SearchOptions{Device: server.Device, Embeddings: r.items, Dim: dim, Catalogue: r.known, Index: server.Index, Learned: r.Learned}
	o.Only = func(item int32) bool { return !c.data.Retired(item) }
	if t := r.Terms; t != nil {
		o.IndexTrend = max(t.Trend, t.ForNewItems().Trend)
	}
	r.search, err = scoring.NewSearch(ctx, o)
	return err
}

func isNotFinite[T float32 | float64](x T) bool {
	return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0)
}

// close releases the device memory.
func (r *retriever) close() error {
	if r.search != nil {
		r.search.Close()
	}
	return r.towers.Close()
}

// retrieveItems embeds the users of all tasks, and finds the best items of each.
func (w *worker) retrieveItems(tasks []*task) error {
	histories, queries := make([]dataset.Sequence, len(tasks)), make([]*query, len(tasks))
	for k, t := range tasks {
		histories[k], queries[k] = t.query.history, t.query
	}
	users, err := w.embedUsers(histories)
	if err != nil {
		return err
	}
	if err := w.findBest(queries, users); err != nil {
		return err
	}
	for k, q := range queries {
		if err := w.findWithinLimit(q, users[k]); err != nil {
			return err
		}
		q.found = append(q.found, q.unretrieved...)
		w.addReserved(q, users[k])
	}
	return nil
}

// findBest sets the found items of some queries, given their users' embeddings.
func (w *worker) findBest(all []*query, users [][]float32) error {
	var queries []scoring.Query
	var searched []*query
	for k, q := range all {
		user := users[k]
		switch {
		case q.allowed != nil:
			q.found = w.selectItems(q, w.listItems(q, user, q.allowed))
		case len(q.history.Item) == 0: // the embedding of such a user is 0
			popular := takeUnblocked(w.retriever.popularity.order, q.blocked, w.countFound(q)+len(q.hidden))
			q.found = w.selectItems(q, w.listItems(q, user, popular))
		default:
			queries, searched = append(queries, w.makeQuery(q, user, w.retriever.lists)), append(searched, q)
		}
	}
	lists, err := w.search.Find(queries)
	for j, list := range lists {
		searched[j].found = w.selectItems(searched[j], list)
	}
	return err
}

func (w *worker) makeQuery(q *query, user []float32, lists int) scoring.Query {
	own := slices.Concat(q.history.Item, q.hidden)
	made := scoring.Query{User: user, Count: w.countFound(q), Own: own, Blocked: q.blocked, Trend: w.weightsOf(q).Trend, Lists: lists}
	if l := w.retriever.Learned; l != nil && len(q.history.Item) > 0 {
		made.Profile = l.Profile(&q.history, q.newOnly)
		made.User = made.Profile.Widen(user)
	}
	return made
}

// listItems returns the shortlist of exactly these items.
func (w *worker) listItems(q *query, user []float32, items []int32) scoring.Shortlist {
	made := w.makeQuery(q, user, 0)
	list := w.search.ListItems(made.User, items)
	if made.Profile != nil {
		made.Profile.AddBonuses(&list)
	}
	return list
}

// embedUsers returns the embeddings of users with these histories. Do not change them.
func (w *worker) embedUsers(histories []dataset.Sequence) ([][]float32, error) {
	return w.embedHistories(w.towers, w.retriever.towers.Window, w.retriever.vectors, histories)
}

func (r *retriever) embeddingOf(item int32) []float32 {
	return r.items[int(item)*r.towers.Dim:][:r.towers.Dim]
}
