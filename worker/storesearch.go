package worker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// A new leader asks one member what the job's store has and the log lacks: see
// coordinator/storesearch.go. After an ordinary change of leader, it takes only a listing.

// requestSearch queues a leader's request, in the place of one that has not begun yet.
func (g *generation) requestSearch(m *rpcpb.SearchStore) {
	select {
	case <-g.searches:
	default:
	}
	g.searches <- m // only the control loop sends
}

// serveSearches answers requests until the generation ends. It does not wait for a search then,
// because a call to a file system may never return. So a search must not use the replica.
func (g *generation) serveSearches() {
	for {
		var request *rpcpb.SearchStore
		select {
		case request = <-g.searches:
		case <-g.ctx.Done():
			return
		}
		search := storeSearch{
			gen: g, request: request,
			last: ringleader.Step(max(g.assign.ResumeStep, g.agent.currentHolding().GetStep())),
			heir: runstore.Heir{Spec: &g.spec, Origin: g.origins.origin, Validates: g.ranking.model().Validates},
		}
		answered := make(chan *rpcpb.StoreSearched, 1)
		go func() { answered <- search.answer(g.ctx) }()
		select {
		case m := <-answered:
			g.Tell(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_StoreSearched{StoreSearched: m}})
		case <-g.ctx.Done():
			return
		}
	}
}

// storeSearch is the work on one request. It only reads.
type storeSearch struct {
	gen     *generation
	request *rpcpb.SearchStore
	last    ringleader.Step // that the gang has made; it will store and evaluate later ones itself
	heir    runstore.Heir
}

func (s storeSearch) answer(ctx context.Context) *rpcpb.StoreSearched {
	m := &rpcpb.StoreSearched{JobId: s.request.JobId, Generation: s.request.Generation, After: s.request.After}
	store := saver.Store{URL: s.gen.spec.How.Store, Open: s.gen.agent.cfg.OpenStore, Limit: s.gen.storeLimit()}
	err := store.UseOnce(ctx, func(ctx context.Context, store checkpoints.Store) error { return s.readStore(ctx, store, m) })
	if err != nil {
		m.Error = err.Error()
		m.Denied = errors.Is(err, checkpoints.ErrDenied)
	}
	return m
}

// readStore fills in the answer.
func (s storeSearch) readStore(ctx context.Context, store checkpoints.Store, m *rpcpb.StoreSearched) error {
	own, err := s.gen.listOwnCheckpoints(ctx, store, s.request.After, engine.Endless)
	if err != nil {
		return err
	}
	for _, c := range own {
		isKnown := slices.Contains(s.request.Committed, c.Step) || s.gen.saver.AwaitsCommit(ringleader.Step(c.Step))
		if !isKnown && c.Step <= int64(s.last) && !hasRival(own, c) {
			m.Written = append(m.Written, c)
		}
	}
	lacksScores := slices.ContainsFunc(s.request.Unscored, func(step int64) bool { return s.heir.ScoresStep(ringleader.Step(step)) })
	if len(m.Written) == 0 && !lacksScores {
		return nil
	}
	run, ranking, err := s.heir.ReadOwnRun(ctx, store, s.last)
	if err != nil {
		return err
	}
	m.Metric = run.Metric
	m.Undecided = slices.DeleteFunc(run.Unscored, func(step int64) bool { return !s.heir.ScoresStep(ringleader.Step(step)) })
	for _, c := range run.Checkpoints {
		if c.Step <= s.request.After {
			m.Earlier = append(m.Earlier, c)
		}
	}
	m.Scores = s.selectScores(ranking, run.Checkpoints)
	return nil
}

// selectScores returns the scores that the log keeps: those of checkpoints, and the two extremes.
func (s storeSearch) selectScores(ranking curves.Ranking, stored []*rpcpb.CheckpointInfo) (scores []*rpcpb.Evaluation) {
	steps := slices.Clone(s.request.Unscored)
	for _, c := range stored {
		steps = append(steps, c.Step)
	}
	maps.DeleteFunc(ranking.Scores, func(step ringleader.Step, _ float64) bool { return step > s.last })
	if ranked := ranking.ListSteps(); len(ranked) > 0 {
		steps = append(steps, int64(ranked[0]), int64(ranked[len(ranked)-1]))
	}
	slices.Sort(steps)
	for _, step := range slices.Compact(steps) {
		if score, isKnown := ranking.Scores[ringleader.Step(step)]; isKnown {
			scores = append(scores, &rpcpb.Evaluation{Step: step, Score: score})
		}
	}
	return scores
}
