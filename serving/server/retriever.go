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
	towers  *model.TowerSet // for each lane of the device
	dev     device.Device
	items   []float32  // embeddings, items x dim
	columns device.Mat // the same on the device, dim x items, which is faster for few users
}

// openRetriever loads a model onto the device, and embeds all items.
func (s *server) openRetriever(ctx context.Context, c *catalogue, m *Model) (_ *retriever, err error) {
	if err := device.CheckPrecision(s.Device, m.Job.Precision); err != nil {
		return nil, err
	}
	r := &retriever{Model: m, dev: s.Device}
	r.towers, err = model.OpenTowers(ctx, model.TowerOptions{
		Data: c.data, AsOfMS: c.asOfMS, Program: m.OpenTowers, Job: m.Job, Params: m.Params,
		Device: s.Device, Host: s.Host, Placement: s.Placement,
	})
	if err != nil {
		return nil, err
	}
	if err = r.embedItems(ctx, c); err == nil {
		err = r.towers.Resize(ctx, s.Device.Lanes())
	}
	if err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

// embedItems computes the embeddings of all items, on the host and on the device.
func (r *retriever) embedItems(ctx context.Context, c *catalogue) (err error) {
	if r.items, err = r.towers.EmbedItems(ctx); err != nil {
		return err
	}
	dim := r.towers.Dim
	if i := slices.IndexFunc(r.items, isNotFinite[float32]); i >= 0 {
		return fmt.Errorf("the embedding of item %s has the element %g; want finite numbers",
			c.itemID(int32(i/dim)), r.items[i])
	}
	lane, err := r.dev.NewLane(nil)
	if err != nil {
		return err
	}
	if r.columns, err = allocateMatrix(r.dev, dim, c.meta.Items); err == nil {
		device.Upload(lane, r.columns.Data, scoring.NewColumns(r.items, dim).Elements())
		err = lane.Sync()
	}
	return errors.Join(err, lane.Close())
}

func isNotFinite[T float32 | float64](x T) bool {
	return math.IsNaN(float64(x)) || math.IsInf(float64(x), 0)
}

// close releases the device memory.
func (r *retriever) close() error {
	freeMatrices(r.dev, r.columns)
	return r.towers.Close()
}

// retrieveItems embeds the users of all tasks, and finds the best items of each.
func (w *worker) retrieveItems(tasks []*task, found [][]Recommendation) error {
	histories := make([]dataset.Sequence, len(tasks))
	for k, t := range tasks {
		histories[k] = t.query.history
	}
	users, err := w.embedUsers(histories)
	if err != nil {
		return err
	}
	scores, err := w.search.scoreItems(users)
	if err != nil {
		return err
	}
	dim, items := w.retriever.towers.Dim, w.meta.Items
	for k, t := range tasks {
		found[k] = w.selectItems(t.query, users[k*dim:(k+1)*dim], scores[k*items:(k+1)*items])
	}
	return nil
}

// embedUsers returns the embeddings of users with these histories. They are valid until the next
// call.
func (w *worker) embedUsers(histories []dataset.Sequence) ([]float32, error) {
	w.batch.PackHistories(histories, w.retriever.towers.Window)
	users := w.users[:len(histories)*w.retriever.towers.Dim]
	return users, w.towers.Users(&w.batch, users)
}

func (r *retriever) embeddingOf(item int32) []float32 {
	return r.items[int(item)*r.towers.Dim:][:r.towers.Dim]
}
