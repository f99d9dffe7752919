package evaluation

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// usersAtATime is the number of users that the device embeds at a time.
const usersAtATime = 32

// embedder ranks the catalogue with a model. Only one goroutine may use it.
type embedder struct {
	*model.TowerSet
	items    []float32          // embeddings
	dev      device.Device      // may be nil
	host     device.Device      // opened if dev cannot search; may be nil
	search   *scoring.Search    // the newest one; may be nil
	searched *scoring.Catalogue // of search
	retired  []int32            // the items that search leaves out
	// The terms of the score, and what they know at the cut. Both are nil if the towers score
	// alone.
	terms     *scoring.Terms
	catalogue *scoring.Catalogue
	chosenOn  string           // where the terms come from, for the report
	learned   *scoring.Learned // see useLearned
	// the population that was searched last, and its embeddings
	embedded *population
	users    []float32
}

// openEmbedder loads the model and embeds the catalogue as of a time; 0 is the cut. The embedder
// must be closed.
func openEmbedder(ctx context.Context, o *Options, asOfMS int64) (_ *embedder, err error) {
	var earlier map[int32][]float32
	if asOfMS != 0 && o.RewindVectors != nil && o.OpenTowers == nil {
		if earlier, err = o.RewindVectors(ctx, asOfMS); err != nil {
			return nil, err
		}
	}
	towers, err := model.OpenTowers(ctx, model.TowerOptions{
		Data: cmp.Or(o.evaluated, o.Data), Program: o.OpenTowers, Job: o.Job, Params: o.Params, Device: o.Device,
		AsOfMS: asOfMS, ReplacedVectors: earlier,
	})
	if err != nil {
		return nil, err
	}
	items, err := towers.EmbedItems(ctx)
	if err != nil {
		return nil, errors.Join(err, towers.Close())
	}
	return &embedder{TowerSet: towers, items: items, dev: o.Device}, nil
}

// Close closes the towers and the search.
func (e *embedder) Close() (err error) {
	if e.closeSearch(); e.host != nil {
		err = e.host.Close()
	}
	return errors.Join(err, e.TowerSet.Close())
}

// embedPopulation embeds each member with the actions up to its endMS.
func (e *embedder) embedPopulation(ctx context.Context, p *population) (all []float32, _ error) {
	for members := range slices.Chunk(p.members, usersAtATime) {
		users, ends := make([]int32, len(members)), make([]int64, len(members))
		for k, m := range members {
			users[k], ends[k] = m.user, m.endMS
		}
		embeddings, err := e.EmbedUsers(ctx, users, ends, usersAtATime)
		if err != nil {
			return nil, err
		}
		all = append(all, embeddings...)
		p.showProgress("embedding", len(all)/e.Dim)
	}
	return all, nil
}

// rankMembers ranks the catalogue with the model's score. If the score has terms and towers is not
// nil, towers gets the outcomes without the terms. The towers' scores are computed once for both.
func (e *embedder) rankMembers(ctx context.Context, p *population, threads int, towers *ranking) (*ranking, error) {
	if e.learned != nil {
		return e.rankLearned(ctx, p, threads)
	}
	s, err := e.searchFor(ctx, p, e.catalogue, nil, p.countPlaces())
	if err != nil {
		return nil, err
	}
	if e.terms == nil {
		return rankCatalogue(ctx, p, s, threads)
	}
	s.trend = min(e.terms.Trend, e.terms.ForNewItems().Trend)
	r := newRanking(len(p.members))
	return r, scoreMembers(ctx, p, s, threads, func(w *workspace, k int, scores []float64) {
		if towers != nil {
			alone := w.copyScores(scores)
			towers.measureMember(w, k, alone, alone)
		}
		newOnly, prediction := w.copyScores(scores), w.predictTerms(e.catalogue, k)
		prediction.AddTerms(scores, e.terms)
		prediction.AddTerms(newOnly, e.terms.ForNewItems())
		r.measureMember(w, k, scores, newOnly)
	})
}
