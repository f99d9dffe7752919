package live

import (
	"context"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

// Request asks for the logits of some items. Users and items are numbered as in the data set's
// ForRanker.
type Request struct {
	TimeMS     int64
	KnownMS    int64            // the counters have what happened before
	User       int32            // negative: the data set does not have the user
	Stored     dataset.Sequence // the user's actions in the data set
	Past       dataset.Sequence // those that the ranker reads
	UserVector []float32
	Surface    int32
	Items      []int32 // negative: the data set does not have the item
	Features   Sent
	Places     []int // by item: its place in the lists of Features
}

// Lane scores batches of requests on one lane of a device.
type Lane struct {
	ranker *Ranker
	scorer *model.Scorer
	packer *impressions.Packer
	batch  impressions.Batch
	page   impressions.Page // only for its memory
}

// NewLane returns a lane that owns a scorer of the ranker's network.
func (r *Ranker) NewLane(scorer *model.Scorer) *Lane {
	return &Lane{ranker: r, scorer: scorer, packer: r.Packer.WithCache()}
}

// Reset begins a new batch.
func (l *Lane) Reset() { l.batch.Reset() }

// Add adds a request to the batch, and returns the features for which it takes the usual values.
func (l *Lane) Add(q *Request) (defaults []string) {
	page := &l.page
	*page = impressions.Page{
		TimeMS: q.TimeMS, UserVector: q.UserVector, Past: q.Past, User: l.ranker.counts.users.FindUser(q.User, q.Stored),
		Item: page.Item[:0], Surface: page.Surface[:0], Labels: page.Labels[:0], Numbers: page.Numbers[:0], Categories: page.Categories[:0],
	}
	for _, item := range q.Items {
		page.Item = append(page.Item, max(item, impressions.Unknown))
		page.Surface = append(page.Surface, q.Surface)
		page.Labels = append(page.Labels, 0)
	}
	features := l.ranker.Features
	isDefault := features.appendFeatures(page, q)
	for _, f := range l.packer.Add(&l.batch, page, impressions.View{KnownMS: q.KnownMS}) {
		isDefault[f] = true
	}
	return features.listNames(func(f int) bool { return isDefault[f] })
}

// Logits returns one logit for each label of each item in the batch.
func (l *Lane) Logits(ctx context.Context) ([]float32, error) { return l.scorer.Scores(ctx, &l.batch) }

// Close releases the device's memory.
func (l *Lane) Close() error { return l.scorer.Close() }
