// Package live scores requests that no data set has stored, with the features that the ranker had
// in its training. It knows neither the server nor the model that finds the items.
//
// Begin with Open, and give each goroutine a Lane.
package live

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
)

// Counts has what the counters of a data set's rankers are computed from. Open fills it once.
type Counts struct {
	// FromMS is the time from which on requests get counters by the hour. An earlier request gets
	// the counters as of the midnight before it.
	FromMS int64
	Items  *impressions.ItemCounts // nil before the first ranker
	users  impressions.UserCounts
}

func (c *Counts) readOnce(ctx context.Context, log *impressions.Log) error {
	if c.Items != nil {
		return nil
	}
	items, err := log.CountItems(ctx, c.FromMS)
	if err != nil {
		return err
	}
	if c.users, err = log.CountAllUsers(ctx, items); err == nil {
		c.Items = items
	}
	return err
}

// Ranker is a trained ranker with its score. Several lanes share it.
type Ranker struct {
	*ranker.Ranker
	Features *Features
	RankBy   RankBy
	// IsUnlearned marks the labels with a window that no training impression had, usually because
	// it was still open.
	IsUnlearned []bool

	counts *Counts
}

// Open reads what a trained ranker needs of a data set.
func Open(ctx context.Context, data *dataset.Dataset, trained ranker.Trained, rankBy RankBy, counts *Counts) (_ *Ranker, err error) {
	log, err := impressions.Open(ctx, data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	e, err := trained.FindEncoding(ctx, log)
	if err == nil {
		err = counts.readOnce(ctx, log)
	}
	if err != nil {
		return nil, err
	}
	if rankBy.Weights == nil {
		rankBy, _ = ParseRankBy("", log.Ranking().Labels) // the default is valid
	}
	r := &Ranker{RankBy: rankBy, counts: counts}
	for l, label := range log.Ranking().Labels {
		r.IsUnlearned = append(r.IsUnlearned, !e.HasLearned(log.Ranking(), l))
		if r.IsUnlearned[l] && rankBy.readsLabel(l) {
			return nil, fmt.Errorf("the ranker sorts by the label %s, which none of its training impressions had: "+
				"want other labels as --rank-by, or a ranker that was trained from scratch after such a window had closed", label)
		}
	}
	if r.Ranker, err = trained.Open(ctx, log, e, counts.Items); err != nil {
		return nil, err
	}
	r.Features, err = readFeatures(ctx, log, e)
	return r, err
}

// Score returns the score of an item, and writes its labels' probabilities to chances. factors has
// the weight times the number for each of RankBy.Products.
func (r *Ranker) Score(chances []float64, logits []float32, factors []float64, isUnknown bool) (score float64) {
	e := r.Packer.Encoding()
	for l, weight := range r.RankBy.Weights {
		logit := logits[l]
		if isUnknown && !e.IsHourly() {
			// The ranker has never trained on new items. Their logits are arbitrary, and often far
			// too high.
			logit = float32(impressions.Logit(e.LabelRates[l]))
		}
		chances[l] = 1 / (1 + math.Exp(-float64(logit)))
		score += weight * chances[l]
	}
	for k, product := range r.RankBy.Products {
		score += factors[k] * chances[product.Label]
	}
	return score
}
