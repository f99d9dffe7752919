package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/model"
	"github.com/ringleader-dev/ringleader/scoring"
)

// retriever finds the best items of the catalogue with a model of users and items. All workers
// share it.
type retriever struct {
	*Model
	scoring *scoring.Catalogue
	dev     device.Device
	dim     int
	window  int              // actions of a user that the model reads
	items   []float32        // embeddings, items x dim
	columns device.Mat       // the same on the device, dim x items, which is faster for few users
	lanes   []*retrieverLane // the first one owns the parameters on the device
}

// retrieverLane embeds users and scores items for one worker.
type retrieverLane struct {
	embedder model.Towers
	search   *search
	batch    dataset.Batch
	users    []float32 // embeddings, tasksAtATime x dim
	terms    []float64 // of the score, for all items and one user
}

// openRetriever loads a model onto the device, and embeds all items.
func (s *server) openRetriever(ctx context.Context, m *Model) (_ *retriever, err error) {
	r := &retriever{Model: m, scoring: s.Scoring, dev: s.Device}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
		}
	}()
	beside, err := r.openFirstLane(ctx, s)
	if err != nil {
		return nil, err
	}
	for len(r.lanes) < s.Device.Lanes() {
		other, err := beside()
		if err != nil {
			return nil, err
		}
		r.lanes = append(r.lanes, &retrieverLane{embedder: other})
	}
	for _, l := range r.lanes {
		if l.search, err = newSearch(s.Device, r.columns); err != nil {
			return nil, err
		}
		l.users, l.terms = make([]float32, tasksAtATime*r.dim), make([]float64, s.Data.Meta().Items)
	}
	return r, nil
}

// openFirstLane opens the model and embeds all items. beside opens the towers of other lanes.
func (r *retriever) openFirstLane(ctx context.Context, s *server) (beside func() (model.Towers, error), err error) {
	if r.OpenTowers != nil {
		towers, err := r.OpenTowers(ctx)
		if err != nil {
			return nil, err
		}
		r.dim, r.window, r.lanes = towers.Dim(), model.AllActions, []*retrieverLane{{embedder: towers}}
		return func() (model.Towers, error) { return r.OpenTowers(ctx) }, r.embedItems(ctx, s.catalogue)
	}
	network, err := model.New(r.Job, s.Data.Meta())
	if err != nil {
		return nil, err
	}
	first, err := network.NewEmbedder(s.Device, r.Params, s.Data.Vectors())
	if err != nil {
		return nil, err
	}
	r.dim, r.window, r.lanes = network.Dim(), r.Job.Model.Window, []*retrieverLane{{embedder: first}}
	if err := r.embedItems(ctx, s.catalogue); err != nil {
		return nil, err
	}
	if s.Host != nil {
		err = first.PlaceInput(s.Host, r.Params, s.Placement)
	}
	return func() (model.Towers, error) { return first.Beside() }, err
}

// embedItems computes the embeddings of all items, on the host and on the device.
func (r *retriever) embedItems(ctx context.Context, c *catalogue) error {
	r.items = make([]float32, c.meta.Items*r.dim)
	if err := r.lanes[0].embedder.Items(ctx, r.items); err != nil {
		return err
	}
	if i := slices.IndexFunc(r.items, isNotFinite[float32]); i >= 0 {
		return fmt.Errorf("the embedding of item %s has the element %g; want finite numbers", c.itemID(int32(i/r.dim)), r.items[i])
	}
	lane, err := r.dev.NewLane(nil)
	if err != nil {
		return err
	}
	if r.columns, err = allocateMatrix(r.dev, r.dim, c.meta.Items); err == nil {
		device.Upload(lane, r.columns.Data, transpose(r.items, r.dim))
		err = lane.Sync()
	}
	return errors.Join(err, lane.Close())
}

// transpose returns the columns of a matrix one after the other.
func transpose(m []float32, columns int) []float32 {
	out, rows := make([]float32, len(m)), len(m)/columns
	for i, x := range m {
		out[i%columns*rows+i/columns] = x
	}
	return out
}

func isNotFinite[T float32 | float64](x T) bool {
	return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0)
}

// close releases the device memory.
func (r *retriever) close() error {
	var err error
	for _, l := range slices.Backward(r.lanes) {
		if l.search != nil {
			err = errors.Join(err, l.search.close())
		}
		err = errors.Join(err, l.embedder.Close())
	}
	if r.columns.Data.Addr != 0 {
		r.dev.Free(r.columns.Data.Addr)
	}
	return err
}

// retrieveItems embeds the users of all tasks, and finds the best items of each.
func (w *worker) retrieveItems(tasks []*task, found [][]Recommendation) error {
	histories := make([]dataset.Sequence, len(tasks))
	for k, t := range tasks {
		histories[k] = t.query.history
	}
	l, dim := w.retrieval, w.retriever.dim
	users := l.users[:len(tasks)*dim]
	if err := w.embedUsers(&l.batch, histories, users); err != nil {
		return err
	}
	scores, err := l.search.scoreItems(users)
	if err != nil {
		return err
	}
	for k, t := range tasks {
		found[k] = w.selectItems(t.query, users[k*dim:(k+1)*dim], scores[k*w.meta.Items:(k+1)*w.meta.Items])
	}
	return nil
}

// embedUsers computes the embeddings of users with these histories. b is memory for the batch.
func (w *worker) embedUsers(b *dataset.Batch, histories []dataset.Sequence, users []float32) error {
	b.PackHistories(histories, w.retriever.window)
	return w.retrieval.embedder.Users(b, users)
}

func (r *retriever) embeddingOf(item int32) []float32 {
	return r.items[int(item)*r.dim : (int(item)+1)*r.dim]
}
